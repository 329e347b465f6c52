"""The rules of :class:`PhaseKing`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.phase_king import PhaseKing

RULES: Final = (
    "The nodes run f + 1 phases, each with another king, so that at least one king is correct.",
    "In the first round of a phase, every node sends its preference to all, and determines the majority's bit.",
    "In the second round, the king sends the majority's bit, as it has seen it, to all.",
    "A node keeps the majority's bit if more than n / 2 + f nodes have sent it. Otherwise, it adopts the king's bit.",
    "After the last phase, each node decides its preference.",
)


class OneKingShort(PhaseKing):
    """There are f kings instead of f + 1.

    All kings may be Byzantine, and the last one leaves the correct nodes with different bits.
    """

    broken_rule = 1

    def kings(self) -> tuple[str, ...]:
        return super().kings()[:-1]


MISTAKES: Final = (OneKingShort,)
