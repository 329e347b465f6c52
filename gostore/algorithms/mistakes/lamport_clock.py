"""The rules of :class:`LamportClock`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.lamport_clock import LamportClock

RULES: Final = (
    "Each node keeps a counter, which starts at 0.",
    "A node increments its counter for every event, and the new value is the event's timestamp (rule IR1).",
    "A message carries the timestamp of its sending.",
    "A receiver raises its counter to the message's timestamp, if that is larger, before it counts the receipt (rule "
    "IR2).",
    "Comparing timestamps, and names in a tie, orders all events totally. A smaller timestamp does not imply a cause.",
)


class OnlyCounts(LamportClock):
    """A receiver counts on from its own time.

    A receipt can get a timestamp that is no larger than that of the sending, which violates the clock condition.
    """

    broken_rule = 4

    def merge(self, received: int) -> None:
        self.me.explain("ignores the timestamp {}", received)


MISTAKES: Final = (OnlyCounts,)
