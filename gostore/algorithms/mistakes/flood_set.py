"""The rules of :class:`FloodSet`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.flood_set import FloodSet

RULES: Final = (
    "Each node keeps the set of proposals that it knows, at first only its own.",
    "In each round, a node sends its whole set to all nodes.",
    "A node adds every proposal that it receives to its set.",
    "The nodes run f + 1 rounds. One of these has no crash, and after it all running nodes have the same set.",
    "After the last round, each node decides the smallest proposal in its set.",
)


class OneRoundShort(FloodSet):
    """The nodes run f rounds instead of f + 1.

    With one crash in each round, the smallest proposal reaches only some of the survivors, which decide differently.
    """

    broken_rule = 4

    def rounds(self) -> int:
        # A disagreement needs two survivors, so only n - 2 crashes count.
        return min(self.faulty_max, len(self.me.nodes()) - 2)


MISTAKES: Final = (OneRoundShort,)
