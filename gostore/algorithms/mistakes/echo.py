"""The rules of :class:`Echo`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.echo import Echo

RULES: Final = (
    "The root sends an explorer to all its neighbours.",
    "A node takes the sender of its first explorer as its parent, and sends explorers to all its other neighbours.",
    "Each neighbour sends a node exactly one message: an echo if it is a child, and otherwise an explorer.",
    "A node echoes to its parent when it has heard from all its neighbours. The echo carries the size of its subtree.",
    "When the root has heard from all its neighbours, the parents form a spanning tree, and the root knows its size.",
)


class EchoesEarly(Echo):
    """A node echoes after its first message.

    The root takes the wave for complete before it has reached every node, and announces a wrong size.
    """

    broken_rule = 4

    def is_complete(self) -> bool:
        return self.heard > 0


MISTAKES: Final = (EchoesEarly,)
