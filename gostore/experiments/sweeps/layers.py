"""Lay out and draw all the ``gs.plot`` calls that share one matplotlib axes, so that each continues the earlier ones.

Each call adds a :class:`Layer`, which holds its data by *value* of x. Positions are computed from all layers together,
because a new layer may insert a value into a categorical axis or need room beside an existing bar. An earlier layer is
drawn again only if it, or one below it, has to move. Axes that share their x axis also share these positions.

Bars and boxes at one value stand side by side, and dots and means are drawn over the bar or box of their group. The
first plot decides whether the x axis is numeric or categorical; bars and boxes make it categorical. Text on a numeric
axis, and a cumulative distribution on a categorical one, are refused.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest
from gostore.experiments.sweeps.columns import is_finite_number, label_of, name_of
from gostore.experiments.sweeps.series_drawing import BESIDE, DRAW, Curve
from gostore.experiments.sweeps.styles import PlotDimensions, choose_foreground_colors, choose_series_style

if TYPE_CHECKING:
    from matplotlib.axes import Axes

_ATTRIBUTE: Final = "_gostore_layers"
"""The attribute of an axes that lists its layers, which therefore live exactly as long as the axes."""

_Slots = dict[float, tuple[float, float]]


@dataclass(eq=False, slots=True)
class Series:
    """One line of a layer, or one of its sets of bars or boxes.

    ``group`` has the values of the grouping columns. ``runs`` maps each value of x to the samples of its runs, and
    ``theory`` maps it to the predicted value.
    """

    group: tuple[Any, ...]
    label: str
    runs: dict[Any, list[Sequence[float]]]
    percentile: float | None
    theory: dict[Any, float] = field(default_factory=dict)
    legend_text: str = ""
    """The label that was last given to this series' artist. If the artist has another one, the user has set it."""


@dataclass(eq=False, slots=True)
class Layer:
    """The data of one call of ``gs.plot``, and the artists that currently show it."""

    kind: str
    x: str
    y: str | None
    label: str | None
    look: PlotDimensions
    series: list[Series]
    values: list[Any]
    """The distinct values of x in display order. A cumulative distribution has none."""
    numeric: bool
    """Whether the values of x can be their own positions."""
    ordered: bool
    """Whether x is a categorical column, whose order must be kept."""
    is_share: bool
    y_label: str
    integers: tuple[bool, bool]
    """Whether the x and y columns hold integers."""
    theory_per_series: bool = False
    x_errors: dict[float, tuple[float, float]] = field(default_factory=dict)
    """If x is measured, how far the confidence interval of each of its means reaches below and above it."""
    published: list[tuple[Any, Series | None, float]] = field(default_factory=list)
    """Each published value with its value of x and the series that it belongs to."""
    phrases: list[str] = field(default_factory=list)
    interruptions: list[str] = field(default_factory=list)
    sequence: int = 0
    """The number of earlier layers on all axes that share this x axis."""
    open_ends: int = 0
    geometry: object = None
    artists: list[Any] = field(default_factory=list)
    containers: list[Any] = field(default_factory=list)

    @property
    def side_by_side(self) -> bool:
        return self.kind in ("bar", "box")


def layers_on(ax: Axes) -> list[Layer]:
    """Return the layers that ``ax`` shows, oldest first. Those removed by ``ax.clear()`` are not among them."""
    children = set(ax.get_children())
    return [layer for layer in getattr(ax, _ATTRIBUTE, ()) if not children.isdisjoint(layer.artists)]


def layers_sharing_x(ax: Axes) -> list[Layer]:
    """Return the layers on ``ax`` and on all axes that share its x axis, oldest first."""
    layers = [layer for each in ax.get_shared_x_axes().get_siblings(ax) for layer in layers_on(each)]
    return sorted(layers, key=lambda layer: layer.sequence)


def categories_of(layers: Sequence[Layer]) -> list[Any] | None:
    """Return the values on the layers' categorical x axis, or None if the axis is numeric. The first layer decides.

    Bars and boxes need equal space, so they start a categorical axis even for numbers. Raises :class:`BadRequest` if a
    later layer does not fit on the axis.
    """
    if not layers:
        return None
    first = layers[0]
    if first.numeric and not first.side_by_side:
        if misfit := next((layer for layer in layers if not layer.numeric), None):
            raise BadRequest(
                f"these axes have a numeric x axis, but {misfit.x} is not a column of finite numbers: draw this table "
                "first, or on other axes"
            )
        return None
    if any(layer.kind == "cdf" for layer in layers):
        raise BadRequest("kind='cdf' needs a numeric x axis, but these axes show categories: draw it on other axes")
    values = list(dict.fromkeys(value for layer in layers for value in layer.values))
    sortable = all(map(is_finite_number, values)) and not any(layer.ordered for layer in layers)
    return sorted(values) if sortable else values


