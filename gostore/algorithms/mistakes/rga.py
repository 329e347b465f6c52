"""The rules of :class:`RGA`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.rga import RGA

RULES: Final = (
    "Each character has a unique identifier: the Lamport timestamp of its insertion.",
    "An insertion names its anchor, the character after which it was typed, and not a position.",
    "Insertions at the same anchor are ordered by descending timestamp: a replica skips the following characters that "
    "have larger timestamps.",
    "A deleted character stays as a tombstone, because a concurrent insertion may use it as its anchor.",
    "A replica applies each update once, and in causal order, so the anchor is always there.",
    "A replica applies its own edits at once, saves them, and sends them to its neighbours. Anti-entropy repairs any "
    "loss.",
)


class InsertsRightAfterAnchor(RGA):
    """Concurrent insertions at one place are not ordered by timestamp.

    Their order depends on which arrives first, so the replicas show different texts.
    """

    broken_rule = 3

    def skip_later_insertions(self, index: int, timestamp: tuple[int, str]) -> int:
        return index


MISTAKES: Final = (InsertsRightAfterAnchor,)
