"""Plot a sweep's table with confidence intervals, a theoretical curve and published points (``gs.plot``).

:mod:`gostore.experiments.sweeps.samples` selects the runs, and :mod:`gostore.experiments.sweeps.layers` lays out and
draws the series. The caption states which runs were omitted.
"""

from __future__ import annotations

import math
import textwrap
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.common.confidence_intervals import percentile_name
from gostore.common.errors import BadRequest
from gostore.common.plural import plural
from gostore.common.usage_hints import suggests_keywords
from gostore.common.user_arguments import accepted_arguments
from gostore.experiments.sweeps.columns import canonical, is_finite_number, is_missing, is_number, label_of, setting_of
from gostore.experiments.sweeps.layers import (
    Layer,
    Series,
    add_layer,
    categories_of,
    find_value,
    layers_on,
    layers_sharing_x,
    names_of,
)
from gostore.experiments.sweeps.legend import add_legend
from gostore.experiments.sweeps.measured_x import average_x, infer_along
from gostore.experiments.sweeps.samples import (
    SAMPLES,
    check_columns,
    describe_total_failure,
    drop_missing,
    find_varying_settings,
    hashable,
    holds_shares,
    runs_of,
)
from gostore.experiments.sweeps.series_drawing import check_percentiles
from gostore.experiments.sweeps.styles import COLUMN, PAGE, PlotDimensions, choose_foreground_colors
from gostore.experiments.sweeps.tables import flatten_table, group_rows, is_categorical, keys_of
from gostore.viz.plot_legibility import keep_from_latex

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


KINDS: Final = {
    "mean": "mean with 95 % confidence interval",
    "bar": "mean with 95 % confidence interval",
    "distribution": "every {sample}, and the median",
    "box": "median and quartiles; whiskers reach {sample}s within 1.5 times the box's height",
    "cdf": "share of the {sample}s that reached at most this value",
}

LINES_MAX: Final = 12
"""Maximum number of lines in a plot that is split by swept settings that the caller did not name in ``by``."""

POINTS_MAX: Final = 1_000
"""Maximum number of points at which a theoretical curve is evaluated in a cumulative distribution plot."""


