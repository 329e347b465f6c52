"""Lamport's logical clock: one counter that respects the happened-before relation."""

from __future__ import annotations

import gostore as gs
from gostore.algorithms.logical_clock import LogicalClock


@gs.solves("logical clock", counts_events=True, cost="messages == count('send')")
@gs.shows("gostore.algorithms.demos.lamport_clock")
class LamportClock(LogicalClock):
    """Stamps a node's events with a number, including the messages that it sends through :meth:`send`.

    The requests ``tick`` and ``send(to, value)`` return the timestamp of their event. The pairs of a timestamp and its
    node's name order all events totally.

    Assumptions: any channels; crashed nodes stay down.

    Guarantee: the clock condition. If one event happened before another, its timestamp is smaller. The converse does
    not hold: concurrent events have any timestamps. A receiver delivers ``(sender, value, timestamp)``.

    Cost: no messages of its own, and one number in each message.

    Left out: the paper's physical clocks.

    Source: Lamport, "Time, clocks, and the ordering of events in a distributed system", CACM 21(7), 1978.
    """

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.time = 0

    def tick(self) -> int:
        """Rule IR1: increment the clock between any two events. Returns the timestamp of the new one."""
        self.time += 1
        return self.time

    def merge(self, received: int) -> None:
        """Rule IR2: the receipt of a message is later than its timestamp."""
        self.time = max(self.time, received)
