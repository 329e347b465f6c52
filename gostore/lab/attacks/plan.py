"""The plans of the adversary: random sequences of phases, and the simpler variants of a plan."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from itertools import permutations
from random import Random
from typing import Any, Final

from gostore.lab.attacks.target import Target


class Shape(Enum):
    """The links that work during a phase."""

    ALL = auto()
    ISOLATE = auto()
    """One node, often the one that acted last, is cut off, perhaps with another one. A bridge may reach both sides."""
    QUORUM = auto()
    """One node, the actor, reaches a bare majority. The other nodes of its group reach nobody."""
    DUEL = auto()
    """Two actors reach majorities that share one node, and perhaps each other. Their first messages leave together."""
    SPLIT = auto()
    """The largest minority of a group is cut off from the other nodes."""
    SHIFT = auto()
    """One more node joins those that were cut off in the phase before. It is not the one that acted last."""
    PROTAGONIST = auto()
    """All links work, and only the protagonist gets requests; see :mod:`~gostore.lab.attacks.staged_plans`."""
    LINKS = auto()
    """Only the phase's ``links`` work, and only the protagonist gets requests."""
    SUSPECT = auto()
    """The node that has reacted to an old message is cut off. Without one, the phase is skipped."""


class Ending(Enum):
    """The conditions under which progress is checked after the last phase."""

    CALM = auto()
    LOAD = auto()
    """The messages in flight are lost, and new requests keep arriving."""
    OUTAGE = auto()
    """The messages in flight are lost, and nodes stay down."""
    NONE = auto()
    """Only safety is checked."""


class Restart(Enum):
    """The nodes that crash when a phase begins."""

    NONE = auto()
    LATEST = auto()
    """The node that acted last."""
    CUT_OFF = auto()
    MEMBERS = auto()
    """The nodes that an actor reaches. They stay down until it has sent a message, so its timer expires first."""
    ALL = auto()


@dataclass(frozen=True, slots=True)
class Phase:
    """One part of a plan. The defaults inject no fault. ``seed`` selects the nodes and the single messages."""

    seed: int
    shape: Shape = Shape.ALL
    steps: int | None = None
    """The number of rounds with a new kind of message after which the phase is cut short, or None for no limit."""
    requests: int = 1
    """The number of successful requests that ends the phase."""
    concurrency: int = 1
    """The number of requests that a node gets at the same moment."""
    stale_requests: int = 0
    """The number of requests that the node which acted last gets before the phase, when no message arrives."""
    backlog: int = 0
    """The number of further requests that the connected nodes get at once. An isolated node gets more."""
    duration: float = 0.0
    """If it is not 0, the phase lasts for this fraction of a timeout, whatever becomes of its requests."""
    is_patient: bool = True
    """Whether the phase waits a whole timeout for something new to happen, instead of a part of it."""
    restart: Restart = Restart.NONE
    keeps_down: bool = False
    """Whether the nodes that are cut off are down instead."""
    crashes_members: bool = False
    """Whether the node that both majorities share crashes at the instant of each new kind of response."""
    crashes_unsaved: bool = False
    """Whether a node crashes if it sends or replies while it is still saving."""
    pauses: bool = False
    """Whether the actors, or else one node, are paused for a timeout, so that their timers expire together."""
    replays: bool = False
    """Whether a node that sends a new kind of message first gets its receiver's messages of earlier phases."""
    hold: float = 0.0
    """The probability that a message on a working link is held back, or that a crash precedes its sending."""
    release: float = 0.0
    """The probability that a round also delivers messages that were held back earlier."""
    duplicates: bool = False
    """Whether each new kind of message between the nodes that are cut off arrives twice."""
    resumes: bool = False
    """Whether the messages that were about to arrive when the first phase ended do so now, if their links work."""
    is_stepwise: bool = False
    """Whether every message counts as a new kind. Label and size may not tell two steps apart, such as two votes."""
    focus: int | None = None
    """The index of an actor of the first phase. That node is isolated, or else reaches the same majority again."""
    parts: tuple[int, ...] = ()
    """The parts of the isolated nodes, or of the actor and the nodes that it prefers for its majority."""
    links: tuple[tuple[int, int], ...] = ()
    """The parts of the sender and the receiver of each working link."""
    probes: bool = False
    """Whether each node gets the old messages in each new situation; see :mod:`~gostore.lab.attacks.stale_messages`."""
    flushes: bool = False
    """Whether all messages that were held back on the working links arrive at the beginning."""
    loses: bool = False
    """Whether the messages on blocked links are lost instead of late, if the fault model has losses."""
    ends_in_crash: bool = False
    """Whether the protagonist crashes at the end, before it gets its own last messages."""
    is_series: bool = False
    """Whether each request follows the reply to the one before, amid copies of the first messages."""

    @property
    def is_staged(self) -> bool:
        """Whether the phase names its nodes by their parts."""
        return bool(self.parts) or self.shape in (Shape.PROTAGONIST, Shape.LINKS)


Plan = tuple[Phase, ...]