def add_layer(ax: Axes, layer: Layer) -> list[Layer]:
    """Draw ``layer`` on ``ax``, and return all layers of ``ax``. If that fails, the axes keep their earlier content."""
    earlier = layers_on(ax)
    shared = layers_sharing_x(ax)
    layer.sequence = len(shared)
    before = categories_of(shared)
    after = categories_of([*shared, layer])
    if after is not None and not shared:
        _check_foreign_labels(ax, after)
    layers = [*earlier, layer]
    try:
        _render(ax, layers, after)
    except BaseException:
        _erase(ax, layer)
        _render(ax, earlier, before)
        raise
    setattr(ax, _ATTRIBUTE, layers)
    if after is not None and after != before:
        ax.set_xticks(range(len(after)), [name_of(value) for value in after])
        for sibling in ax.get_shared_x_axes().get_siblings(ax):
            _render(sibling, layers_on(sibling), after)
    return layers


def names_of(layers: Sequence[Layer]) -> list[str]:
    """Return a name for each layer: its label, or else its column if that is distinctive, or else its number."""
    columns = [layer.y or layer.x for layer in layers]
    return [
        layer.label or (label_of(column) if columns.count(column) == 1 else f"plot {number}")
        for number, (layer, column) in enumerate(zip(layers, columns, strict=True), 1)
    ]


def _check_foreign_labels(ax: Axes, categories: list[Any]) -> None:
    """Raise :class:`BadRequest` if labelling the x axis would rename the categories that other code has drawn."""
    from matplotlib.category import StrCategoryLocator
    from matplotlib.ticker import FixedLocator

    if ax.has_data() and isinstance(ax.xaxis.get_major_locator(), FixedLocator | StrCategoryLocator):
        labels = [label.get_text() for label in ax.get_xticklabels()]
        if labels and labels != [name_of(value) for value in categories][: len(labels)]:
            raise BadRequest(
                f"these axes already show other data at {', '.join(labels):.80}, which this plot would relabel: call "
                "gs.plot first, or draw on other axes"
            )


def _render(ax: Axes, layers: Sequence[Layer], categories: list[Any] | None) -> None:
    """Draw the layers that are new or have moved, and update the legend labels of all."""
    numbers = None if categories is None else {value: float(number) for number, value in enumerate(categories)}
    places = {layer: _places(layer, numbers) for layer in layers}
    slots = _slots(layers, places, numeric=categories is None)
    first_style = 0
    stale = False
    for layer in layers:
        geometry = (places[layer], [slots[series] for series in layer.series])
        if stale := stale or geometry != layer.geometry:  # the layers above are redrawn too, to stay above
            _erase(ax, layer)
            children = set(ax.get_children())
            containers = len(ax.containers)
            try:
                _draw(ax, layer, places[layer], slots, first_style)
            finally:
                layer.artists = [artist for artist in ax.get_children() if artist not in children]
                layer.containers = ax.containers[containers:]
            layer.geometry = geometry
        first_style += len(layer.series)
    _relabel(layers)


def _places(layer: Layer, numbers: dict[Any, float] | None) -> dict[Any, float]:
    """Map every value of x that a layer uses to its position. ``numbers`` has those of a categorical axis."""
    values = [value for series in layer.series for value in (*series.runs, *series.theory)]
    values += [value for value, _, _ in layer.published]
    return {value: float(value) if numbers is None else numbers[value] for value in values}


def _slots(layers: Sequence[Layer], places: dict[Layer, dict[Any, float]], *, numeric: bool) -> dict[Series, _Slots]:
    """Return the centre and width of each series at each position.

    Bars and boxes at one position stand side by side. Dots and means stand on the bar or box of their own group.
    """
    slots: dict[Series, _Slots] = {series: {} for layer in layers for series in layer.series}
    wide = [layer for layer in layers if layer.side_by_side]
    sharing: dict[float, list[Series]] = {}
    for layer in wide:
        for value in layer.values:
            sharing.setdefault(places[layer][value], []).extend(layer.series)
    gaps = [right - left for left, right in itertools.pairwise(sorted(sharing))] if numeric else []
    width = BESIDE * min(gaps, default=1.0) / max(map(len, sharing.values()), default=1)
    for place, neighbours in sharing.items():
        for number, series in enumerate(neighbours):
            slots[series][place] = (place + (number - (len(neighbours) - 1) / 2) * width, width)
    for layer in layers:
        if layer.kind in ("mean", "distribution"):
            # The nearest layer is applied last and wins; of two equally near ones, the earlier.
            for other in sorted(wide, key=lambda each: (-abs(each.sequence - layer.sequence), -each.sequence)):
                for series, match in itertools.product(layer.series, other.series):
                    if (series.group, series.percentile) == (match.group, match.percentile):
                        slots[series].update(slots[match])
    return slots


