"""Wraps a message diagram into rows, as a musical score is wrapped, so that it fits a width at its full size."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

STRETCH_MAX: Final = 1.6
"""A row is widened at most this much to fill the width."""

Point = tuple[float, float]


class DiagramRow(NamedTuple):
    """The part of the unwrapped diagram from ``begin`` to ``end``, which is drawn ``stretch`` times as wide."""

    begin: float
    end: float
    stretch: float = 1.0

    def has(self, x: float) -> bool:
        return self.begin <= x < self.end

    def meets(self, left: float, right: float) -> bool:
        return left < self.end and right > self.begin

    def offset(self, x: float) -> float:
        """Return the distance of a position from the row's left edge. One outside the row is moved to its edge."""
        return (min(max(x, self.begin), self.end) - self.begin) * self.stretch

    def clip(self, start: Point, end: Point) -> tuple[Point, Point]:
        """Return the ends of the part of a line that lies in this row. The line runs from left to right."""

        def point_at(x: float) -> Point:
            share = (x - start[0]) / (end[0] - start[0])
            return x, round(start[1] + share * (end[1] - start[1]), 1)

        return point_at(max(start[0], self.begin)), point_at(min(end[0], self.end))


def cut_rows(edges: Sequence[float], room_px: float, *, fills_last: bool = False) -> list[DiagramRow]:
    """Return rows of at most ``room_px``. They end at the ``edges`` of columns, unless a column is wider than a row.

    With ``fills_last``, the last row repeats as many earlier columns as fit, because it is shown alone.
    """
    cuts = [edges[0]]
    for left, right in pairwise(edges):
        parts = math.ceil((right - left) / room_px)
        cuts += [left + (right - left) * part / parts for part in range(1, parts)]
        cuts.append(right)
    spans = [(cuts[0], cuts[0])]
    for cut in cuts[1:]:
        begin, end = spans[-1]
        if cut - begin <= room_px:
            spans[-1] = begin, cut
        else:
            spans.append((end, cut))
    if fills_last:
        spans[-1] = next(cut for cut in cuts if cuts[-1] - cut <= room_px), cuts[-1]
    elif len(spans) == 1:
        return [DiagramRow(*spans[0])]
    return [DiagramRow(begin, end, min(room_px / (end - begin), STRETCH_MAX)) for begin, end in spans]
