"""The rules of :class:`ColeVishkin`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.cole_vishkin import ColeVishkin

RULES: Final = (
    "Each node starts with a unique number as its colour.",
    "In each round, a node sends its colour to its successor on the ring.",
    "A node finds the lowest bit in which its colour differs from its predecessor's.",
    "The index of that bit, together with the node's own value of it, is the next colour. Two neighbours choose "
    "different bits, or differ in the same one.",
    "The nodes repeat this step until at most six colours remain.",
    "The colours 5, 4 and 3 are removed in turn: a node with that colour takes the lowest one that neither neighbour "
    "has.",
)


class OmitsTheBit(ColeVishkin):
    """The new colour is the index of the bit, without its value.

    Two neighbours that choose the same index get the same colour.
    """

    broken_rule = 4

    def shorten(self, predecessor: int) -> int:
        return super().shorten(predecessor) // 2


MISTAKES: Final = (OmitsTheBit,)
