"""The rules of :class:`Safra`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.safra import Safra

RULES: Final = (
    "Each node keeps a balance: the messages of the computation that it has sent, minus those that it has received.",
    "A node that receives a message becomes active, and turns black.",
    "The initiator sends a white token with the sum 0 round the ring. A node keeps the token while it is active.",
    "A passive node adds its balance to the token, and blackens the token if it is black itself. It passes the token "
    "on, and turns white.",
    "The passive initiator announces termination if it and the token are white, and the balances sum to 0. Otherwise, "
    "it starts another round.",
)


class OnlyCounts(Safra):
    """Messages are counted, but no node turns black.

    A node behind the token is woken and sends a message. The counts cancel, and termination is announced too early.
    """

    broken_rule = 2

    def blacken(self) -> None:
        pass


MISTAKES: Final = (OnlyCounts,)
