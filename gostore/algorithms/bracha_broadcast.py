"""Bracha's reliable broadcast, which tolerates Byzantine nodes without signatures."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

import gostore as gs
from gostore.algorithms.best_effort_broadcast import BestEffortBroadcast
from gostore.algorithms.broadcast import Broadcast
from gostore.algorithms.numbering import first_number
from gostore.algorithms.perfect_links import DirectLinks, PerfectLinks
from gostore.algorithms.value_checks import flaw_of

VALUE_CHARACTERS_MAX: Final = 500_000
"""The printed length of the largest value. A Byzantine origin could otherwise send one that no echo has room for."""

NUMBERS: Final = 2**64


@dataclass(frozen=True)
class Initial:
    """The sender's value for its broadcast with this number."""

    number: int
    value: Any


@dataclass(frozen=True)
class Echoed:
    """The first value that the sender has received from the origin."""

    origin: str
    number: int
    value: Any


@dataclass(frozen=True)
class Ready:
    """Says that no other value can be delivered for this broadcast."""

    origin: str
    number: int
    value: Any


@dataclass
class Votes:
    """The first value that each node has sent for one broadcast."""

    echoes: dict[str, Any] = field(default_factory=dict)
    readies: dict[str, Any] = field(default_factory=dict)
    has_echoed: bool = False


def with_vote(votes: dict[str, Any], sender: str, value: Any) -> dict[str, Any]:
    """Add a node's first vote. Sorting forgets the order of arrival, which would multiply the states of a search."""
    if sender in votes:
        return votes
    return dict(sorted([*votes.items(), (sender, value)]))


def refusal_of(value: object) -> str | None:
    """Return why a value cannot be broadcast, or None if it can. Votes are compared with ``==``."""
    flaw = flaw_of(value, VALUE_CHARACTERS_MAX)
    return flaw and f"a value {flaw}"