def _erase(ax: Axes, layer: Layer) -> None:
    for artist in set(layer.artists).intersection(ax.get_children()):
        artist.remove()
    ax.containers[:] = [each for each in ax.containers if not any(each is own for own in layer.containers)]
    layer.artists = []
    layer.containers = []
    layer.geometry = None


def _draw(ax: Axes, layer: Layer, places: dict[Any, float], slots: dict[Series, _Slots], first_style: int) -> None:
    curves: dict[Series, Curve] = {}
    for number, series in enumerate(layer.series, first_style):
        series.legend_text = _hidden_label(number)
        runs = {places[value]: each for value, each in series.runs.items()}
        pen = choose_series_style(number, ax, layer.look)
        curve = curves[series] = Curve(series.legend_text, pen, runs, series.percentile, layer.is_share)
        curve.slots = slots[series]
        curve.x_errors = {places[value]: layer.x_errors[value] for value in series.runs if value in layer.x_errors}
        DRAW[layer.kind](ax, curve, layer.y or layer.x)
        if series.theory:
            points = sorted((places[value], predicted) for value, predicted in series.theory.items())
            _draw_theory(ax, layer, curve, points, coloured=layer.theory_per_series or first_style > 0)
    for value, owner, published in layer.published:
        at = places[value]
        color = choose_foreground_colors(ax)[0]
        if owner is not None:
            at = curves[owner].beside(at)[0]
            color = curves[owner].pen.theory
        elif len(curves) == 1:
            at = curves[layer.series[0]].beside(at)[0]
        _draw_cross(ax, at, published, color, layer.look)
    layer.open_ends = sum(curve.open_ends for curve in curves.values())


def _draw_theory(ax: Axes, layer: Layer, curve: Curve, points: list[tuple[float, float]], *, coloured: bool) -> None:
    """Draw a theoretical curve as a dashed line, in a shade of the series' colour if ``coloured``."""
    if layer.theory_per_series and layer.side_by_side and len(layer.series) > 1:
        # Draw a level across each bar, as connecting lines would cross.
        points = [point for position, value in points for point in curve.level(position, value)]
    ax.plot(
        *zip(*points, strict=True), "--", lw=layer.look.line * 0.7, zorder=5, label=_once(ax, "theory"),
        color=curve.pen.theory if coloured else choose_foreground_colors(ax)[0],
    )  # fmt: skip


def _draw_cross(ax: Axes, at: float, value: float, color: str, look: PlotDimensions) -> None:
    """Draw a published value as a cross, outlined in the background colour so that it stands out."""
    style: dict[str, Any] = {"ls": "", "zorder": 9, "marker": "x", "ms": 1.25 * look.marker}
    ax.plot([at], [value], **style, color=ax.get_facecolor(), mew=2.2 * look.line)
    ax.plot([at], [value], **style, color=color, mew=look.line, label=_once(ax, "published"))


def _once(ax: Axes, label: str) -> str | None:
    return None if any(line.get_label() == label for line in ax.lines) else label


def _hidden_label(number: int) -> str:
    """Return a label that identifies a series' artist, and that legends skip because of its underscore."""
    return f"_series {number}"


def _relabel(layers: Sequence[Layer]) -> None:
    """Give every series a legend label, prefixed with the name of its layer if it would otherwise be ambiguous."""
    labels = [series.label for layer in layers for series in layer.series]
    ambiguous = len(layers) > 1 and (not all(labels) or len(set(labels)) < len(labels))
    numbers = itertools.count()
    for layer, name in zip(layers, names_of(layers), strict=True):
        for series, number in zip(layer.series, numbers, strict=False):
            text = ", ".join(filter(None, (name if ambiguous else layer.label, series.label))) or _hidden_label(number)
            for handle in (*layer.artists, *layer.containers):
                if handle.get_label() == series.legend_text:
                    handle.set_label(text)
            series.legend_text = text


def find_value(wanted: Any, values: Iterable[Any]) -> list[Any]:
    """Return the values that ``wanted`` denotes: equal ones, or else those equal but for rounding, or in print."""
    values = list(values)
    numbers = filter(is_finite_number, values) if is_finite_number(wanted) else ()
    return (
        [value for value in values if value == wanted]
        or [value for value in numbers if math.isclose(value, wanted, abs_tol=1e-15)]
        or [value for value in values if name_of(value) == name_of(wanted)]
    )
