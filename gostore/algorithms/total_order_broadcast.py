"""Total-order broadcast, also called atomic broadcast, from reliable broadcast and repeated consensus."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.broadcast import RELEASED_MAX, Broadcast
from gostore.algorithms.numbering import first_number
from gostore.algorithms.parameters import check_layer
from gostore.algorithms.paxos import Paxos
from gostore.algorithms.perfect_links import DirectLinks
from gostore.algorithms.uniform_reliable_broadcast import UniformReliableBroadcast
from gostore.algorithms.value_checks import is_comparable

Key = tuple[str, int]
"""The origin of a value, and its number there."""

BATCH_CHARACTERS_MAX: Final = 100_000
"""The printed length of the largest batch of several values. It limits both the bytes and the deliveries."""


@dataclass(frozen=True)
class Unordered:
    """A value that still needs its place in the order."""

    number: int
    value: Any


@dataclass(frozen=True)
class Batch:
    """The values that a node proposes for one slot of the order."""

    slot: int
    values: dict[Key, Any]

    def __str__(self) -> str:
        return f"[{', '.join(map(str, self.values.values()))}]"


@gs.solves("broadcast", order="total", agreement="uniform", cost="Data == n * (n - 1) * requests")
@gs.assumes(channels="lossy", topology="complete", faults="crash-stop", membership="fixed")
@gs.shows("gostore.algorithms.demos.total_order_broadcast")
class TotalOrderBroadcast(Broadcast):
    """Delivers the same values in the same order at all nodes.

    A value is first spread in any order. Each node proposes the values that it has not yet delivered for the next
    slot, and a consensus instance decides on one such batch for each slot. A burst takes several slots.

    Assumptions: those of the broadcast below and of consensus: by default, fewer than half of the nodes crash.

    Guarantee: that of the broadcast below, and total order.

    Cost: one broadcast below for each value, and one consensus instance for each batch.

    Left out: discarding old instances, and a stable leader. The replicated logs have that.

    Source: Chandra and Toueg, "Unreliable failure detectors for reliable distributed systems", JACM 43(2), 1996,
    section 7.

    Args:
        below: The class of the broadcast that spreads the values.
        consensus: The class of one instance. It has the method ``propose``, and delivers the decision.
    """

    def __init__(
        self, me: gs.Me, below: type[Broadcast] = UniformReliableBroadcast, consensus: type[Paxos] = Paxos
    ) -> None:
        super().__init__(me)
        check_layer("below", below, "broadcast")
        self.below = me.use(below, on_deliver=self.on_unordered)
        check_layer("consensus", consensus, "consensus", request="propose", values=None)
        self.consensus = consensus
        self.count = 0
        self.unordered: dict[Key, Any] = {}
        self.delivered: set[Key] = set()
        self.instances: dict[int, Paxos] = {}
        self.decided: dict[int, Batch] = {}
        self.slot = 0
        self.has_proposed = False

    def broadcast(self, value: Any) -> None:
        """Send a value to all nodes."""
        self.count += 1
        self.me.explain("spreads {}, which has no place in the order yet", value)
        self.below.broadcast(Unordered(first_number(self.me) + self.count, value))

    def on_unordered(self, delivery: tuple[str, Unordered]) -> None:
        origin, message = delivery
        if (origin, message.number) not in self.delivered:
            self.unordered[origin, message.number] = message.value
            self.propose()

    def on_unknown_layer(self, name: int) -> None:
        """Take part in a slot that another node has begun."""
        self.instances[name] = self.me.use(self.consensus, name=name, on_deliver=self.on_decision)

    def propose(self) -> None:
        if self.has_proposed or not self.unordered or self.slot in self.decided:
            return
        self.has_proposed = True
        if self.slot not in self.instances:
            self.on_unknown_layer(self.slot)
        self.me.explain("proposes its unordered values for slot {}", self.slot)
        self.instances[self.slot].propose(Batch(self.slot, self.next_values()))

    def next_values(self) -> dict[Key, Any]:
        """Return the oldest unordered values that fit into one batch, and at least one."""
        values: dict[Key, Any] = {}
        characters: float = 0
        for key, value in self.unordered.items():
            characters += gs.printed_length((key, value))
            # The printed length of an array, which is not comparable, says nothing about its size.
            is_full = characters > BATCH_CHARACTERS_MAX or not is_comparable(value)
            if not values or not is_full:
                values[key] = value
            if is_full:
                break
        return dict(sorted(values.items()))

    def on_decision(self, batch: Batch) -> None:
        self.decided[batch.slot] = batch
        self.release()

    def release(self) -> None:
        """Deliver the decided batches up to the first open slot, and propose for that one."""
        delivered_max = len(self.delivered) + RELEASED_MAX
        while self.slot in self.decided:
            if len(self.delivered) >= delivered_max:
                self.me.timer("release", 0)
                return
            self.deliver_batch(self.decided.pop(self.slot))
            self.slot += 1
            self.has_proposed = False
        self.propose()

    def on_timer(self, name: str) -> None:
        self.release()

    def deliver_batch(self, batch: Batch) -> None:
        for key, value in batch.values.items():
            self.unordered.pop(key, None)
            self.delivered.add(key)
            self.me.explain("delivers {}, which consensus has put into slot {}", value, batch.slot)
            self.me.deliver((key[0], value))

    @classmethod
    def example(cls) -> gs.Specification:
        """Two nodes that broadcast concurrently."""
        protocol = gs.role(cls, below=gs.role(UniformReliableBroadcast, links=DirectLinks))
        ask = {"n1": [("broadcast", "a")], "n2": [("broadcast", "b")]}
        return gs.problems.specify(protocol, 2, channels="fifo", ask=ask, timers=1, check="total-order")
