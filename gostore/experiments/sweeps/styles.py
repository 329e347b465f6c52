"""Styles for sweep plots: sizes, and distinguishable colours, markers and strokes for light and dark backgrounds."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from gostore.viz.palette import is_dark

if TYPE_CHECKING:
    from matplotlib.axes import Axes

COLORS: Final = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#56B4E9", "#E69F00", "#000000")
"""The Okabe-Ito palette of line colours, which colour-blind readers can distinguish. Each line also gets a marker."""

MARKERS: Final = "osD^vPX"

STROKES: Final[tuple[Any, ...]] = ("-", "-.", ":", (0, (6, 1, 1, 1, 1, 1)))
"""The line styles for the first seven lines, the next seven, and so on. Dashed is reserved for theoretical curves."""


@dataclass(frozen=True, slots=True)
class PlotDimensions:
    """The dimensions of a plot: ``width`` and ``height`` in inches, and font, line and marker sizes in points."""

    width: float
    height: float
    label: float
    tick: float
    line: float
    marker: float
    cap: float


PAGE: Final = PlotDimensions(7.0, 4.2, label=12, tick=11, line=1.8, marker=6, cap=4)
COLUMN: Final = PlotDimensions(3.33, 2.3, label=8, tick=7, line=1.1, marker=3.5, cap=2)
"""The plot size for one column of a two-column paper. Unscaled, its fonts have the 7 to 8 points that publishers ask
for.
"""


@dataclass(frozen=True, slots=True)
class SeriesStyle:
    """The colour, marker and stroke of one line in a plot. Colour and marker together are unique among 49 lines."""

    color: str
    marker: str
    stroke: Any
    hollow: bool
    paper: str
    look: PlotDimensions

    @property
    def line(self) -> dict[str, Any]:
        return {"color": self.color, "lw": self.look.line, "ls": self.stroke}

    @property
    def dots(self) -> dict[str, Any]:
        face = self.paper if self.hollow else self.color
        return {"color": self.color, "marker": self.marker, "ms": self.look.marker, "mfc": face}

    @property
    def theory(self) -> str:
        """The colour of this line's theoretical curve: half as bright, or half as dark on a dark background."""
        parts = [int(self.color[at : at + 2], 16) for at in (1, 3, 5)]
        return "#" + "".join(f"{(part + 255) // 2 if is_dark(self.paper) else part // 2:02x}" for part in parts)


def choose_series_style(number: int, ax: Axes, look: PlotDimensions) -> SeriesStyle:
    """Return the style for the line with the zero-based index ``number``, adapted to the background of ``ax``."""
    from matplotlib.colors import to_hex

    paper = to_hex(ax.get_facecolor())
    color = COLORS[number % len(COLORS)]
    turn = number // len(COLORS)
    if color == "#000000" and is_dark(paper):
        color = "#ffffff"
    marker = MARKERS[(number + turn) % len(MARKERS)]
    return SeriesStyle(color, marker, STROKES[turn % len(STROKES)], turn % 2 == 1, paper, look)


def choose_foreground_colors(ax: Axes) -> tuple[str, str]:
    """Return the primary and the muted foreground colour for the background of ``ax``."""
    from matplotlib.colors import to_hex

    return ("#f2f2f2", "#b0b0b0") if is_dark(to_hex(ax.get_facecolor())) else ("#222222", "#555555")
