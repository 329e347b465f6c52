"""Eager reliable broadcast, which needs neither a failure detector nor a majority."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.best_effort_broadcast import BestEffortBroadcast
from gostore.algorithms.broadcast import Broadcast
from gostore.algorithms.perfect_links import DirectLinks, PerfectLinks


@dataclass(frozen=True)
class Relay:
    """A broadcast value. Its ``number`` counts from 1 in each ``life`` of its origin."""

    origin: str
    life: int
    number: int
    value: Any


@gs.solves("broadcast", cost="Data == n * (n - 1) * requests")
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", tolerates="all but one")
@gs.shows("gostore.algorithms.demos.eager_reliable_broadcast")
class EagerReliableBroadcast(Broadcast):
    """Delivers a value when it first arrives, and relays it to all nodes in case its origin has crashed.

    No node waits for another, so a node delivers its own values even in a partition. As ``below`` of
    ``CausalBroadcast`` or ``FifoBroadcast``, it gives them that property too.

    Assumptions: those of the links; any number of nodes crash, for ever.

    Guarantee: if a node that does not crash delivers a value, all such nodes do, once. Agreement is not uniform: a node
    may deliver a value and crash before any other has it.

    Cost: n(n - 1) messages on the links.

    Left out: the lazy variant, which relays only the values of a suspected origin.

    Source: Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011.

    Args:
        links: The class of the links. On reliable channels, ``DirectLinks`` saves the acknowledgements.
    """

    def __init__(self, me: gs.Me, links: type[DirectLinks] = PerfectLinks) -> None:
        super().__init__(me)
        self.below = me.use(BestEffortBroadcast, on_deliver=self.on_relay, links=links)
        self.count = 0
        self.prefix: dict[tuple[str, int], int] = {}
        """For each origin and life, the number up to which all values are delivered."""
        self.ahead: set[tuple[str, int, int]] = set()
        """The delivered values beyond these."""

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes. This node delivers it before the call returns."""
        self.count += 1
        self.me.explain("sends {} to all, and delivers it", value)
        self.below.broadcast(Relay(self.me.name, self.me.life, self.count, value))

    def on_relay(self, delivery: tuple[str, Relay]) -> None:
        sender, message = delivery
        if self.is_delivered(message):
            if sender != self.me.name:
                self.me.explain("ignores a further copy of {}", message.value)
            return
        self.remember(message)
        if sender != self.me.name:  # the origin has just sent the value to all
            self.relay(message)
        self.me.deliver((message.origin, message.value))

    def relay(self, message: Relay) -> None:
        self.me.explain("delivers {}, and relays it to all in case {} has crashed", message.value, message.origin)
        self.below.broadcast(message)

    def is_delivered(self, message: Relay) -> bool:
        source = (message.origin, message.life)
        return message.number <= self.prefix.get(source, 0) or (*source, message.number) in self.ahead

    def remember(self, message: Relay) -> None:
        source = (message.origin, message.life)
        self.ahead.add((*source, message.number))
        while (following := (*source, self.prefix.get(source, 0) + 1)) in self.ahead:
            self.ahead.remove(following)
            self.prefix[source] = following[-1]

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes on lossy channels, any of which may crash during one broadcast."""
        return gs.problems.specify(cls, 3, ask={"n1": [("broadcast", "a")]}, crashes=1, timers=0)