@suggests_keywords
def plot(
    table: pd.DataFrame,
    x: str,
    y: str | None = None,
    by: str | Sequence[str] | None = None,
    *,
    theory: Callable[..., float] | None = None,
    published: Mapping[Any, float | str] | None = None,
    kind: str = "mean",
    percentile: float | Sequence[float] | None = None,
    width: str = "page",
    ax: Axes | None = None,
    label: str | None = None,
    along: str | None = None,
    log: str = "",
) -> Axes:
    """Plot column ``y`` against column ``x`` of a sweep's table, with one line for each value of ``by``.

    Any other swept setting also gets one line per value, so runs with different settings are never mixed. To mix them
    on purpose, drop that column from the table. The table may be melted, joined, concatenated or exploded: rows with
    the same seed count as samples of one run only if they also have the same ``x`` and ``by``.

    Runs that failed or have no value are omitted, and the caption counts them. If a run has many samples (the function
    returned a list), their mean or percentile counts as one value.

    Example::

        import pandas as pd

        table = pd.DataFrame({"nodes": [3, 3, 5, 5], "seed": [1, 2, 1, 2], "messages": [11, 13, 19, 22]})
        gs.plot(table, x="nodes", y="messages", theory=lambda nodes: 4 * nodes)

    Args:
        table: The table from ``gs.sweep``.
        x: The column on the horizontal axis. It may be measured too, as in latency against throughput; see ``along``.
        y: The column on the vertical axis. Omit it for ``kind="cdf"``.
        by: A column, or a list of columns, whose values get a line each.
        theory: A function of columns, such as ``lambda nodes: 4 * nodes``. It is called once per point, and drawn as a
            dashed line.
        published: A mapping from values of ``x`` (or, with ``by``, also ``(x, by)`` pairs) to published values, which
            are drawn as crosses.
        kind: ``"mean"`` draws the mean over all runs with its 95 % confidence interval, which is the Wilson interval
            for proportions (unitless values from 0 to 1), and Student's t interval otherwise. Both reach further on the
            side to which the runs are skewed. ``"bar"`` draws the same as bars. ``"distribution"`` draws each sample as
            a dot, and the median. ``"box"`` draws the quartiles, and ``"cdf"`` the cumulative distribution of ``x``.
        percentile: A percentile such as 99 to draw instead of the mean, or a list of them.
        width: ``"page"``, or ``"column"`` for a plot that is 3.33 inches wide with small fonts, for a two-column paper.
        ax: Existing axes to draw into. A further plot on the same axes shares the x axis, sizes, legend and caption of
            the earlier ones, and takes the next colours.
        label: The name of this plot in the legend.
        along: For a measured ``x``, the setting whose values give one point each, with intervals in both directions.
            The default is the swept setting with the most values, if ``x`` is a fraction that differs between seeds.
        log: The logarithmic axes, ``"x"``, ``"y"`` or ``"xy"``. The caption counts points at or below 0.

    Returns:
        The matplotlib axes. Axes that are created here also have ``save("figure.pdf")`` and a suggested ``caption``.

    Raises:
        BadRequest: An argument is invalid, or no row has a value. For an unknown column, the message lists the existing
            ones.
    """
    value = _check(kind, width, x, y)
    if log not in ("", "x", "y", "xy"):
        raise BadRequest(f"log = {log!r:.60}: expected 'x', 'y' or 'xy'")
    percentiles = check_percentiles(percentile, kind)
    named = _columns_in(by)
    columns = [x, value, *named, *([] if along is None else [along])]
    table = flatten_table(table, columns)
    check_columns(table, columns)
    if along is not None and (kind != "mean" or along in (x, value, *named)):
        raise BadRequest(f"along={along!r} requires kind='mean', and must be a setting not used as x=, y= or by=")
    along = along or (infer_along(table, x, value, named) if kind == "mean" else None)
    point = named if kind == "cdf" else [along or x, *named]
    rows, omitted = runs_of(table, value, point)
    if omitted.without == len(rows):
        reasons = [f"no row has a value of {value}", *omitted.words(), *describe_total_failure(table)]
        raise BadRequest(f"nothing to draw: {'; '.join(reasons)}")
    unnamed = find_varying_settings(rows, point, value)
    grouping = list(dict.fromkeys([*named, *unnamed]))
    rows, x_errors = (rows, {}) if along is None else average_x(table, rows, x, along, grouping)
    earlier = [] if ax is None else layers_on(ax)
    look = COLUMN if width == "column" else PAGE
    if earlier:
        look = earlier[0].look
    is_share = kind in ("mean", "bar") and percentile is None and holds_shares(value, rows)
    layer = _new_layer(rows, kind, x, y, label, look, is_share)
    layer.x_errors = x_errors
    _add_series(layer, _groups(rows, grouping, unnamed), grouping, percentiles, theory)
    if published is not None:
        _add_published(layer, published, categories_of([*([] if ax is None else layers_sharing_x(ax)), layer]))
    layer.phrases = [_method(kind, percentiles, rows) + (" (Wilson)" if is_share else ""), _counts(layer.series, kind)]
    layer.phrases += [f"a point for each value of {along}"] if along else []
    layer.phrases += [*omitted.words(), *(f"a line for each {name}" for name in unnamed)]
    layer.interruptions = omitted.interruptions
    if "x" in log and categories_of([*([] if ax is None else layers_sharing_x(ax)), layer]) is not None:
        raise BadRequest(f"log = {log!r}: this plot shows {x} as categories, which have no scale; use log='y'")
    ax = ax if ax is not None else _new_axes(look)
    _ensure_layout(ax)
    layers = add_layer(ax, layer)
    ax.set(**{f"{axis}scale": "log" for axis in log})
    if hidden := _count_not_positive(layer, log):
        layer.phrases.append(f"{plural(hidden, 'point')} at or below 0 not shown")
    if layer.open_ends:
        layer.phrases.append(f"too few runs for {layer.open_ends} of the confidence intervals")
    _finish(ax, layers, look)
    _caption(ax, layers, look)
    if earlier or len(layer.series) > 1 or named or label or theory is not None or published is not None:
        add_legend(ax, look)
    return ax


