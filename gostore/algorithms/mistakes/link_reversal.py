"""The rules of :class:`LinkReversal`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.link_reversal import LinkReversal

RULES: Final = (
    "Each node has a height, and the destination has the lowest. Names break ties.",
    "A link points from the higher node to the lower one, so the links never form a cycle.",
    "A node tells its neighbours every new height, and tells a new neighbour its present one.",
    "A node other than the destination that has no lower neighbour rises above all its neighbours, which reverses all "
    "its links.",
    "A node routes to its lowest neighbour. When no node needs to rise, every route ends at the destination.",
)


class RisesTooLittle(LinkReversal):
    """A node rises to its highest neighbour, and not above it.

    If the names break the tie against it, it still has no outgoing link, and the routes form a loop.
    """

    broken_rule = 4

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.announced: int | None = None

    def raised_height(self) -> int:
        return max(self.heights.values())

    def announce(self) -> None:
        if self.announced != self.height:  # Two nodes would otherwise repeat their heights to each other for ever.
            self.announced = self.height
            super().announce()


MISTAKES: Final = (RisesTooLittle,)
