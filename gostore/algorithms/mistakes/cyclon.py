"""The rules of :class:`Cyclon`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.cyclon import Cyclon

RULES: Final = (
    "Each node keeps a small view of other nodes, with an age for each entry.",
    "In each period, a node increments all ages, and removes its oldest entry. The node of that entry is its partner.",
    "The node sends the partner some random entries, and a new entry for itself with the age 0.",
    "The partner replies with some random entries of its own view.",
    "Both discard the received entries that name themselves, or a node that they already know.",
    "Both put the other entries into free places first, and then in place of those that they have sent away.",
)


class KnowsItself(Cyclon):
    """A node keeps an entry that names itself.

    That entry takes the place of a real neighbour, and the node later shuffles with itself.
    """

    broken_rule = 5

    def accepts(self, node: str) -> bool:
        return node not in self.view


MISTAKES: Final = (KnowsItself,)
