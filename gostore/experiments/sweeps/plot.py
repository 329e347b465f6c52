"""Plot a sweep's table with confidence intervals, a theoretical curve and published points (``gs.plot``).

:mod:`gostore.experiments.sweeps.samples` selects the runs, and :mod:`gostore.experiments.sweeps.series_drawing` draws
the series. The caption states which runs were omitted.
"""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.core.confidence_intervals import percentile_name
from gostore.core.errors import BadRequest
from gostore.core.user_arguments import accepted_arguments
from gostore.experiments.sweeps.columns import is_number, label_of, name_of, setting_of
from gostore.experiments.sweeps.samples import (
    SAMPLES,
    check_columns,
    count_proportion_trials,
    drop_missing,
    find_varying_settings,
    hashable,
    runs_of,
)
from gostore.experiments.sweeps.series_drawing import DRAW, Curve, check_percentiles
from gostore.experiments.sweeps.styles import (
    COLUMN,
    PAGE,
    PlotDimensions,
    choose_foreground_colors,
    choose_series_style,
)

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
) -> Axes:
    """Plot column ``y`` against column ``x`` of a sweep's table, with one line for each value of ``by``.

    Any other swept setting also gets one line per value, so runs with different settings are never mixed. To mix them
    on purpose, drop that column from the table.

    ``kind`` selects the type of plot:

    - ``"mean"``: the mean over all runs with its 95 % confidence interval. This is the Wilson interval for proportions
      (unitless values from 0 to 1), and Student's t interval otherwise.
    - ``"bar"``: the same, as bars.
    - ``"distribution"``: every run as a dot, and the median.
    - ``"box"``: a box plot of the quartiles.
    - ``"cdf"``: the cumulative distribution of column ``x``; omit ``y``.

    ``percentile=99`` draws a percentile instead of the mean, and a list draws several. If a run has many samples (the
    function returned a list), their mean or percentile counts as one value.

    ``theory`` is a function of columns, such as ``lambda nodes: 4 * nodes``. It is called once per point and drawn as a
    dashed line. ``published`` maps values of ``x`` (or, with ``by``, also ``(x, by)`` pairs) to published values, which
    are drawn as crosses. ``width="column"`` makes the plot 3.33 inches wide with small fonts, for a two-column paper.

    Returns the matplotlib axes, which are ``ax`` if that is given. Axes created here also have ``save("figure.pdf")``
    and a suggested ``caption``.

    Runs that failed or have no value are omitted, and the caption counts them. Raises :class:`BadRequest`, which lists
    the table's columns, if a named column does not exist.
    """
    value = _check(kind, width, x, y)
    percentiles = check_percentiles(percentile, kind)
    named = [by] if isinstance(by, str) else list(by or ())
    check_columns(table, [x, value, *named])
    rows, omitted = runs_of(table, value)
    if omitted.without == len(rows):
        raise BadRequest(f"nothing to draw: no row has a value of {value}" + "".join(f"; {w}" for w in omitted.words()))
    unnamed = find_varying_settings(rows, named if kind == "cdf" else [x, *named])
    look = COLUMN if width == "column" else PAGE
    ax = ax if ax is not None else _new_axes(look)
    side_by_side = kind in ("box", "bar")
    to_position = float if kind == "cdf" else _places(ax, rows[x], named=side_by_side)
    groups = _groups(rows, [*named, *unnamed], unnamed)
    trials = count_proportion_trials(value, rows) if kind in ("mean", "bar") and percentile is None else 0
    drawn: list[Curve] = []
    lines: dict[tuple[Any, ...], Curve] = {}
    for group_key, group in groups:
        for percent in percentiles:
            labels = [setting_of(name, each) for name, each in zip([*named, *unnamed], group_key, strict=True)]
            labels += [percentile_name(percent)] if percent and len(percentiles) > 1 else []
            runs: dict[float, list[Sequence[float]]] = {}
            positions = [0.0] * len(group) if kind == "cdf" else map(to_position, group[x])
            for position, samples in zip(positions, group[SAMPLES], strict=True):
                runs.setdefault(position, []).append(samples)
            number = len(drawn)
            line = Curve(", ".join(labels) or None, choose_series_style(number, ax, look), runs, percent, trials,
                         (number, len(groups) * len(percentiles)) if side_by_side else (0, 1))  # fmt: skip
            DRAW[kind](ax, line, value)
            drawn.append(line)
        lines[group_key] = drawn[-1]
        if theory is not None:
            _theory(ax, group, x, to_position, theory, [*named, *unnamed], drawn[-1], cdf=kind == "cdf")
    if published is not None:
        _published(ax, published, to_position, lines, look)
    _finish(ax, x, y, rows, look, many=any(len(each) > 1 for each in rows[SAMPLES]))
    phrases = [
        _method(kind, percentiles, rows) + (" (Wilson)" if trials else ""),
        _counts(drawn, kind),
        *omitted.words(),
    ]
    phrases += [f"a line for each {name}" for name in unnamed]
    if open_ends := sum(line.open_ends for line in drawn):
        phrases.append(f"too few runs for {open_ends} of the intervals")
    _caption(ax, phrases, look, [word for word in omitted.words() if word.startswith("interrupted")])
    if len(drawn) > 1 or named or theory is not None or published is not None:
        _legend(ax, look)
    return ax


