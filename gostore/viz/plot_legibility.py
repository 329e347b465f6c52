"""Keeps matplotlib plots legible whatever the user's settings are, such as a dark style or ``text.usetex``."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from gostore.viz.palette import INK, PAPER, is_dark

if TYPE_CHECKING:
    from matplotlib.artist import Artist
    from matplotlib.axes import Axes

LITERAL: Final[dict[str, Any]] = {"usetex": False, "parse_math": False}
"""The options of a text that is shown as it is, such as a file's name."""

_TEX: Final = re.compile(r"[$\\]")
_CHANGED_BY_LATEX: Final = re.compile(r"[%&#^~<>|{}]|[^\x00-\x7f]")


def keep_from_latex(*artists: Artist) -> None:
    """Let matplotlib draw those texts of a chart that LaTeX would garble or reject, unless they are written in TeX."""
    from matplotlib.text import Text

    for artist in artists:
        for text in artist.findobj(Text):
            if _CHANGED_BY_LATEX.search(text.get_text()) and not _TEX.search(text.get_text()):
                text.set_usetex(False)


def prepare_picture(ax: Axes, title: str, **options: Any) -> None:
    """Prepare axes for a picture in GoStore's palette. On a dark background, the picture and its title get paper."""
    from matplotlib.patches import Rectangle

    ax.set_axis_off()
    # Without y, matplotlib would lay out the hidden ticks, possibly with LaTeX, to place the title.
    heading = ax.set_title(title, fontsize=10, color=INK, loc="left", y=1, **LITERAL, **options)
    if _has_dark_background(ax):
        heading.set_bbox({"facecolor": PAPER, "edgecolor": "none"})
        ax.add_artist(Rectangle((0, 0), 1, 1, transform=ax.transAxes, color=PAPER, zorder=0))


def _has_dark_background(ax: Axes) -> bool:
    """Return whether the figure is dark on the screen or in a file. A transparent one is if its texts are light."""
    from matplotlib import rcParams
    from matplotlib.colors import to_hex, to_rgba

    backgrounds = [ax.figure.get_facecolor(), rcParams["savefig.facecolor"]]
    opaque = [color for color in backgrounds if color != "auto" and to_rgba(color)[3] > 0]
    return any(is_dark(to_hex(color)) for color in opaque) or not is_dark(to_hex(rcParams["text.color"]))
