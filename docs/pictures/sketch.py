"""A small SVG canvas for the diagrams of the guide and of some labs. It follows the reader's dark mode."""

from __future__ import annotations

import math
from typing import Final
from xml.sax.saxutils import escape

from gostore.viz.svg_colors import FONT, dark_style_sheet, ink

Point = tuple[float, float]

SCOPE: Final = "gs-sketch"
HEAD_PX: Final = 9


class Sketch:
    """Collects shapes in drawing order. Coordinates are pixels, and colours are keys of ``svg_colors.COLORS``."""

    def __init__(self, title: str, width: int, height: int) -> None:
        self.title, self.width, self.height = title, width, height
        self._shapes: list[str] = []
        self.text((16, 28), title, "title", "start")

    def text(self, at: Point, text: str, color: str = "ink", anchor: str = "middle") -> None:
        self._add("text", f'x="{at[0]:.0f}" y="{at[1]:.0f}" text-anchor="{anchor}" {ink(color)}', escape(text))

    def line(self, start: Point, end: Point, color: str = "life") -> None:
        self._add("path", f'd="M{_pairs(start, end)}" stroke-width="1.5" {ink(f"s-{color}")}')

    def arrow(self, start: Point, end: Point, color: str = "message", gap: float = 7) -> None:
        """Draw an arrow whose tip stops ``gap`` pixels before ``end``."""
        angle = math.atan2(end[1] - start[1], end[0] - start[0])
        tip = _back(end, angle, gap)
        self.line(start, _back(tip, angle, HEAD_PX / 2), color)
        head = _pairs(tip, _back(tip, angle - 0.4, HEAD_PX), _back(tip, angle + 0.4, HEAD_PX))
        self._add("polygon", f'points="{head}" {ink(color)}')

    def dot(self, at: Point, color: str = "ink", radius: float = 5) -> None:
        self._add("circle", f'cx="{at[0]:.0f}" cy="{at[1]:.0f}" r="{radius}" {ink(color)}')

    def circle(self, at: Point, radius: float, color: str = "life") -> None:
        self._add("circle", f'cx="{at[0]:.0f}" cy="{at[1]:.0f}" r="{radius}" stroke-width="2" {ink(f"s-{color}")}')

    def svg(self) -> str:
        size = f'width="{self.width}" height="{self.height}"'
        lines = [
            f'<svg xmlns="http://www.w3.org/2000/svg" class="{SCOPE}" {size} viewBox="0 0 {self.width} {self.height}" '
            f'role="img" {FONT} font-size="13">',
            f"<title>{escape(self.title)}</title><style>{dark_style_sheet(SCOPE)}</style>",
            f"<rect {size} {ink('paper')}/>",
            *self._shapes,
            "</svg>\n",
        ]
        return "\n".join(lines)

    def _add(self, tag: str, attributes: str, content: str = "") -> None:
        self._shapes.append(f"<{tag} {attributes}>{content}</{tag}>")


def _back(point: Point, angle: float, distance: float) -> Point:
    return point[0] - distance * math.cos(angle), point[1] - distance * math.sin(angle)


def _pairs(*points: Point) -> str:
    return " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
