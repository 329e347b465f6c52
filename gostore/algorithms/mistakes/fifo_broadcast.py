"""The rules of :class:`FifoBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.fifo_broadcast import FifoBroadcast

RULES: Final = (
    "The origin numbers its values consecutively.",
    "A reliable broadcast spreads each value with its number, in any order.",
    "For each origin, a node counts the values that it has delivered.",
    "A node delivers a value only if it is the next one of its origin, and otherwise holds it back.",
    "After each delivery, a node delivers the held values that follow, up to the next gap.",
)


class SkipsGaps(FifoBroadcast):
    """The lowest number that has arrived is delivered, without waiting for a gap.

    A value that overtakes an earlier one of the same origin is delivered first, which violates FIFO order.
    """

    broken_rule = 4

    def next_of(self, origin: str) -> tuple[str, int]:
        return min(self.held_back, default=super().next_of(origin))


MISTAKES: Final = (SkipsGaps,)
