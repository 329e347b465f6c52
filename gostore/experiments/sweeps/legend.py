"""Places the legend of a plot so that it fits the figure and leaves the data most of the space."""

from __future__ import annotations

import textwrap
from typing import TYPE_CHECKING, Any, Final

from gostore.experiments.sweeps.styles import PAGE, PlotDimensions
from gostore.viz.plot_legibility import keep_from_latex

if TYPE_CHECKING:
    from matplotlib.axes import Axes

BESIDE_SHARE_MAX: Final = 0.5
"""The greatest width of a legend beside the plot, relative to the plot's width without it."""

BELOW_SHARE_MAX: Final = 0.3
"""The greatest height of a legend below the user's axes, relative to theirs. A higher one goes inside them."""

ROWS_FREE: Final = 2
"""The rows of a legend above the plot that its usual height allows for. The figure grows for further rows."""

_WRAPS: Final = (None, 60, 45, 30, 20)
"""The lengths, in characters, at which the labels are wrapped in turn until the legend fits."""


def add_legend(ax: Axes, look: PlotDimensions) -> None:
    """Add the legend to the right of a page-wide plot if it fits there, and otherwise above or below the plot."""
    handles, labels = ax.get_legend_handles_labels()
    figure: Any = ax.figure
    is_own = hasattr(ax, "caption")  # only the figures that gs.plot has created may grow
    if is_own:
        figure.set_figheight(look.height)
    # An earlier legend may have made the axes smaller, so measure the place that they were given.
    place = spec.get_position(figure) if (spec := ax.get_subplotspec()) is not None else ax.get_position()
    width = place.width * figure.bbox.width
    height = place.height * figure.bbox.height

    def draw(wrap: int | None, **options: Any) -> Any:
        texts = [textwrap.fill(label, wrap) if wrap and "$" not in label else label for label in labels]
        legend = ax.legend(handles, texts, fontsize=look.tick, frameon=False, **options)
        keep_from_latex(legend)
        return legend.get_window_extent()

    if look == PAGE:
        box = draw(None, loc="upper left", bbox_to_anchor=(1.0, 1.0))
        if box.width <= BESIDE_SHARE_MAX * width and box.height <= height:
            return
    # A page-wide plot has its caption above it, so its legend goes below the label of the x axis.
    anchor: dict[str, Any] = (
        {"loc": "upper left", "borderaxespad": 4.0} if look == PAGE else {"loc": "lower left", "borderaxespad": 0.2}
    )
    if look != PAGE and (note := ax.get_title("left")):  # the legend goes above a note such as "interrupted"
        from matplotlib.transforms import ScaledTranslation

        note_inches = (note.count("\n") + 1.5) * 1.2 * look.tick / 72
        anchor["bbox_transform"] = ax.transAxes + ScaledTranslation(0, note_inches, figure.dpi_scale_trans)
    for wrap, columns in ((None, 2), *((wrap, 1) for wrap in _WRAPS)):
        style = {"ncols": columns, "columnspacing": 1.0, "handlelength": 1.6}
        box = draw(wrap, bbox_to_anchor=(0.0, 0.0 if look == PAGE else 1.0), **anchor, **style)
        if box.x1 - ax.bbox.x0 <= width:
            break
    if not is_own and look == PAGE and box.height > BELOW_SHARE_MAX * height:
        draw(wrap, loc="best")
    if is_own:
        free_inches = 0.0 if look == PAGE else (ROWS_FREE + 0.5) * 1.5 * look.tick / 72
        figure.set_figheight(look.height + max(0.0, box.height / figure.dpi - free_inches))
