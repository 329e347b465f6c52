"""The rules of :class:`Luby`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.luby import Luby, Marked

RULES: Final = (
    "In each phase, an undecided node with d undecided neighbours marks itself with probability 1 / 2d. Without such "
    "neighbours, it always does.",
    "A marked node sends its degree d to its undecided neighbours.",
    "Of two marked neighbours, the one with the lower degree gives way. Their names break a tie.",
    "A marked node that need not give way joins the set, and tells its neighbours.",
    "A neighbour of a member drops out, and tells its own neighbours, which no longer count it.",
)


class NoTieBreak(Luby):
    """Marked neighbours of equal degree both join.

    The set contains two neighbours, so it is not independent.
    """

    broken_rule = 3

    def beats(self, rival: str, marked: Marked) -> bool:
        return len(self.undecided) >= marked.degree


MISTAKES: Final = (NoTieBreak,)
