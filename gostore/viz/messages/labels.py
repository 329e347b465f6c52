"""Finds room for the texts of a message diagram."""

from __future__ import annotations

from typing import Final

from gostore.viz.messages.geometry import TEXT_SIZE
from gostore.viz.svg_text import text_px

LINE_PX: Final = 14
ABOVE_PX: Final = -9
BELOW_PX: Final = 17
"""The distances from a lane to the baselines of its labels."""
GAP_PX: Final = 5
DETOUR_LINES_MAX: Final = 3
"""A label that is needed moves at most this many lines away from its lane."""


class LabelPlacer:
    """Places labels beside the lanes, so that they do not overlap. ``top`` and ``bottom`` bound their baselines."""

    def __init__(self, left: float, right: float, top: float, bottom: float) -> None:
        self._left = left
        self._right = right
        self._top = top
        self._bottom = bottom
        self._taken: list[tuple[float, float, float]] = []
        """The left end, the right end and the baseline of each label."""

    def place(self, x: float, y: float, width: float, *, is_above: bool, is_needed: bool) -> tuple[float, float] | None:
        """Return the left end and the baseline of a label for the point (``x``, ``y``), or None if there is no room.

        A label that ``is_needed`` also takes a place further away.
        """
        baselines = [y + ABOVE_PX, y + BELOW_PX] if is_above else [y + BELOW_PX, y + ABOVE_PX]
        lefts = [max(self._left, min(x - shift, self._right - width - 2)) for shift in (width / 2, 0, width)]
        places = [(left, baseline) for baseline in baselines for left in lefts]
        found = next((place for place in places if self._is_free(*place, width)), None)
        if found is None and is_needed:
            found = self._nearest_place(lefts[0], y, width)
        if found is not None:
            self._taken.append((found[0], found[0] + width, found[1]))
        return found

    def _nearest_place(self, wanted: float, y: float, width: float) -> tuple[float, float] | None:
        lefts = [wanted]
        for begin, end, _ in self._taken:
            lefts += [end + GAP_PX, begin - GAP_PX - width]
        lefts.sort(key=lambda left: abs(left - wanted))
        for line in range(DETOUR_LINES_MAX + 1):
            baselines = y + ABOVE_PX - LINE_PX * line, y + BELOW_PX + LINE_PX * line
            places = ((left, baseline) for left in lefts for baseline in baselines)
            if found := next((place for place in places if self._is_free(*place, width)), None):
                return found
        return None

    def _is_free(self, left: float, baseline: float, width: float) -> bool:
        if not (self._left <= left <= self._right - width and self._top <= baseline <= self._bottom):
            return False
        near = (label for label in self._taken if abs(label[2] - baseline) < LINE_PX - 1)
        return all(end + 4 < left or left + width + 4 < begin for begin, end, _ in near)


def wrap(text: str, width: float, size: float = TEXT_SIZE) -> list[str]:
    """Break a text into lines that fit into ``width`` pixels. A longer word is broken too."""
    lines: list[str] = []
    for word in text.split():
        if lines and text_px(f"{lines[-1]} {word}", size) <= width:
            lines[-1] += f" {word}"
            continue
        lines.append("")
        for character in word:
            if lines[-1] and text_px(lines[-1] + character, size) > width:
                lines.append("")
            lines[-1] += character
    return lines