def _check(kind: str, width: str, x: str, y: str | None) -> str:
    """Validate the plot's arguments, and return the name of the measured column. Raises :class:`BadRequest`."""
    if kind not in KINDS:
        raise BadRequest(f"kind = {kind!r}: expected 'mean', 'bar', 'box', 'distribution' or 'cdf'")
    if width not in ("page", "column"):
        raise BadRequest(f"width = {width!r}: expected 'page' or 'column'")
    if (y is None) != (kind == "cdf"):
        raise BadRequest(
            "kind='cdf' shows the distribution of x alone: leave y out" if kind == "cdf" else "y is missing"
        )
    return x if y is None else y


def _groups(rows: pd.DataFrame, names: list[str], unnamed: list[str]) -> list[tuple[tuple[Any, ...], pd.DataFrame]]:
    """Group the runs by the settings ``names``, and return ``(setting values, runs)`` for each line of the plot.

    ``unnamed`` lists the settings that vary although the user did not ask for a line per value. Raises
    :class:`BadRequest` if there are such settings and more than ``LINES_MAX`` lines.
    """
    if categorical := [name for name in names if is_categorical(rows[name])]:
        rows = rows.sort_values(categorical, kind="stable")
    groups = group_rows(rows, names)
    if unnamed and len(groups) > LINES_MAX:
        example = f"table[table[{unnamed[0]!r}] == {hashable(rows[unnamed[0]].iloc[0])!r}]"
        raise BadRequest(
            f"the sweep also varies {' and '.join(unnamed)}, which makes {len(groups)} lines: choose one value, such "
            f"as {example}, or name all with by={names}. To mix the runs on purpose, drop the column"
        )
    return groups


def _new_axes(look: PlotDimensions) -> Axes:
    import matplotlib.pyplot as plt

    from gostore.experiments.sweeps.log_axes import SweepAxes
    from gostore.viz.savable_axes import ReproducibleFigure

    figure = plt.figure(figsize=(look.width, look.height), layout="constrained", FigureClass=ReproducibleFigure)
    return figure.add_subplot(axes_class=SweepAxes)


def _ensure_layout(ax: Axes) -> None:
    """Let a figure of plain subplots make room for captions and legends, unless the user has arranged it."""
    from matplotlib.gridspec import GridSpec

    from gostore.viz.default_layout import DefaultLayout

    figure: Any = ax.figure.figure  # The figure of a subfigure is its parent.
    is_plain = all(isinstance(axes.get_gridspec(), GridSpec) for axes in figure.axes)
    layout = DefaultLayout()
    if figure.get_layout_engine() is None and is_plain and layout.applies_to(figure):
        figure.set_layout_engine(layout)


def _columns_in(by: Any) -> list[str]:
    """Return the argument ``by``, which is None, one column or several, as a list."""
    if by is None:
        return []
    return list(by) if isinstance(by, Iterable) and not isinstance(by, str) else [by]


