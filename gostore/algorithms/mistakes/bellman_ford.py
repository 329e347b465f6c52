"""The rules of :class:`BellmanFord`, and its classic mistakes."""

from __future__ import annotations

import math
from typing import Final

from gostore.algorithms.bellman_ford import BellmanFord

RULES: Final = (
    "The root has the distance 0. Every other node starts with an infinite distance.",
    "A node whose distance has changed sends it to all neighbours except its parent.",
    "A receiver adds the length of the edge, which gives the length of a path through the sender.",
    "A node adopts every path that is shorter than its present one, and takes the sender as its parent (relaxation).",
    "When no message is in flight, every distance is that of a shortest path. No node knows when that is.",
)


class TakesFirstOffer(BellmanFord):
    """The first path that a node learns is taken for the shortest.

    A message on a long edge can arrive before those on a short detour, so the node keeps too long a distance.
    """

    broken_rule = 4

    def is_improvement(self, distance: float) -> bool:
        return self.distance == math.inf


MISTAKES: Final = (TakesFirstOffer,)
