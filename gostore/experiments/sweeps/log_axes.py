"""Logarithmic axes whose ticks are plain numbers, and as many as fit: at 1, 2 and 5, or at powers of ten."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Final

from matplotlib.axis import Axis
from matplotlib.ticker import FuncFormatter, Locator, LogLocator, MaxNLocator, NullFormatter

from gostore.viz.savable_axes import SavableAxes

PLAIN_EXPONENTS: Final = range(-4, 7)
"""The powers of ten that are written out. If an axis goes beyond them, all its labels have exponents."""

TICKS_MIN: Final = 3


class SweepAxes(SavableAxes):
    """The axes of ``gs.plot``, which stay legible if the user makes them logarithmic afterwards."""

    name = "gostore_sweep"

    def set_xscale(self, value: Any, **options: Any) -> None:
        super().set_xscale(value, **options)
        style_log_axis(self.xaxis)

    def set_yscale(self, value: Any, **options: Any) -> None:
        super().set_yscale(value, **options)
        style_log_axis(self.yaxis)


def style_log_axis(axis: Axis) -> None:
    """Replace the ticks of an axis that has matplotlib's default ones for the logarithm to base 10."""
    if type(axis.get_major_locator()) is LogLocator and getattr(axis.get_transform(), "base", None) == 10:
        axis.set_major_locator(_LogTicks())
        axis.set_major_formatter(FuncFormatter(lambda value, _: _label(value, list(axis.get_majorticklocs()))))
        axis.set_minor_formatter(NullFormatter())


class _LogTicks(LogLocator):
    """Chooses the densest ticks whose labels do not touch."""

    def tick_values(self, vmin: float, vmax: float) -> Sequence[float]:
        low, high = sorted(self.nonsingular(vmin, vmax))
        exponents = range(math.floor(math.log10(low)), min(math.ceil(math.log10(high)), 307) + 1)
        dense = [float(f"{digit}e{exponent}") for exponent in exponents for digit in (1, 2, 5)]
        dense = [tick for tick in dense if low <= tick <= high]
        choices = [dense]
        if len(dense) < TICKS_MIN:  # within a part of a decade, the scale is almost linear
            choices = [list(_linear(bins).tick_values(low, high)) for bins in (6, 4, 2)]
        for stride in range(1, len(exponents) + 1):
            choices.append([float(f"1e{exponent}") for exponent in exponents if exponent % stride == 0])
        visible = ([tick for tick in ticks if low <= tick <= high] for ticks in choices)
        return next((ticks for ticks in visible if self._fit(ticks, low, high)), [])

    def _fit(self, ticks: list[float], low: float, high: float) -> bool:
        axis: Any = self.axis
        box = axis.axes.bbox
        font_px = axis.majorTicks[0].label1.get_fontsize() * axis.figure.dpi / 72
        if axis.axis_name == "x":
            characters = max((min(len(_label(tick, ticks)), 9) for tick in ticks), default=0)
            needed = font_px * (0.62 * characters + 0.8) / box.width
        else:
            needed = 1.5 * font_px / box.height
        gaps = (math.log(after / before) for before, after in pairwise(ticks))
        return all(gap >= needed * (math.log(high) - math.log(low)) for gap in gaps)


def _linear(bins: int) -> Locator:
    return MaxNLocator(bins, steps=[1, 2, 5, 10])


def _label(value: float, ticks: Sequence[float]) -> str:
    if value <= 0:
        return f"{value:g}"
    if all(math.floor(math.log10(tick)) in PLAIN_EXPONENTS for tick in ticks if tick > 0):
        return f"{value:,.10g}"
    digits, exponent = f"{value:.6e}".split("e")
    factor = "" if float(digits) == 1 else f"{float(digits):g}\\times"
    return f"$\\mathdefault{{{factor}10^{{{int(exponent)}}}}}$"