_WITH_QUORUMS: Final = (Shape.ALL, *[Shape.ISOLATE] * 2, *[Shape.QUORUM] * 9, *[Shape.DUEL] * 2)
_WITHOUT_QUORUMS: Final = (Shape.ALL, Shape.ISOLATE, Shape.ISOLATE)
_BEFORE_ACTORS: Final = (Restart.NONE, Restart.LATEST, Restart.MEMBERS, Restart.ALL, Restart.ALL)
_OTHERWISE: Final = (*[Restart.NONE] * 6, Restart.LATEST, Restart.CUT_OFF, Restart.ALL)


def draw_phase(rng: Random, target: type[Target], *, is_first: bool) -> Phase:
    """Return a random phase that stays within the target's fault model."""
    shape = rng.choice(_WITH_QUORUMS if target.has_quorums else _WITHOUT_QUORUMS)
    if is_first and target.has_quorums and rng.random() < 0.4:
        # The nodes are still equal, so both actors can win if the node between them forgets something.
        crashes = bool(target.faults.max_down) and rng.random() < 0.7
        return Phase(rng.getrandbits(32), Shape.DUEL, concurrency=rng.choice((1, 2)), crashes_members=crashes)
    has_actors = shape in (Shape.QUORUM, Shape.DUEL)
    only_delays = not (target.faults.max_down or any(target.faults.loss))
    # The order of the draws below decides which plan a seed gives.
    seed = rng.getrandbits(32)
    cut_short_probability = 0.5 if shape is Shape.QUORUM else 0.2
    steps = rng.randint(1, 7) if rng.random() < cut_short_probability else None
    requests = rng.choice((0, 1, 1, 1, 2) if shape is Shape.QUORUM else (1, 1, 2))
    concurrency = rng.choice((1, 1, 1, 2, 3))
    if target.has_quorums:
        duration = 0.0
    elif shape is Shape.ISOLATE:
        duration = rng.choice((1.0, 1.0, 1.0, 0.2))
    else:
        duration = 0.2
    hold_probability = 0.7 if only_delays else 0.25
    release_probability = 0.7 if only_delays else 0.3
    phase = Phase(
        seed,
        shape,
        steps=steps,
        requests=requests,
        concurrency=concurrency,
        duration=duration,
        is_patient=not has_actors or rng.random() < (0.7 if shape is Shape.QUORUM else 0.3),
        stale_requests=rng.choice((0, 1, 2, 4)) if target.has_quorums else 0,
        pauses=target.pauses and rng.random() < (0.5 if shape is Shape.DUEL else 0.2 * (shape is Shape.ALL)),
        replays=not is_first and rng.random() < 0.3,
        hold=0.25 if rng.random() < hold_probability else 0.0,
        release=0.4 if rng.random() < release_probability else 0.0,
    )
    if not target.faults.max_down:
        return phase
    restarts = _BEFORE_ACTORS if has_actors else _OTHERWISE
    return replace(
        phase,
        restart=rng.choice(restarts),
        keeps_down=rng.random() < 0.2,
        crashes_members=rng.random() < (0.7 if shape is Shape.DUEL else 0.25),
        crashes_unsaved=rng.random() < (0.6 if target.has_quorums else 0.9),
    )


