"""Draws the faults of a random execution, and the parameters of its phases.

Each execution has its own *mixture* of faults, from which some kinds are missing altogether (Groce et al.: "Swarm
testing", 2012), and one of three styles of phase:

* In a *quorum* phase, one node, the actor, reaches only some others, and its timers expire as soon as nothing else can
  happen. Two rivals often take turns, and often get equally far. This reaches the bugs of repeated failovers.
* In a *timely* phase, all timers expire in the order of their deadlines, as in a simulation. This reaches bugs behind
  long stretches of normal work.
* A *chaotic* phase takes steps in almost any order. This reaches races between messages, timers and crashes.

Byzantine nodes add a fourth style, which :mod:`gostore.explore.sampling.scenes` draws. The search of a class has two
more, in :mod:`gostore.explore.sampling.failovers` and :mod:`gostore.explore.sampling.duels`.

In any style, the messages with one label may be *diverted*: they have other cut links than the rest. A node can then
win an election and replicate to nobody, or have different quorums in two rounds.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from random import Random
from typing import Final, NamedTuple, Self

from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import RESULT, RoleNodes

STEPS_PER_NODE: Final = 10
"""The greatest length of a phase, per node. A phase in which all timers expire may be three times as long."""

REPEAT_SHARE: Final = 0.35
"""The share of quorum phases that have the plan of the previous one. Many bugs need two nodes to do the same."""

ALL_LINKS: Final = -1


class Style(Enum):
    """The kinds of phase."""

    QUORUM = auto()
    TIMELY = auto()
    CHAOTIC = auto()
    SCENES = auto()
    FAILOVERS = auto()
    DUELS = auto()


BASIC_STYLES: Final = (Style.QUORUM, Style.TIMELY, Style.CHAOTIC)
"""The styles that need no Byzantine node."""


class Scene(Enum):
    """The kinds of phase in the style ``SCENES``."""

    CONNECTED = auto()
    SPLIT = auto()
    LONE_WITNESS = auto()
    WITHOUT_WITNESS = auto()


@dataclass(frozen=True, slots=True)
class Mixture:
    """The faults of one execution, as probabilities.

    Between two phases, a node may ``crash``, a message in flight may suffer a ``loss``, and an ``old`` one may arrive.
    The last messages of a phase may get a ``delay`` instead of a loss. Within a phase, a ``crash`` may interrupt a
    callback's saves, and a message may ``overtake`` older ones. A phase may ``divert`` the messages with one label. If
    time is measured, a ``pause`` may precede any move.
    """

    style: Style
    crash: float
    loss: float
    delay: float
    old: float
    overtake: float
    divert: float
    pause: float
    has_rivals: bool
    skips_repeats: bool

    @classmethod
    def drawn(cls, rng: Random, style: Style) -> Self:
        """Draw a mixture with phases of ``style``."""
        pick = rng.choice
        return cls(
            style,
            crash=pick((0.0, 0.3, 0.5)),
            loss=pick((1.0, 1.0, 0.5, 0.0)),
            delay=pick((0.0, 0.4, 0.9)),
            old=pick((0.0, 0.0, 0.3, 0.8)),
            overtake=pick((0.3, 1.0, 1.0) if style is Style.CHAOTIC else (0.0, 0.0, 0.3)),
            divert=pick((0.0, 0.4, 0.7)),
            pause=pick((0.0, 0.05, 0.3)),
            has_rivals=rng.random() < 0.6,
            skips_repeats=rng.random() < 0.9,
        )

    def without_faults(self) -> Self:
        """Return the same mixture without crashes, losses and duplicates."""
        return replace(self, crash=0.0, loss=0.0, old=0.0)


@dataclass(slots=True)
class Phase:
    """The parameters of at most ``length`` moves. The phase ends earlier once ``goal`` has been output ``times`` times.

    ``cut_links`` has the bit ``sender * nodes + receiver`` for each link whose messages are held back. For those with
    the label ``diverted``, the ``diverted_cut_links`` hold instead. The timers of the nodes ``ticking`` expire until
    ``timeouts`` of them have sent something. The clients send at most so many ``requests``. A client of the nodes
    ``asked`` sends a request before the messages in flight with the probability ``request``, and a timer expires before
    them with the probability ``timer``. The clients of the nodes ``eager`` send one whenever no message can arrive. The
    messages from and to the nodes ``rushing`` overtake all others, and the ``withheld`` ones do not arrive.
    """

    length: int
    goal: Hashable
    times: int
    cut_links: int
    ticking: Sequence[int]
    timeouts: int
    asked: Sequence[int]
    eager: Sequence[int]
    request: float
    requests: float = math.inf
    timer: float = 0.0
    may_retry: bool = True
    diverted: Hashable = None
    diverted_cut_links: int = ALL_LINKS
    rushing: Collection[int] = ()
    withheld: Collection[Packet] = ()
    sent: set[Hashable] = field(default_factory=set)
    """The messages of this phase so far."""
    duplicates: set[Packet] = field(default_factory=set)
    """The copies that have stayed in flight when their messages arrived. They are held back for a later phase."""
    refusing: set[int] = field(default_factory=set)
    """The nodes that have answered a request without any other output, as a follower does. They get no further one."""
    spent: set[tuple[int, Hashable]] = field(default_factory=set)
    """The timers that have only repeated such messages, as an idle heartbeat does. They do not expire again."""


class Cast(NamedTuple):
    """What the phases of an execution share: the ``order`` of the nodes, and the label that may be ``diverted``.

    The order begins with the actor of a quorum phase and its rival. The actor reaches the last nodes. The ``delayed``
    packets are exempt from the losses between two phases. The style ``SCENES`` also remembers its latest ``scene``, and
    the packets that it has ``withheld``.
    """

    order: tuple[int, ...]
    diverted: Hashable
    delayed: tuple[Packet, ...] = ()
    scene: Scene | None = None
    withheld: frozenset[Packet] = frozenset()


class _Plan(NamedTuple):
    """A quorum phase whose nodes are positions in the order of the cast.

    Diverted messages stay within ``reach``, whose nodes can answer the actor with any message.
    """

    group: Sequence[int]
    reach: Sequence[int]
    goal: Hashable
    times: int
    ticking: Sequence[int]
    timeouts: int
    eager: Sequence[int]
    request: float
    requests: int


class Phases:
    """Draws the phases of one execution with so many ``nodes``. ``outputs`` counts the kinds of output of all runs.

    The first rivals are mostly among the nodes that ``have_clients``, because an actor without requests changes little.
    """

    def __init__(
        self, nodes: int, have_clients: Collection[int], mixture: Mixture, rng: Random, outputs: Counter[Hashable],
        roles: Sequence[RoleNodes] = (),
    ) -> None:  # fmt: skip
        self._roles = roles
        self._count = nodes
        self._nodes = range(nodes)
        self._mixture = mixture
        self._rng = rng
        self._outputs = outputs
        self._plan: _Plan | None = None
        order = rng.sample(self._nodes, nodes)
        if rng.random() < 0.7:
            order.sort(key=lambda node: node not in have_clients)
        self.cast = Cast(tuple(order), self._label())

    def next(self, active: int) -> Phase:
        """Draw the next phase. ``active`` is the node that has taken the latest step."""
        if self._mixture.style is Style.QUORUM:
            return self._quorum_phase()
        phase = self._timely_phase() if self._mixture.style is Style.TIMELY else self._chaotic_phase()
        rng = self._rng
        phase.cut_links = draw_cut(rng, self._count, active)
        if rng.random() < self._mixture.divert:
            phase.diverted = rng.choice((self.cast.diverted, self._label()))
            phase.diverted_cut_links = draw_cut(rng, self._count, active) or ALL_LINKS
        return phase

    def _goal(self) -> Hashable:
        rng = self._rng
        return RESULT if rng.random() < 0.4 or not self._outputs else rng.choice(list(self._outputs))

    def _label(self) -> Hashable:
        """Draw a label to divert. A frequent one is more likely, because it carries most of the protocol's work."""
        counts = {output: count for output, count in self._outputs.items() if isinstance(output, str)}
        return self._rng.choices(list(counts), list(counts.values()))[0] if counts else None

    def _timely_phase(self) -> Phase:
        pick = self._rng.choice
        nodes = self._nodes
        length = STEPS_PER_NODE * self._count
        return Phase(
            length=3 * length,
            goal=self._goal(),
            times=pick((1, 2, 4)),
            cut_links=0,
            ticking=nodes,
            timeouts=pick((2, 4, length)),
            asked=nodes,
            eager=pick(((), nodes)),
            request=0.05,
            requests=pick((1, 1, 2, 4)),
        )

    def _chaotic_phase(self) -> Phase:
        rng = self._rng
        pick = rng.choice
        nodes = self._nodes
        length = 1 + rng.randrange(STEPS_PER_NODE * self._count // pick((1, 3, STEPS_PER_NODE)))
        asked = nodes if rng.random() < 0.6 else rng.sample(nodes, rng.randint(1, self._count))
        return Phase(
            length=length,
            goal=self._goal(),
            times=pick((1, 3, length)),
            cut_links=0,
            ticking=nodes if rng.random() < 0.7 else rng.sample(nodes, rng.randrange(self._count)),
            timeouts=length,
            asked=asked,
            eager=pick(((), asked)),
            request=pick((0.03, 0.3, 0.8)),
            timer=pick((0.0, 0.0, 0.03, 0.3)),
        )

    def _quorum_phase(self) -> Phase:
        order = self._next_order()
        if self._plan is None or self._rng.random() >= REPEAT_SHARE:
            self._plan = self._drawn_plan()
        plan = self._plan

        def nodes_at(positions: Sequence[int]) -> list[int]:
            return [order[position] for position in positions]

        group = nodes_at(plan.group)
        reach = nodes_at(plan.reach)
        actor = order[0]
        if self._roles and len(group) == self._count // 2 + 1:
            group = quorum_of_roles([actor, *order[:0:-1]], self._roles, self._rng)
            reach = group if plan.reach is plan.group else reach
        replies = sum(1 << sender * self._count + actor for sender in reach)
        return Phase(
            length=STEPS_PER_NODE * self._count,
            goal=plan.goal,
            times=plan.times,
            cut_links=links_outside(group, self._count) & ~replies,
            ticking=group if plan.ticking is plan.group else nodes_at(plan.ticking),
            timeouts=plan.timeouts,
            asked=group,
            eager=group if plan.eager is plan.group else nodes_at(plan.eager),
            request=plan.request,
            requests=plan.requests,
            diverted=self.cast.diverted,
            diverted_cut_links=links_outside(reach, self._count),
        )

    def _next_order(self) -> list[int]:
        """Choose the next actor, and perhaps other nodes for it to reach."""
        rng = self._rng
        order = list(self.cast.order)
        if not self._mixture.has_rivals:
            rng.shuffle(order)
        elif rng.random() < 0.85:
            order[:2] = reversed(order[:2])
        elif rng.random() < 0.5:  # The same actor goes on, and may now reach its former rival.
            order[1:] = rng.sample(order[1:], len(order[1:]))
        if rng.random() < 0.4:
            order[2:] = rng.sample(order[2:], len(order[2:]))
        self.cast = self.cast._replace(order=tuple(order))
        return order

    def _drawn_plan(self) -> _Plan:
        rng = self._rng
        pick = rng.choice
        count = self._count
        # The size of a protocol's quorums is unknown. It is mostly a bare majority, but may be half or two thirds.
        others = count // 2 if rng.random() < 0.7 else pick(((count - 1) // 2, 2 * count // 3, rng.randrange(count)))
        actor = [0]
        group = [*actor, *range(count - others, count)]
        reach = group
        if rng.random() < self._mixture.divert:
            fewer = range(count - rng.randrange(others or 1), count)
            reach = [*actor, *(fewer if rng.random() < 0.6 else rng.sample(range(1, count), others))]
        return _Plan(
            group,
            reach,
            goal=self._goal(),
            times=pick((1, 1, 2)),
            ticking=actor if rng.random() < 0.85 else group,
            timeouts=pick((2, 3, 3, 4, 5, 10)),
            eager=pick((actor, actor, group, ())),
            request=pick((0.0, 0.05, 0.3, 0.9)),
            requests=pick((0, 0, 1, 1, 2, 2, 4)),
        )


def quorum_of_roles(order: Sequence[int], roles: Sequence[RoleNodes], rng: Random) -> list[int]:
    """Return the first node of ``order``, and the first nodes that make a bare majority of each role.

    The nodes that get requests may be replicas, or else independent clients of the other roles. Half of the quorums
    therefore have no further one of them.
    """
    has_rivals = all(role.is_serving for role in roles) or rng.random() < 0.5
    chosen = {order[0]}
    for nodes, is_serving in roles:
        if has_rivals or not is_serving:
            chosen.update(sorted(nodes, key=order.index)[: len(nodes) // 2 + 1])
    return [node for node in order if node in chosen]


def links_outside(group: Sequence[int], nodes: int) -> int:
    """Return the links that do not connect two nodes of ``group``, as :attr:`Phase.cut_links`."""
    members = sum(1 << node for node in group)
    return ~sum(members << sender * nodes for sender in group)


def draw_cut(rng: Random, nodes: int, active: int) -> int:
    """Draw the links to cut, as a bit set with the bit ``sender * nodes + receiver`` for each.

    These are none, arbitrary ones, those between two random sides, or those of one node. That node is often ``active``,
    one that has just taken a step: the protocol relies on such a node more than on an idle one.
    """
    shape = int(rng.random() * 8)
    if shape < 3:
        return 0
    if shape == 3:
        return rng.getrandbits(nodes * nodes) & rng.getrandbits(nodes * nodes)
    # The remaining shapes separate a set of nodes, ``side``, from all others.
    if shape == 4:
        side = rng.getrandbits(nodes)
    elif shape == 5:
        side = 1 << int(rng.random() * nodes)
    else:
        side = 1 << active
    all_nodes = (1 << nodes) - 1
    other = all_nodes ^ side
    return sum((other if side >> sender & 1 else side) << sender * nodes for sender in range(nodes))