def _new_layer(
    rows: pd.DataFrame, kind: str, x: str, y: str | None, label: str | None, look: PlotDimensions, is_share: bool
) -> Layer:
    """Return a layer that describes the axes of a plot of ``rows``, and has no series yet."""
    ordered = y is not None and is_categorical(rows[x])
    column = rows[x].sort_values() if ordered else rows[x]
    values = [] if y is None else list(dict.fromkeys(keys_of(column)))
    many = any(len(each) > 1 for each in rows[SAMPLES])
    share_label = "share of samples" if many else "share of runs"
    return Layer(
        kind, x, y, label, look, [], values, numeric=y is None or is_number(rows[x]), ordered=ordered,
        is_share=is_share,
        y_label=share_label if y is None else label_of(y),
        integers=(rows[x].infer_objects().dtype.kind in "iu", y is not None and rows[y].dtype.kind in "iu"),
    )  # fmt: skip


def _add_series(
    layer: Layer, groups: list[tuple[tuple[Any, ...], pd.DataFrame]], grouping: list[str],
    percentiles: list[float | None], theory: Callable[..., float] | None,
) -> None:  # fmt: skip
    """Add a series for each group and percentile. The last series of a group carries its theoretical curve."""
    for key, group in groups:
        runs: dict[Any, list[Sequence[float]]] = {}
        values = [0.0] * len(group) if layer.kind == "cdf" else keys_of(group[layer.x])
        for value, samples in zip(values, group[SAMPLES], strict=True):
            runs.setdefault(value, []).append(samples)
        for percent in percentiles:
            labels = [setting_of(name, each) for name, each in zip(grouping, key, strict=True)]
            labels += [percentile_name(percent)] if percent and len(percentiles) > 1 else []
            layer.series.append(Series(key, ", ".join(labels), runs, percent))
        if theory is not None:
            names = accepted_arguments(theory, [str(name) for name in group.columns if name != SAMPLES], "theory")
            layer.theory_per_series = bool({*grouping} & {*names})
            layer.series[-1].theory = _predictions(layer, group, theory, names)


def _predictions(
    layer: Layer, rows: pd.DataFrame, theory: Callable[..., float], names: Sequence[str]
) -> dict[Any, float]:
    """Call ``theory`` once for each value of x, with the columns ``names`` of the first row that has this value."""

    def arguments(number: int) -> dict[str, Any]:
        return {name: rows[name].iloc[number] for name in names}

    points: dict[Any, float] = {}
    if layer.kind == "cdf":
        samples = sorted({sample for each in rows[SAMPLES] for sample in drop_missing(each)})
        first = arguments(0)
        for value in samples[:: len(samples) // POINTS_MAX + 1]:
            points[value] = theory(**(first | {layer.x: value} if layer.x in names else first))
    else:
        for number, value in enumerate(keys_of(rows[layer.x])):
            if value not in points:
                points[value] = theory(**arguments(number))
    return {value: math.nan if is_missing(predicted) else predicted for value, predicted in points.items()}


def _add_published(layer: Layer, published: Mapping[Any, float | str], categories: list[Any] | None) -> None:
    """Find the value of x and the series of each published value. Raises :class:`BadRequest`."""
    groups = {series.group: series for series in layer.series}
    for key, number in published.items():
        wanted, *group = map(canonical, key if isinstance(key, tuple) else (key,))
        if categories is not None:
            found = find_value(wanted, categories)
        else:
            found = [each for each in (_to_float(wanted),) if is_finite_number(each)]
        if not found:
            raise BadRequest(f"published: {wanted!r} is not a value on the x axis")
        if (value := _to_float(number)) is None:
            raise BadRequest(f"published: {key!r}: {number!r:.60} is not a number")
        layer.published.append((found[0], groups.get(tuple(group)) if group else None, value))


def _to_float(value: Any) -> float | None:
    try:
        return math.nan if is_missing(value) else float(value)
    except TypeError, ValueError:
        return None


def _count_not_positive(layer: Layer, log: str) -> int:
    """Return the number of a layer's points that have no place on its logarithmic axes."""
    if not log:
        return 0
    count = 0
    for series in layer.series:
        for x, runs in series.runs.items():
            samples = [sample for run in runs for sample in drop_missing(run)]
            if layer.kind == "cdf":
                count += sum(sample <= 0 for sample in samples) if "x" in log else 0
            elif "x" in log and x <= 0:
                count += 1
            elif "y" in log and layer.kind == "distribution":
                count += sum(sample <= 0 for sample in samples)
            elif "y" in log and samples:
                count += sum(samples) <= 0
    return count


def _finish(ax: Axes, layers: list[Layer], look: PlotDimensions) -> None:
    """Set the axis labels, ticks and grid after the last of ``layers`` was added."""
    from matplotlib.ticker import AutoLocator, MaxNLocator

    from gostore.experiments.sweeps.log_axes import style_log_axis

    labels = ([label_of(layer.x) for layer in layers], [layer.y_label for layer in layers])
    for number, (axis, names) in enumerate(zip((ax.xaxis, ax.yaxis), labels, strict=True)):
        if names[-1] not in names[:-1]:  # otherwise keep the label, which the user may have changed
            axis.set_label_text(", ".join(dict.fromkeys(names)), fontsize=look.label)
        integers = [layer.integers[number] for layer in layers]
        locator = axis.get_major_locator()
        if all(integers) and isinstance(locator, AutoLocator):
            axis.set_major_locator(MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10]))
        elif integers[0] and not integers[-1] and type(locator) is MaxNLocator:
            axis.set_major_locator(AutoLocator())
        style_log_axis(axis)
    ax.tick_params(which="both", labelsize=look.tick)
    keep_from_latex(ax.xaxis, ax.yaxis)
    ax.grid(alpha=0.3, lw=0.8 * look.line / PAGE.line)
    ax.set_axisbelow(True)
    ax.spines[["top", "right"]].set_visible(False)


