"""Compares the ring with the one before the episode: which keys have gained or lost a copy, and on which nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from gostore.viz.graphs.dial import Token, next_token, tokens_of
from gostore.viz.graphs.scene import Scene
from gostore.viz.graphs.wording import in_order
from gostore.viz.status.node_news import outages
from gostore.viz.status.state import DisplayState


class Stretch(NamedTuple):
    """A part of the ring whose keys had the owners ``old``, and have the owners ``new``."""

    start: float
    end: float
    old: Sequence[str]
    new: Sequence[str]


class RingChange:
    """Its ``kind`` is "loss" or "join" if only the copies of the ``subjects`` are concerned, "mixed", or "" at rest."""

    def __init__(self, scene: Scene, tokens: Sequence[Token]) -> None:
        old = tokens_of(scene.before)
        self.shares = _shares_of(tokens, scene.cluster)
        members = _shares_of(old, scene.earlier).keys()
        self.joined = in_order(self.shares.keys() - members)
        self.left = in_order(members - self.shares.keys())
        self.failing = in_order(self.shares.keys() & outages(scene.cluster).keys())
        """The faulty nodes that are still on the ring."""
        stretches = _overlay(old, tokens) if old != tokens or self.failing else []
        moved = [one for one in stretches if set(one.old) != set(one.new)]
        self.gains: dict[str, float] = defaultdict(float)
        """The share of the keys of which each node has gained a copy, less that of which it has lost one."""
        for one in moved:
            for name in set(one.old) ^ set(one.new):
                self.gains[name] += (one.end - one.start) * (1 if name in one.new else -1)
        takers = {name for one in moved for name in one.new if name not in one.old}
        givers = {name for one in moved for name in one.old if name not in one.new}
        self.has_other_moves = bool(takers - set(self.joined)) and bool(givers - set(self.left))
        self.kind = "mixed" if moved else ""
        self.subjects = self.joined + self.left if self.kind else []
        self.marked = moved
        if self.failing or (moved and self.left and not self.joined and not self.has_other_moves):
            self.kind = "loss"
            self.subjects = in_order(self.left + self.failing)
            self.marked = [one for one in stretches if self.count_lost(one)]
        elif moved and self.joined and not self.left and not self.has_other_moves:
            self.kind = "join"

    def count_lost(self, stretch: Stretch) -> int:
        """Return how many copies of a stretch's keys were on the nodes that have left or are failing."""
        lost = sum(name in self.subjects for name in stretch.old)
        return lost or sum(name in self.failing for name in stretch.new)


def share_of(stretches: Iterable[Stretch]) -> float:
    return sum(one.end - one.start for one in stretches)


def _shares_of(tokens: Sequence[Token], cluster: DisplayState) -> dict[str, float]:
    """Return each node's share of the ring, beginning with the largest. A user's class may give a node nothing."""
    members = (name for name in cluster.states if cluster.node(name)["state"] == "online")
    shares: dict[str, float] = defaultdict(float, dict.fromkeys(members, 0.0))
    for token in tokens:
        shares[token.node] += token.share
    return dict(sorted(shares.items(), key=lambda item: -item[1]))


def _overlay(old: Sequence[Token], new: Sequence[Token]) -> list[Stretch]:
    """Divide the ring at the tokens of both rings. The first stretch begins before the top."""
    ends = sorted({token.turn for token in (*old, *new)})
    starts = [ends[-1] - 1, *ends[:-1]]
    return [
        Stretch(start, end, old[next_token(old, end)].owners, new[next_token(new, end)].owners)
        for start, end in zip(starts, ends, strict=True)
    ]
