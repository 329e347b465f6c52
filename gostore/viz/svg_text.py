"""Text elements of the static SVG pictures, and their layout in columns."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from itertools import accumulate
from string import ascii_uppercase
from typing import Final
from xml.sax.saxutils import escape

from gostore.viz.palette import INK, PAPER

TROUBLE: Final = "#b34e00"
"""The text colour for unhealthy states: a vermilion that is dark enough to read."""
PARAGRAPH_LINES_MAX: Final = 3

_WIDTHS: Final = {ascii_uppercase: 0.75, "ijl.,:;'|/ ": 0.32, "frt()[]⟨⟩-!": 0.4, "w=+<>#&~": 0.84, "mMW@%": 1.0}
_EMS: Final = {letter: ems for letters, ems in _WIDTHS.items() for letter in letters}


def text_at(
    x: float,
    y: float,
    text: str,
    *,
    size: int = 12,
    weight: int = 400,
    color: str = INK,
    anchor: str = "start",
    halo: bool = False,
) -> str:
    attributes = f'x="{x:.1f}" y="{y:.1f}" font-size="{size}" font-weight="{weight}" text-anchor="{anchor}"'
    # Draw the halo as a separate text element, because not every renderer supports paint-order.
    below = (
        f'<text {attributes} fill="{PAPER}" stroke="{PAPER}" stroke-width="3" aria-hidden="true">{escape(text)}</text>'
    )
    return f'{below if halo else ""}<text {attributes} fill="{color}">{escape(text)}</text>'


def text_px(text: str, size: float = 11, weight: int = 400) -> float:
    """Estimate the width of a text in DejaVu Sans, the widest of the usual fonts."""
    return sum(map(_ems_of, text)) * size * (1.14 if weight > 400 else 1)


@lru_cache(maxsize=1024)
def _ems_of(letter: str) -> float:
    if letter in _EMS:
        return _EMS[letter]
    if letter >= "\u0530":  # the scripts and symbols after Latin, Greek and Cyrillic
        return 1.0
    return 0.77 if letter.isupper() else 0.63 if letter < "\u0400" else 0.69


def wrap_text(text: str, width_px: float, size: int = 11, weight: int = 400) -> list[str]:
    """Break a text into up to three lines. Only a word that is wider than a line is divided."""
    lines: list[str] = []
    while text and len(lines) < PARAGRAPH_LINES_MAX:
        widths = accumulate(text_px(letter, size, weight) for letter in text)
        end = next((max(count, 1) for count, width in enumerate(widths) if width > width_px), len(text))
        start = text[: end + 2].replace(" %", "\xa0%")[: end + 1]  # A percent sign stays with its number.
        if end < len(text) and " " in start[1:]:
            end = start.rindex(" ")
        lines.append(text[:end])
        text = text[end:].lstrip()
    return [*lines[:-1], f"{lines[-1]}…"] if text else lines


class Sheet:
    """A column of SVG elements that grows downwards. ``y`` is its lower edge."""

    def __init__(self, left: float, top: float, width: float) -> None:
        self.left = left
        self.y = top
        self.width = width
        self.parts: list[str] = []

    def write(self, text: str, color: str = INK, size: int = 11, weight: int = 400, anchor: str = "start") -> None:
        """Append a paragraph."""
        x = self.left + (self.width / 2 if anchor == "middle" else 0)
        for line in wrap_text(text, self.width, size, weight):
            self.y += size + 3
            self.parts.append(text_at(x, self.y - 3, line, size=size, weight=weight, color=color, anchor=anchor))

    def place(self, parts: Iterable[str], x: float, top: float, bottom: float) -> None:
        """Append elements that were drawn between ``top`` and ``bottom``, and shift them to the right by ``x``."""
        self.parts.append(f'<g transform="translate({x:.1f} {self.y - top:.1f})">{"".join(parts)}</g>')
        self.y += bottom - top

    def join(self, *columns: Sheet) -> None:
        """Adopt the elements of other sheets, and continue below the longest."""
        for column in columns:
            self.parts += column.parts
            self.y = max(self.y, column.y)
