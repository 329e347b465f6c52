"""FIFO broadcast: the values of each origin are delivered in the order in which it has broadcast them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.broadcast import RELEASED_MAX, Broadcast
from gostore.algorithms.numbering import NUMBERS_PER_LIFE, first_number, source_of
from gostore.algorithms.parameters import check_layer
from gostore.algorithms.perfect_links import DirectLinks
from gostore.algorithms.uniform_reliable_broadcast import UniformReliableBroadcast


@dataclass(frozen=True)
class Numbered:
    """A value with the number of values that its origin has broadcast before."""

    number: int
    value: Any


@gs.solves("broadcast", order="fifo", agreement="uniform", agreement_of="below", cost="Data == n * (n - 1) * requests")
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", membership="fixed")
@gs.shows("gostore.algorithms.demos.fifo_broadcast")
class FifoBroadcast(Broadcast):
    """Holds a value back until the earlier values of its origin have been delivered.

    Assumptions: those of the broadcast below, which is uniform and reliable by default.

    Guarantee: that of the broadcast below, and FIFO order. A crashed origin's values may end at a gap.

    Cost: one broadcast below: n(n - 1) messages on the links.

    Left out: discarding the values behind a gap that will never close, and recovery. A restarted node's new values
    reach the others, but the node itself waits for ever for values that it has delivered before.

    Source: Hadzilacos and Toueg, "A modular approach to fault-tolerant broadcasts and related problems", 1994.

    Args:
        below: The class of the broadcast that this one puts in order.
    """

    def __init__(self, me: gs.Me, below: type[Broadcast] = UniformReliableBroadcast) -> None:
        super().__init__(me)
        check_layer("below", below, "broadcast")
        self.below = me.use(below, on_deliver=self.on_numbered)
        self.count = 0
        self.delivered: dict[str, int] = {}
        self.held_back: dict[tuple[str, int], Any] = {}

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes."""
        self.count += 1
        self.me.explain("broadcasts {} with its next number, {}", value, self.count - 1)
        self.below.broadcast(Numbered(first_number(self.me) + self.count - 1, value))

    def on_numbered(self, delivery: tuple[str, Numbered]) -> None:
        origin, message = delivery
        source = source_of(origin, message.number)  # each life of the origin has its own order
        number = message.number % NUMBERS_PER_LIFE
        self.held_back[source, number] = message.value
        if number > self.delivered.get(source, 0):
            self.me.explain("holds {} back: an earlier value of {} is missing", message.value, origin)
        self.release(origin, source)

    def release(self, origin: str, source: str) -> None:
        """Deliver the held values of one life of an origin, up to the first gap."""
        for _ in range(RELEASED_MAX):
            if (key := self.next_of(source)) not in self.held_back:
                return
            self.delivered[source] = self.delivered.get(source, 0) + 1
            self.me.explain("delivers {}, the next value of {}", self.held_back[key], origin)
            self.me.deliver((origin, self.held_back.pop(key)))
        self.me.timer((origin, source), 0)

    def on_timer(self, name: tuple[str, str]) -> None:
        self.release(*name)

    def next_of(self, origin: str) -> tuple[str, int]:
        return origin, self.delivered.get(origin, 0)

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes on channels that reorder, and two values of one origin."""
        protocol = gs.role(cls, below=gs.role(UniformReliableBroadcast, links=DirectLinks))
        ask = {"n1": [("broadcast", "a"), ("broadcast", "b")]}
        return gs.problems.specify(protocol, 3, channels="reliable", ask=ask, check="fifo")