@gs.solves("broadcast", cost="Data <= (n - 1) * (2 * n + 1) * requests")
@gs.assumes(channels="lossy", topology="complete", nodes_min=4, faults="byzantine", membership="fixed")
@gs.shows("gostore.algorithms.demos.bracha_broadcast")
class BrachaBroadcast(Broadcast):
    """Delivers the same value at all correct nodes or at none, even if the origin tells each something else.

    A node echoes the origin's first value. It is ready for a value that more than (n + f) / 2 nodes echo, or that
    f + 1 are ready for, and delivers one that 2f + 1 are ready for.

    Assumptions: those of the links; n > 3f for f Byzantine nodes, which cannot forge their names.

    Guarantee: all correct nodes deliver the same ``(origin, value)`` for a broadcast, or none does. A correct origin's
    value is delivered. A value may have 500,000 characters when printed, and must equal its copy.

    Cost: (n - 1)(2n + 1) messages on the links.

    Left out: a bound on the broadcasts that a Byzantine node can make the others remember.

    Source: Bracha, "Asynchronous Byzantine agreement protocols", Information and Computation 75(2), 1987.

    Args:
        links: The class of the links. On reliable channels, ``DirectLinks`` saves the acknowledgements.
    """

    def __init__(self, me: gs.Me, links: type[DirectLinks] = PerfectLinks) -> None:
        super().__init__(me)
        self.below = me.use(BestEffortBroadcast, on_deliver=self.on_vote, links=links)
        self.faulty_max = len(me.peers) // 3
        self.count = 0
        self.votes: dict[tuple[str, int], Votes] = {}
        self.delivered: set[tuple[str, int]] = set()

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes. Raises ``ValueError`` if they could not relay and compare it."""
        if refusal := refusal_of(value):
            raise ValueError(refusal)
        self.below.broadcast(Initial(self.next_number(value), value))

    def next_number(self, value: Any) -> int:
        """Return the number of a new broadcast. The nodes deliver at most one value for each origin and number."""
        self.count += 1
        return first_number(self.me) + self.count

    def on_request(self, request: gs.Request) -> None:
        for value in request.args:
            if refusal := refusal_of(value):
                request.fail(refusal)
                return
        super().on_request(request)

    def on_vote(self, delivery: tuple[str, object]) -> None:
        sender, message = delivery
        match message:  # anything else comes from a Byzantine node
            case Initial(int(number), value) if self.heeds(sender, number, value):
                self.on_initial(sender, number, value)
            case Echoed(str(origin), int(number), value) if self.heeds(origin, number, value):
                self.on_echo(sender, origin, number, value)
            case Ready(str(origin), int(number), value) if self.heeds(origin, number, value):
                self.on_ready(sender, origin, number, value)

    def heeds(self, origin: str, number: int, value: Any) -> bool:
        return (origin, number) not in self.delivered and self.is_valid(number, value)

    def is_valid(self, number: int, value: Any) -> bool:
        """Return whether a correct origin could broadcast this. All nodes must give the same answer at any time."""
        return 0 <= number < NUMBERS and refusal_of(value) is None

    def on_initial(self, origin: str, number: int, value: Any) -> None:
        votes = self.votes_for(origin, number)
        if not votes.has_echoed:
            votes.has_echoed = True
            self.me.explain("echoes {}, the first value that it has from {}", value, origin)
            self.below.broadcast(Echoed(origin, number, value))

    def on_echo(self, sender: str, origin: str, number: int, value: Any) -> None:
        votes = self.votes_for(origin, number)
        if self.me.name not in votes.readies:
            votes.echoes = with_vote(votes.echoes, sender, value)
            self.advance(origin, number, value)

    def on_ready(self, sender: str, origin: str, number: int, value: Any) -> None:
        votes = self.votes_for(origin, number)
        votes.readies = with_vote(votes.readies, sender, value)
        self.advance(origin, number, value)

    def votes_for(self, origin: str, number: int) -> Votes:
        return self.votes.setdefault((origin, number), Votes())

    def advance(self, origin: str, number: int, value: Any) -> None:
        votes = self.votes[origin, number]
        echoes = list(votes.echoes.values()).count(value)
        readies = list(votes.readies.values()).count(value)
        if self.me.name not in votes.readies and self.may_be_ready(echoes, readies):
            votes.echoes = {}
            if readies > self.faulty_max:
                self.me.explain("is ready for {}: {} nodes are, and one of them is correct", value, readies)
            else:
                self.me.explain("is ready for {}: it has a quorum of {} echoes", value, echoes)
            self.below.broadcast(Ready(origin, number, value))  # its own copy leads back here
        elif readies > 2 * self.faulty_max:
            # At least f + 1 correct nodes are ready, which makes all others ready without any further echo.
            del self.votes[origin, number]
            self.delivered.add((origin, number))
            self.me.explain("delivers {}: {} nodes are ready, so all correct ones will be", value, readies)
            self.me.deliver((origin, value))
        elif readies:
            self.me.explain("has {} of the {} Ready messages that deliver {}", readies, 2 * self.faulty_max + 1, value)
        else:
            self.me.explain("has too few echoes of {}: {}", value, echoes)

    def may_be_ready(self, echoes: int, readies: int) -> bool:
        """Two such sets of echoes share a correct node, and f + 1 ready nodes include one."""
        return 2 * echoes > len(self.me.nodes()) + self.faulty_max or readies > self.faulty_max

    @classmethod
    def example(cls) -> gs.Specification:
        """Four nodes. The origin is Byzantine, and tells some nodes one value and the others another."""
        protocol = gs.role(cls, links=DirectLinks)
        return gs.problems.specify(
            protocol,
            4,
            channels="reliable",
            byzantine={"n1": Equivocator},
            ask=None,
            progress=None,
            check="byzantine-broadcast",
        )

    @classmethod
    def example_correct_origin(cls) -> gs.Specification:
        """Four nodes, of which one is silent, and a broadcast of a correct one."""
        protocol = gs.role(cls, links=DirectLinks)
        ask = {"n2": [("broadcast", "a")]}
        return gs.problems.specify(protocol, 4, channels="fifo", byzantine={"n1": "silent"}, ask=ask)


class Equivocator:
    """A Byzantine origin that backs one value at n2 and n3, and another at n4."""

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.below = me.use(BestEffortBroadcast, links=DirectLinks)

    def on_start(self) -> None:
        for peer, value in {"n2": "a", "n3": "a", "n4": "b"}.items():
            self.below.links.send(peer, Initial(1, value))
            self.below.links.send(peer, Echoed(self.me.name, 1, value))
        self.below.links.send("n2", Ready(self.me.name, 1, "a"))