def _check(kind: str, width: str, x: str, y: str | None) -> str:
    """Validate the plot's arguments, and return the name of the measured column. Raises :class:`BadRequest`."""
    if kind not in KINDS:
        raise BadRequest(f"kind = {kind!r}: expected 'mean', 'bar', 'box', 'distribution' or 'cdf'")
    if width not in ("page", "column"):
        raise BadRequest(f"width = {width!r}: expected 'page' or 'column'")
    if (y is None) != (kind == "cdf"):
        raise BadRequest("kind='cdf' shows the distribution of x alone: leave y out" if y else "y is missing")
    return y or x


def _groups(rows: pd.DataFrame, names: list[str], unnamed: list[str]) -> list[tuple[tuple[Any, ...], pd.DataFrame]]:
    """Group the runs by the settings ``names``, and return ``(setting values, runs)`` for each line of the plot.

    ``unnamed`` lists the settings that vary although the user did not ask for a line per value. Raises
    :class:`BadRequest` if there are such settings and more than ``LINES_MAX`` lines.
    """
    if not names:
        return [((), rows)]
    groups = list(rows.groupby([rows[name].map(hashable) for name in names], sort=False, dropna=False))
    if unnamed and len(groups) > LINES_MAX:
        example = f"table[table[{unnamed[0]!r}] == {hashable(rows[unnamed[0]].iloc[0])!r}]"
        raise BadRequest(
            f"the sweep also varies {' and '.join(unnamed)}, which makes {len(groups)} lines: choose one value, such "
            f"as {example}, or name all with by={names}. To mix the runs on purpose, drop the column"
        )
    return groups


def _new_axes(look: PlotDimensions) -> Axes:
    import matplotlib.pyplot as plt

    from gostore.viz.savable_axes import ReproducibleFigure, SavableAxes

    figure = plt.figure(figsize=(look.width, look.height), layout="constrained", FigureClass=ReproducibleFigure)
    return figure.add_subplot(axes_class=SavableAxes)


def _places(ax: Axes, values: Any, *, named: bool) -> Callable[[Any], float]:
    """Return a function that maps a value to its x position, and label the ticks if the axis is categorical.

    Numbers are their own positions; other values are spaced evenly in table order. With ``named``, numbers are spaced
    evenly too, in ascending order, because boxes and bars need equal space.
    """
    numbers = is_number(values)
    if numbers and not named:
        return float
    names = list(dict.fromkeys(map(name_of, sorted(values) if numbers else values)))
    ax.set_xticks(range(len(names)), names)
    return lambda value: float(names.index(name_of(value)))


