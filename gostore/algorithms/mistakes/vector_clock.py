"""The rules of :class:`VectorClock`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from gostore.algorithms.vector_clock import VectorClock

RULES: Final = (
    "Each node keeps a vector with one counter for each node. All counters start at 0.",
    "A node increments only its own entry, once for every event.",
    "A message carries the vector of its sending.",
    "A receiver takes the maximum of its vector and the message's in each entry, and then counts the receipt.",
    "One event happened before another if its vector is at most the other's in every entry, and the two differ. If "
    "neither precedes the other, the events are concurrent.",
)


class CountsForAll(VectorClock):
    """An event increments every entry.

    The vector claims to know events of other nodes, so concurrent events seem ordered.
    """

    broken_rule = 2

    def tick(self) -> dict[str, int]:
        self.merge({peer: self.vector.get(peer, 0) + 1 for peer in self.me.peers})
        return super().tick()


class TakesReceivedEntries(VectorClock):
    """A receiver replaces its vector with the message's.

    It forgets what it knew before, so a receipt no longer follows the node's own earlier events.
    """

    broken_rule = 4

    def merge(self, received: Mapping[str, int]) -> None:
        self.me.explain("replaces its vector with {}", received)
        self.vector = dict(received)


MISTAKES: Final = (CountsForAll, TakesReceivedEntries)
