"""Causal broadcast with vector clocks: no value is delivered before one that may have caused it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.broadcast import RELEASED_MAX, Broadcast
from gostore.algorithms.numbering import first_number, source_of
from gostore.algorithms.parameters import check_layer
from gostore.algorithms.perfect_links import DirectLinks
from gostore.algorithms.uniform_reliable_broadcast import UniformReliableBroadcast

RESCANNED_MAX: Final = 200
"""The most held values that are released in their order of arrival, which takes quadratic time. More are sorted."""


@dataclass(frozen=True)
class Stamped:
    """A value with its causal past: the number of values of each origin that must be delivered first."""

    past: dict[str, int]
    value: Any


@dataclass(frozen=True)
class StampedAfterRestart(Stamped):
    """The value of a restarted node. Each of its lives has its own entry in the vectors."""

    source: str


@gs.solves(
    "broadcast", order="causal", agreement="uniform", agreement_of="below", cost="Data == n * (n - 1) * requests"
)
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", membership="fixed")
@gs.shows("gostore.algorithms.demos.causal_broadcast")
class CausalBroadcast(Broadcast):
    """Holds a value back until all that its origin had broadcast or delivered before has been delivered.

    Assumptions: those of the broadcast below, which is uniform and reliable by default.

    Guarantee: that of the broadcast below, and causal order. A crashed origin's values may end at a gap.

    Cost: one broadcast below: n(n - 1) messages on the links, each with a vector of n numbers.

    Left out: compressing the vectors, and recovery. A restarted node's new values reach the others, but not in
    order with its earlier life, and the node itself waits for ever for values that it has delivered before.

    Source: Birman, Schiper and Stephenson, "Lightweight causal and atomic group multicast", TOCS 9(3), 1991.

    Args:
        below: The class of the broadcast that this one puts in order.
    """

    def __init__(self, me: gs.Me, below: type[Broadcast] = UniformReliableBroadcast) -> None:
        super().__init__(me)
        check_layer("below", below, "broadcast")
        self.below = me.use(below, on_deliver=self.on_stamped)
        self.count = 0
        self.delivered = dict.fromkeys(me.nodes(), 0)
        self.held_back: list[tuple[str, Stamped]] = []

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes."""
        source = source_of(self.me.name, first_number(self.me))
        past = self.delivered | {source: self.count}  # its own values may not be delivered yet
        self.count += 1
        self.me.explain("stamps {} with what it has delivered: {}", value, past)
        is_first_life = source == self.me.name
        self.below.broadcast(Stamped(past, value) if is_first_life else StampedAfterRestart(past, value, source))

    def on_stamped(self, delivery: tuple[str, Stamped]) -> None:
        self.held_back.append(delivery)
        if self.is_ready(*delivery):
            self.deliver_ready()
        else:
            self.me.explain("holds {} back: its vector names a value that is missing", delivery[1].value)
            if type(self).is_ready is not CausalBroadcast.is_ready:  # another rule may now release an earlier value
                self.deliver_ready()

    def deliver_ready(self) -> None:
        is_burst = len(self.held_back) > RESCANNED_MAX
        if is_burst:  # A cause has a smaller sum than its effects, so one scan is then enough.
            self.held_back.sort(key=lambda entry: sum(entry[1].past.values()))
        position = 0
        released = 0
        while position < len(self.held_back):
            if released == RELEASED_MAX:
                self.me.timer("release", 0)
                return
            if not self.is_ready(*self.held_back[position]):
                position += 1
                continue
            origin, message = self.held_back.pop(position)
            source = message.source if isinstance(message, StampedAfterRestart) else origin
            self.delivered[source] = self.delivered.get(source, 0) + 1
            self.me.explain("delivers {}, whose causes it has delivered", message.value)
            self.me.deliver((origin, message.value))
            released += 1
            if not is_burst:
                position = 0

    def on_timer(self, name: str) -> None:
        self.deliver_ready()

    def is_ready(self, origin: str, message: Stamped) -> bool:
        return all(self.delivered.get(node, 0) >= count for node, count in message.past.items())

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes on channels that reorder. The second value may be an answer to the first."""
        protocol = gs.role(cls, below=gs.role(UniformReliableBroadcast, links=DirectLinks))
        ask = {"n1": [("broadcast", "a")], "n2": [("broadcast", "b")]}
        return gs.problems.specify(protocol, 3, channels="reliable", ask=ask, check="causal")
