"""The rules of :class:`HybridLogicalClock`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.hybrid_logical_clock import HybridLogicalClock, Timestamp

RULES: Final = (
    "A timestamp is a pair: the highest clock reading that the node has heard of, and a counter. Pairs are compared "
    "in that order.",
    "A message carries the timestamp of its sending.",
    "A receiver continues from the larger of its latest timestamp and the message's.",
    "If the node's physical clock is ahead of that timestamp, the event gets the clock's reading and the counter 0.",
    "Otherwise, the event keeps the time of that timestamp, and increments its counter.",
)


class IgnoresSender(HybridLogicalClock):
    """A receiver stamps by its own clock alone.

    If the sender's clock is ahead, the receipt gets an earlier timestamp than the sending.
    """

    broken_rule = 3

    def merge(self, received: Timestamp) -> Timestamp:
        return self.latest


MISTAKES: Final = (IgnoresSender,)