def draw_plan(rng: Random, target: type[Target], prefix: Plan = ()) -> Plan:
    """Return ``prefix`` followed by random phases."""
    count = rng.randint(1, (target.phases + 1) // 2) if prefix else rng.randint((target.phases + 1) // 2, target.phases)
    return (*prefix, *(draw_phase(rng, target, is_first=not (prefix or index)) for index in range(count)))[
        : 2 * target.phases
    ]


def draw_backlog_plan(rng: Random, target: type[Target]) -> Plan:
    """Return a plan in which the node that replied last is cut off, and both sides then get many requests."""
    backlog = rng.randint(target.backlog // 2, target.backlog)
    return Phase(rng.getrandbits(32)), Phase(rng.getrandbits(32), Shape.ISOLATE, backlog=backlog)


def simpler_phases(phase: Phase) -> Iterator[dict[str, Any]]:
    """Yield changes to a phase, as values of its fields, each of which removes one kind of fault."""
    harmless = Phase(phase.seed)
    crashes = "crashes_unsaved", "crashes_members", "restart", "keeps_down", "ends_in_crash"
    messages = "replays", "hold", "release", "duplicates", "resumes", "probes", "flushes"
    for name in (*crashes, "concurrency", "stale_requests", "pauses", *messages):
        if getattr(phase, name) != getattr(harmless, name):
            yield {name: getattr(harmless, name)}


@dataclass(slots=True)
class Topology:
    """The part that each node plays in one phase."""

    actors: Sequence[str] = ()
    members: Sequence[str] = ()
    """The other nodes of the actors' majorities. The first one belongs to all of them."""
    cut_off: Sequence[str] = ()
    blocked: set[tuple[str, str]] = field(default_factory=set)
    """The links that carry no message, as pairs of a sender and a receiver."""
    asked: Sequence[str] = ()
    """The only nodes that get requests, if that is limited although there are no actors."""


def stage_topology(phase: Phase, target: Target, cast: Sequence[str]) -> Topology:
    """Return the topology of a staged phase. ``cast`` has the node of each part; a missing part is left out."""
    named = [cast[part] for part in phase.parts if part < len(cast)]
    if phase.shape is Shape.ISOLATE:
        return isolate(named[: max(1, (len(cast) - 1) // 2)], target)
    blocked = set(permutations(cast, 2))
    if phase.shape is Shape.QUORUM:
        actor, *others = dict.fromkeys([*named, *reversed(cast)])
        members = others[: len(cast) // 2]
        rest = others[len(cast) // 2 :]
        blocked -= {link for member in members for link in permutations((actor, member))}
        return Topology([actor], members, rest, blocked)
    blocked -= {(cast[sender], cast[receiver]) for sender, receiver in phase.links if max(sender, receiver) < len(cast)}
    return Topology(members=cast[:1], blocked=blocked if phase.shape is Shape.LINKS else set(), asked=cast[:1])


def limit_partition(topology: Topology, target: Target) -> Topology:
    """Reconnect nodes until the smaller side of a partition has at most ``max_partitioned``."""
    limit = target.faults.max_partitioned
    side = topology.cut_off
    if limit and min(len(side), len(target.nodes) - len(side)) > limit:
        return replace(topology, cut_off=side[:limit], blocked=isolate(side[:limit], target).blocked)
    return topology


def draw_topology(phase: Phase, rng: Random, target: Target, latest: str, earlier: Sequence[Topology]) -> Topology:
    """Assign the nodes to the parts of a phase. ``latest`` acted last, and ``earlier`` is from the phases so far."""
    if phase.focus is not None and earlier and phase.focus < len(earlier[0].actors):  # shrinking may remove that phase
        return isolate([earlier[0].actors[phase.focus]], target) if phase.shape is Shape.ISOLATE else earlier[0]
    if phase.shape is Shape.ALL:
        return Topology(members=[_draw_member(rng, target)])
    if phase.shape is Shape.ISOLATE:
        return _draw_partition(phase, rng, target, latest)
    group = list(rng.choice(target.quorum_groups))
    rng.shuffle(group)
    if phase.shape is Shape.SPLIT:
        return isolate(group[: len(group) // 2], target)
    if phase.shape is Shape.SHIFT:
        side = earlier[-1].cut_off if earlier else ()
        joining = [node for node in group if node not in (*side, latest)]
        return isolate([*side, *joining[:1]], target)
    if phase.shape is Shape.QUORUM:  # Most often, the node that knows most is left out, and one that knows least acts.
        if rng.random() < 0.5:
            group.sort(key=lambda node: node == latest)
        if rng.random() < 0.3 and earlier:
            group.sort(key=lambda node: node not in earlier[-1].cut_off)
    half = len(group) // 2
    first, shared, *rest = group
    majorities = {first: [shared, *rest[: half - 1]]}
    if phase.shape is Shape.DUEL:
        majorities[rest[-1]] = [shared, *rest[-half:-1]]
    members = list(dict.fromkeys(node for majority in majorities.values() for node in majority))
    links = {frozenset((actor, node)) for actor, majority in majorities.items() for node in majority}
    if phase.shape is Shape.DUEL and not phase.crashes_members and rng.random() < 0.6:
        links.add(frozenset(majorities))
    blocked = {(one, other) for one in group for other in group if one != other and {one, other} not in links}
    return Topology(list(majorities), members, [node for node in rest if node not in (*majorities, *members)], blocked)


def isolate(side: Sequence[str], target: Target) -> Topology:
    blocked = {(one, other) for one, other in permutations(target.nodes, 2) if (one in side) != (other in side)}
    return Topology(members=side, cut_off=side, blocked=blocked)


def _draw_member(rng: Random, target: Target) -> str:
    """Return the node that a phase without actors may crash, if possible one that has something to save."""
    return rng.choice([node for node in target.crashing if node not in target.diskless] or target.crashing)


def _draw_partition(phase: Phase, rng: Random, target: Target, latest: str) -> Topology:
    servers = [node for node in target.nodes if node not in target.entry_nodes] or list(target.nodes)
    with_disk = [node for node in target.nodes if node not in target.diskless]
    is_latest = phase.backlog or (latest in servers and rng.random() < 0.5)
    side = [latest if is_latest else rng.choice(servers + with_disk)]
    companions = [node for node in target.entry_nodes if node not in side]
    if len(target.nodes) > 3 and companions and not phase.backlog and rng.random() < 0.6:
        side.append(rng.choice(companions))
    rest = [node for node in target.nodes if node not in side]
    bridges = [node for node in servers if node in rest]
    if len(rest) > 1 and bridges and not phase.backlog and rng.random() < 0.25:
        rest.remove(rng.choice(bridges))
    directions = [(side, rest), (rest, side)]
    if not phase.backlog and rng.random() < 0.2:
        directions.remove(rng.choice(directions))
    blocked = {(one, other) for senders, receivers in directions for one in senders for other in receivers}
    return Topology(members=[_draw_member(rng, target)], cut_off=side, blocked=blocked)
