"""The rules of :class:`BenOr`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.ben_or import BenOr

RULES: Final = (
    "In each round, a node reports its estimate to all, and waits for n - f reports.",
    "A node ratifies a bit that a majority of all nodes has reported, or else says that it has none. It waits for n - "
    "f such messages.",
    "A node decides a bit that f + 1 nodes have ratified.",
    "A node that sees even one ratification adopts that bit, because another node may have decided it.",
    "A node that sees no ratification flips a coin for its next estimate.",
    "A node that decides tells all others, which adopt the decision.",
)


class AlwaysFlips(BenOr):
    """A node flips its coin although it has seen a ratified bit.

    It may abandon a bit that another node has decided, and a later round can decide the other bit.
    """

    broken_rule = 4

    def next_estimate(self, ratified: list[int]) -> int:
        self.me.explain("flips a coin in any case")
        return self.me.random.randrange(2)


MISTAKES: Final = (AlwaysFlips,)
