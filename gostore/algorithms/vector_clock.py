"""Vector clocks: timestamps from which the happened-before relation can be read."""

from __future__ import annotations

from collections.abc import Mapping

import gostore as gs
from gostore.algorithms.logical_clock import LogicalClock


@gs.solves("logical clock", is_vector=True, counts_events=True, comparison="precedes", cost="messages == count('send')")
@gs.shows("gostore.algorithms.demos.vector_clock")
class VectorClock(LogicalClock):
    """Stamps each event with the number of each node's events that it knows of, such as ``{"n1": 2, "n3": 1}``.

    A missing entry is 0, so nodes may join. The requests ``tick`` and ``send(to, value)`` return the timestamp of their
    event, and :meth:`precedes` compares two timestamps.

    Assumptions: any channels; crashed nodes stay down.

    Guarantee: one event happened before another if and only if its timestamp precedes the other's. If neither does,
    the events are concurrent. A receiver delivers ``(sender, value, timestamp)``.

    Cost: no messages of its own, and up to n numbers in each message.

    Left out: sending only the entries that have changed, and removing those of departed nodes.

    Sources: Fidge, "Timestamps in message-passing systems that preserve the partial ordering", 1988; Mattern, "Virtual
    time and global states of distributed systems", 1989.
    """

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.vector: dict[str, int] = {}

    def tick(self) -> dict[str, int]:
        """Increment this node's own entry, and return the timestamp of the new event."""
        self.vector[self.me.name] = self.vector.get(self.me.name, 0) + 1
        return dict(sorted(self.vector.items()))

    def merge(self, received: Mapping[str, int]) -> None:
        """Take the maximum of each entry."""
        for node, count in received.items():
            self.vector[node] = max(self.vector.get(node, 0), count)

    @staticmethod
    def precedes(one: Mapping[str, int], other: Mapping[str, int]) -> bool:
        """Return whether the event with the timestamp ``one`` happened before that with the timestamp ``other``."""
        is_at_most = all(count <= other.get(node, 0) for node, count in one.items())
        return is_at_most and any(count > one.get(node, 0) for node, count in other.items())
