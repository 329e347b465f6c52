"""The rules of :class:`PushSum`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.push_sum import PushSum, Share

RULES: Final = (
    "Each node holds a sum and a weight, at first its own value and 1.",
    "In each period, a node keeps half of its sum and half of its weight, and sends the other halves to a random "
    "neighbour.",
    "A receiver adds the share to its own sum and weight.",
    "No share is lost or copied, so the total of all sums and that of all weights never change (mass conservation).",
    "A node's estimate is its sum divided by its weight. It converges to the average.",
)


class KeepsItsWeight(PushSum):
    """A node sends half of its weight, but keeps all of it.

    The total weight grows with every message, so the estimates shrink towards 0 instead of the average.
    """

    broken_rule = 2

    def split(self) -> Share:
        self.total /= 2
        return Share(self.total, self.weight / 2)


MISTAKES: Final = (KeepsItsWeight,)
