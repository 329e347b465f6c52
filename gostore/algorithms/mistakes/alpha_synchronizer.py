"""The rules of :class:`AlphaSynchronizer`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.alpha_synchronizer import AlphaSynchronizer

RULES: Final = (
    "At the start of a round, a node sends the messages of the synchronous algorithm, marked with the round.",
    "A receiver acknowledges each such message, and keeps it until that round ends.",
    "A node is safe when all its messages of the round are acknowledged.",
    "A safe node tells all its neighbours so.",
    "A node ends the round when it and all its neighbours are safe, because no message of that round can still reach "
    "it.",
)


class SafeWithoutAcks(AlphaSynchronizer):
    """A node is safe as soon as it has sent its messages.

    Its Safe message can overtake a value, which then arrives after the receiver has ended the round.
    """

    broken_rule = 3

    def is_safe(self) -> bool:
        return True


MISTAKES: Final = (SafeWithoutAcks,)
