"""The rules of :class:`HyParView`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.hyparview import HyParView

RULES: Final = (
    "Each node has a small active view of neighbours, and a larger passive view of spare nodes.",
    "A new node joins through a contact, which starts random walks. The node at the end of each walk becomes a "
    "neighbour.",
    "Links are symmetric: a node that takes a neighbour tells it so, and the other accepts or refuses.",
    "A node whose active view is full makes room by moving a random neighbour to its passive view. It sends that node "
    "Disconnect.",
    "A node replaces a silent neighbour by a spare node, which must accept if the asking node is almost cut off.",
    "In each period, a node exchanges some spare nodes with the node at the end of a random walk (shuffle).",
)


class EvictsSilently(HyParView):
    """A node drops a neighbour without telling it.

    The other node keeps the link until its next keep-alive is refused. Meanwhile, the overlay is not symmetric, and
    that node may miss broadcasts.
    """

    broken_rule = 4

    def evict(self, node: str) -> None:
        self.me.explain("drops {} without telling it", node)
        self.remove_active(node)


MISTAKES: Final = (EvictsSilently,)