def _theory(
    ax: Axes, rows: pd.DataFrame, x: str, places: Callable[[Any], float], theory: Callable[..., float],
    by: list[str], line: Curve, *, cdf: bool,
) -> None:  # fmt: skip
    """Draw the theoretical curve as a dashed line, in a shade of the series' colour if it depends on the series."""
    names = accepted_arguments(theory, [str(name) for name in rows.columns if name != SAMPLES], "theory")
    points: dict[float, float] = {}
    if cdf:
        sample_values = sorted({sample for samples in rows[SAMPLES] for sample in drop_missing(samples)})
        first = rows.iloc[0]
        for value in sample_values[:: len(sample_values) // POINTS_MAX + 1]:
            points[value] = theory(**{name: value if name == x else first[name] for name in names})
    else:
        for _, row in rows[~rows[x].map(hashable).duplicated()].iterrows():
            points[places(row[x])] = theory(**{name: row[name] for name in names})
    in_legend = any(each.get_label() == "theory" for each in ax.lines)
    per_series = bool({*by} & {*names})
    curve = [(position, points[position]) for position in sorted(points)]
    if per_series and line.shift != (0, 1):  # draw a level across each bar, as connecting lines would cross
        curve = [point for position, value in curve for point in line.level(position, value)]
    ax.plot(
        *zip(*curve, strict=True), "--", lw=line.pen.look.line * 0.7, zorder=5,
        color=line.pen.theory if per_series else choose_foreground_colors(ax)[0], label=None if in_legend else "theory",
    )  # fmt: skip


def _published(
    ax: Axes, published: Mapping[Any, float | str], places: Callable[[Any], float],
    lines: Mapping[tuple[Any, ...], Curve], look: PlotDimensions,
) -> None:  # fmt: skip
    """Draw each published value as a cross, outlined in the background colour so that it stands out."""
    for number, (key, published_value) in enumerate(published.items()):
        value, *series_key = key if isinstance(key, tuple) else (key,)
        line = lines.get(tuple(series_key))
        try:
            at = places(value)
        except (ValueError, TypeError):
            raise BadRequest(f"published: {value!r} is not a value on the x axis") from None
        color = choose_foreground_colors(ax)[0]
        if line is not None and series_key:
            at, color = line.beside(at)[0], line.pen.theory
        style: dict[str, Any] = {"ls": "", "zorder": 9, "marker": "x", "ms": 1.25 * look.marker}
        ax.plot([at], [float(published_value)], **style, color=ax.get_facecolor(), mew=2.2 * look.line)
        ax.plot(
            [at], [float(published_value)], **style, color=color, mew=look.line, label=None if number else "published"
        )


def _finish(ax: Axes, x: str, y: str | None, rows: pd.DataFrame, look: PlotDimensions, *, many: bool) -> None:
    """Set the axis labels, ticks and grid. ``many`` means that each run of the sweep has several measurements."""
    from matplotlib.ticker import AutoLocator, MaxNLocator

    ax.set_xlabel(label_of(x), fontsize=look.label)
    ax.set_ylabel(f"share of {'samples' if many else 'runs'}" if y is None else label_of(y), fontsize=look.label)
    ax.tick_params(labelsize=look.tick)
    for axis, name in ((ax.xaxis, x), (ax.yaxis, y)):
        whole = name is not None and rows[name].dtype.kind in "iu"
        if whole and isinstance(axis.get_major_locator(), AutoLocator):
            axis.set_major_locator(MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10]))
    ax.grid(alpha=0.3, lw=0.8 * look.line / PAGE.line)
    ax.set_axisbelow(True)
    ax.spines[["top", "right"]].set_visible(False)


def _method(kind: str, percentiles: list[float | None], rows: pd.DataFrame) -> str:
    if percentiles != [None]:
        which = ", ".join(percentile_name(percent) for percent in percentiles if percent is not None)
        return f"{which} with 95 % confidence interval"
    return KINDS[kind].format(sample="sample" if any(len(each) > 1 for each in rows[SAMPLES]) else "run")


def _counts(drawn: list[Curve], kind: str) -> str:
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


def _caption(ax: Axes, words: list[str], look: PlotDimensions, interrupted: list[str]) -> None:
    caption = ", ".join(words)
    if hasattr(ax, "caption"):
        ax.caption = f"{caption[0].upper()}{caption[1:]}."
    title = caption if look is PAGE else ", ".join(interrupted)  # in a paper, the rest goes into the figure's caption
    wide = int(look.width * 72 / (0.58 * look.tick))  # characters per line
    ax.set_title(
        "\n".join(textwrap.wrap(title, wide)), fontsize=look.tick - 1, loc="left", color=choose_foreground_colors(ax)[1]
    )


def _legend(ax: Axes, look: PlotDimensions) -> None:
    """Add the legend to the right of the plot, or above it for a narrow single-column plot."""
    if look is PAGE:
        ax.legend(fontsize=look.tick, frameon=False, loc="upper left", bbox_to_anchor=(1.0, 1.0))
    else:
        ax.legend(fontsize=look.tick, frameon=False, loc="lower left", bbox_to_anchor=(0.0, 1.0), ncols=2,
                  borderaxespad=0.2, columnspacing=1.0, handlelength=1.6)  # fmt: skip
