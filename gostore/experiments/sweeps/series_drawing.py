"""Draw one data series of a sweep's plot as means, percentiles, dots, boxes, bars or a cumulative distribution."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from statistics import fmean
from typing import TYPE_CHECKING, Final

from gostore.common.confidence_intervals import mean_interval, percentile_of, percentile_range
from gostore.common.errors import BadRequest
from gostore.experiments.sweeps.samples import drop_missing, require_finite, values_of
from gostore.experiments.sweeps.styles import SeriesStyle

if TYPE_CHECKING:
    from matplotlib.axes import Axes

WHISKER: Final = 1.5
"""Maximum length of a box plot's whiskers, as a multiple of the interquartile range (Tukey 1977)."""

BESIDE: Final = 0.8
"""Fraction of the distance between two x positions that a group of side-by-side boxes or bars occupies."""


@dataclass(slots=True)
class Curve:
    """One data series of a plot. ``runs`` maps each x position to the samples of each run at that position."""

    label: str | None
    pen: SeriesStyle
    runs: dict[float, list[Sequence[float]]]
    percentile: float | None = None
    is_share: bool = False
    open_ends: int = field(default=0)
    """The number of points with too few runs for a confidence interval. It is counted while drawing."""
    slots: dict[float, tuple[float, float]] = field(default_factory=dict)
    """The x centre and the width of this series at the positions that a layout has divided among several."""
    x_errors: dict[float, tuple[float, float]] = field(default_factory=dict)
    """If x is measured, the horizontal error bar at each position, in the order in which the line passes them."""

    @property
    def places(self) -> list[float]:
        return [place for place in self.x_errors or sorted(self.runs) if any(map(drop_missing, self.runs[place]))]

    def values(self, place: float, measure: Callable[[Sequence[float]], float] = fmean) -> list[float]:
        return values_of(self.runs[place], measure)

    def samples(self, place: float) -> list[float]:
        return sorted(sample for run in self.runs[place] for sample in drop_missing(run))

    def beside(self, place: float) -> tuple[float, float]:
        """Return the x centre and the width of this series' box or bar at the x position ``place``."""
        return self.slots.get(place, (place, BESIDE))

    def level(self, place: float, value: float) -> list[tuple[float, float]]:
        """Return the points of a horizontal line at ``value`` across this series' bar, followed by a gap (NaN)."""
        at, width = self.beside(place)
        return [(at - width / 2, value), (at + width / 2, value), (at + width / 2, math.nan)]


def draw_means(ax: Axes, group: Curve, column: str) -> None:
    """Draw a series as a line through its means (or percentiles), with confidence intervals as error bars."""
    points = [(group.beside(position)[0], *_estimate(group, position, column)) for position in group.places]
    if points:
        xs, middles, below, above = zip(*points, strict=True)
        style = {**group.pen.line, **group.pen.dots}
        if group.x_errors:
            style["xerr"] = [*zip(*(group.x_errors[position] for position in group.places), strict=True)]
        ax.errorbar(xs, middles, yerr=[below, above], label=group.label, capsize=group.pen.look.cap, **style)


def draw_bars(ax: Axes, group: Curve, column: str) -> None:
    pen = group.pen
    for position in group.places:
        middle, below, above = _estimate(group, position, column)
        at, width = group.beside(position)
        first = position == group.places[0]
        ax.bar(
            at, middle, 0.92 * width, yerr=[[below], [above]], color=pen.paper if pen.hollow else pen.color,
            edgecolor=pen.color, label=group.label if first else None, capsize=pen.look.cap,
            error_kw={"lw": 0.7 * pen.look.line, "ecolor": pen.theory},
        )  # fmt: skip


def _estimate(group: Curve, position: float, column: str) -> tuple[float, float, float]:
    """Return the mean or percentile at one x position, and the lengths of its lower and upper error bars."""
    if group.percentile is not None:
        middle, low, high = _percentile(group, position, column, group.percentile)
    else:
        values = require_finite(group.values(position), column, "Draw a percentile, kind='distribution' or kind='cdf'")
        middle, low, high = mean_interval(values, group.is_share)
    if not (math.isfinite(low) and math.isfinite(high)):
        group.open_ends += 1
        return middle, 0.0, 0.0
    return middle, middle - low, high - middle