def _method(kind: str, percentiles: list[float | None], rows: pd.DataFrame) -> str:
    if percentiles != [None]:
        which = ", ".join(percentile_name(percent) for percent in percentiles if percent is not None)
        return f"{which} with 95 % confidence interval"
    return KINDS[kind].format(sample="sample" if any(len(each) > 1 for each in rows[SAMPLES]) else "run")


def _counts(drawn: list[Series], kind: str) -> str:
    """Return the caption's sample size text: the runs per point and, if there are several, the samples per run."""
    runs = [
        len(each) if kind == "cdf" else sum(map(bool, map(drop_missing, each)))
        for line in drawn
        for each in line.runs.values()
    ]
    samples = [
        len(values) for line in drawn for each in line.runs.values() for run in each if (values := drop_missing(run))
    ]
    text = f"n = {_range([count for count in runs if count])}"
    return text if max(samples) == 1 else f"{text} runs with {_range(samples)} samples each"


def _range(counts: list[int]) -> str:
    return f"{min(counts)}" if min(counts) == max(counts) else f"{min(counts)} to {max(counts)}"


def _caption(ax: Axes, layers: list[Layer], look: PlotDimensions) -> None:
    """Set the caption and the title. Plots on the same axes are described one by one if their descriptions differ."""
    texts = [", ".join(layer.phrases) for layer in layers]
    parts = [f"{name}: {text}" for name, text in zip(names_of(layers), texts, strict=True)]
    caption = texts[0] if len(set(texts)) == 1 else "; ".join(parts)
    if hasattr(ax, "caption"):
        ax.caption = f"{caption[0].upper()}{caption[1:]}."
    interrupted = [phrase for layer in layers for phrase in layer.interruptions]
    title = caption if look == PAGE else ", ".join(interrupted)  # in a paper, the rest goes into the figure's caption
    width = look.width if hasattr(ax, "caption") else min(look.width, ax.bbox.width / ax.figure.dpi)  # in inches
    wide = max(1, int(width * 72 / (0.58 * look.tick)))  # characters per line
    _, muted = choose_foreground_colors(ax)
    heading = ax.set_title("\n".join(textwrap.wrap(title, wide)), fontsize=look.tick - 1, loc="left", color=muted)
    keep_from_latex(heading)
