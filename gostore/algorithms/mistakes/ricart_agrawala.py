"""The rules of :class:`RicartAgrawala`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.ricart_agrawala import RicartAgrawala

RULES: Final = (
    "A node that wants to enter sends a claim to all others, with a number above all that it has seen.",
    "Claims are ordered by their numbers, and equal numbers by the names of their nodes.",
    "A node answers a claim with its permission at once, unless it has an earlier claim itself. In that case, it "
    "defers the answer.",
    "A node enters the critical section when it has the permission of all others.",
    "A node that leaves sends all deferred permissions.",
)


class NoTieBreak(RicartAgrawala):
    """Claims with equal numbers are not ordered by name.

    Two nodes with the same number give each other permission, and both enter.
    """

    broken_rule = 2

    def has_priority_over(self, rival: str, number: int) -> bool:
        return self.claim is not None and self.claim < number


MISTAKES: Final = (NoTieBreak,)