def _percentile(group: Curve, position: float, column: str, percent: float) -> tuple[float, float, float]:
    """Return a percentile at one x position with its confidence interval, as ``(value, low, high)``.

    If runs have several samples, this is the mean of the per-run percentiles. Otherwise it is the percentile over all
    runs.
    """
    if any(len(drop_missing(run)) > 1 for run in group.runs[position]):
        values = group.values(position, lambda samples: percentile_of(samples, percent))
        return mean_interval(require_finite(values, column, "Draw a lower percentile or kind='cdf'"))
    values = group.values(position)
    middle = percentile_of(values, percent)
    require_finite([middle], column, "Draw a lower percentile or kind='cdf'")
    return middle, *percentile_range(values, percent)


def draw_dots(ax: Axes, group: Curve, column: str) -> None:
    """Draw every sample of a series as a dot, and a line through the medians."""
    pen = group.pen
    for position in group.places:
        samples = [sample for sample in group.samples(position) if math.isfinite(sample)]
        style = {**pen.dots, "ls": "", "ms": pen.look.marker * 2 / 3, "alpha": 0.35}
        ax.plot([group.beside(position)[0]] * len(samples), samples, **style)
    medians = [(group.beside(position)[0], percentile_of(group.samples(position), 50)) for position in group.places]
    shown = [(position, median) for position, median in medians if math.isfinite(median)]
    ax.plot([x for x, _ in shown], [y for _, y in shown], label=group.label, **{**pen.line, **pen.dots})


def draw_boxes(ax: Axes, group: Curve, column: str) -> None:
    """Draw a series as box plots: quartiles, whiskers and outliers."""
    pen = group.pen
    boxes = []
    slots = []
    for position in group.places:
        samples = group.samples(position)
        low, median, high = (percentile_of(samples, percent) for percent in (25, 50, 75))
        require_finite([low, median, high], column, "Draw kind='cdf'")
        reach = WHISKER * (high - low)
        inside = [sample for sample in samples if low - reach <= sample <= high + reach]
        outside = [sample for sample in samples if math.isfinite(sample) and not low - reach <= sample <= high + reach]
        boxes.append({"q1": low, "med": median, "q3": high, "whislo": inside[0], "whishi": inside[-1],
                      "fliers": outside})  # fmt: skip
        slots.append(group.beside(position))
    if boxes:
        thin = {"color": pen.color, "lw": 0.7 * pen.look.line}
        ax.bxp(
            boxes, positions=[at for at, _ in slots], widths=[0.85 * width for _, width in slots], patch_artist=True,
            manage_ticks=False, boxprops={"facecolor": pen.color + "40", "edgecolor": pen.color, "lw": thin["lw"]},
            medianprops={"color": pen.color, "lw": 1.4 * pen.look.line}, whiskerprops=thin, capprops=thin,
            flierprops={"marker": pen.marker, "ms": pen.look.marker / 2, "mec": pen.color, "mfc": "none"},
        )  # fmt: skip
        ax.fill([], [], facecolor=pen.color + "40", edgecolor=pen.color, label=group.label)


def draw_cdf(ax: Axes, group: Curve, column: str) -> None:
    """Draw a series as an empirical cumulative distribution function (CDF).

    All runs have equal weight, however many samples they have. The curve ends below 1 if some values are missing.
    """
    (runs,) = group.runs.values()
    steps = sorted((sample, 1 / len(run) / len(runs)) for run in runs for sample in run if math.isfinite(sample))
    if steps:
        xs = [x for x, _ in steps]
        heights = accumulate((height for _, height in steps), initial=0.0)
        ax.plot(
            [xs[0], *xs],
            [round(height, 12) for height in heights],
            ds="steps-post",
            label=group.label,
            **group.pen.line,
        )


DRAW: Final[dict[str, Callable[[Axes, Curve, str], None]]] = {
    "mean": draw_means, "distribution": draw_dots, "cdf": draw_cdf, "box": draw_boxes, "bar": draw_bars,
}  # fmt: skip


def check_percentiles(percentile: float | Sequence[float] | None, kind: str) -> list[float | None]:
    """Validate the ``percentile`` argument, and return the list of percentiles to draw (``[None]`` for the mean).

    Raises :class:`BadRequest`.
    """
    if percentile is None:
        return [None]
    percentiles = list(percentile) if isinstance(percentile, Sequence) else [percentile]
    if not percentiles or not all(isinstance(each, int | float) and 0 < each < 100 for each in percentiles):
        raise BadRequest(f"percentile = {percentile!r}: expected a number between 0 and 100, or several")
    if kind not in ("mean", "bar"):
        raise BadRequest(f"percentile= is for kind='mean' and 'bar'; kind={kind!r} shows the whole distribution")
    return [*percentiles]
