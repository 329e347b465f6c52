"""The rules of :class:`DijkstraRing`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.dijkstra_ring import DijkstraRing, one_is_privileged

RULES: Final = (
    "Each node holds one of K values, and periodically sends it to its successor on the ring.",
    "The bottom node is privileged only when its value equals its predecessor's. It then increments its value modulo "
    "K.",
    "Any other node is privileged when its value differs from its predecessor's. It then copies that value.",
    "K exceeds the number of values that the nodes and the channels hold at one time, so the bottom node eventually "
    "has a value that occurs nowhere else.",
    "That value must travel round the whole ring before the bottom node moves again. From then on, exactly one node "
    "is privileged.",
)


class BottomNeverWaits(DijkstraRing):
    """The bottom node increments before its value has come round.

    It keeps creating new privileges, so the ring never stabilizes to a single one.
    """

    broken_rule = 2

    def is_privileged(self, predecessor: int) -> bool:
        return self.is_bottom or super().is_privileged(predecessor)

    @classmethod
    def example(cls) -> gs.Specification:
        """A ring of three nodes with three values, none of which is corrupted."""
        return gs.problems.specify(gs.role(cls, states=3), 3, ask=None, timers=0, eventually_always=one_is_privileged)


class NoBottomNode(DijkstraRing):
    """The first node copies its predecessor's value, like all others.

    Nothing breaks the ring's symmetry. Once all values are equal, no node is ever privileged again.
    """

    broken_rule = 2

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.is_bottom = False


MISTAKES: Final = (BottomNeverWaits, NoBottomNode)
