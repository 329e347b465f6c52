"""Uniform reliable broadcast by majority acknowledgement, which needs no failure detector."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.best_effort_broadcast import BestEffortBroadcast
from gostore.algorithms.broadcast import Broadcast
from gostore.algorithms.numbering import NUMBERS_PER_LIFE, first_number, source_of
from gostore.algorithms.perfect_links import DirectLinks, PerfectLinks


@dataclass(frozen=True)
class Relay:
    """A broadcast value. Relaying it also acknowledges it."""

    origin: str
    number: int
    value: Any


@gs.solves("broadcast", agreement="uniform", cost="Data == n * (n - 1) * requests")
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", membership="fixed")
@gs.shows("gostore.algorithms.demos.uniform_reliable_broadcast")
class UniformReliableBroadcast(Broadcast):
    """Delivers a value at all running nodes if any node delivers it, even one that crashes right afterwards.

    Every node relays each value once, and delivers it when a majority has relayed it. That majority includes a node
    that will not crash, and whose relay therefore reaches everybody.

    Assumptions: those of the links; fewer than half of the nodes crash, for ever.

    Guarantee: uniform agreement, as above. A value whose origin does not crash is delivered, and none is twice.

    Cost: n(n - 1) messages on the links.

    Left out: forgetting a value that a crashed node never relays.

    Source: Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011,
    section 3.4.

    Args:
        links: The class of the links. On reliable channels, ``DirectLinks`` saves the acknowledgements.
    """

    def __init__(self, me: gs.Me, links: type[DirectLinks] = PerfectLinks) -> None:
        super().__init__(me)
        self.below = me.use(BestEffortBroadcast, on_deliver=self.on_relay, links=links)
        self.count = 0
        self.relays: dict[tuple[str, int], int] = {}
        """The number of nodes that have relayed each value, until all have."""
        self.relayers: dict[tuple[str, int], set[str]] = {}
        """The nodes that have relayed each value, by its source and its position there, until it is finished."""
        self.finished: dict[str, int] = {}
        """The number of each source's first values that all nodes have relayed."""

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes."""
        self.count += 1
        self.relay(Relay(self.me.name, first_number(self.me) + self.count, value))

    def relay(self, message: Relay) -> None:
        self.relays[message.origin, message.number] = 0
        self.me.explain("relays {} to all, in case its origin crashes", message.value)
        self.below.broadcast(message)

    def on_relay(self, delivery: tuple[str, Relay]) -> None:
        sender, message = delivery
        if not self.note_relay(sender, message):
            return
        key = (message.origin, message.number)
        if key not in self.relays:
            self.relay(message)
        relays = self.relays.pop(key) + 1
        if relays < len(self.me.nodes()):
            self.relays[key] = relays
        if relays == self.quorum():
            self.me.explain("delivers {}: a majority has relayed it, so it cannot be lost", message.value)
            self.me.deliver((message.origin, message.value))
        elif sender != self.me.name:
            self.me.explain("has {} from {} of {} nodes", message.value, relays, len(self.me.peers) + 1)

    def note_relay(self, sender: str, message: Relay) -> bool:
        """Record a relay, and return whether it is new. A restarted node may repeat one, which must not count twice."""
        source = source_of(message.origin, message.number)
        position = message.number % NUMBERS_PER_LIFE
        finished = self.finished.get(source, 0)
        if position <= finished or sender in self.relayers.get((source, position), ()):
            return False
        self.relayers.setdefault((source, position), set()).add(sender)
        while len(self.relayers.get((source, finished + 1), ())) == len(self.me.nodes()):
            finished += 1
            del self.relayers[source, finished]
            self.finished[source] = finished
        return True

    def quorum(self) -> int:
        return len(self.me.nodes()) // 2 + 1

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes on reliable channels, any of which may crash during one broadcast."""
        return gs.problems.specify(
            gs.role(cls, links=DirectLinks),
            3,
            channels="reliable",
            ask={"n1": [("broadcast", "a")]},
            crashes=1,
            check="reliable-broadcast",
            always=delivered_values_survive,
        )


def delivered_values_survive(nodes: Mapping[str, UniformReliableBroadcast]) -> bool | gs.check.Unmet:
    """A node that has delivered a value could crash now, so it must have the relay of another one."""
    return gs.check.none_of(
        f"{name} has delivered the broadcast {key} without the relay of another node"
        for name, node in nodes.items()
        for key, count in node.relays.items()
        if node.quorum() <= count <= 1
    )
