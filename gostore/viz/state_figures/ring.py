"""Lays out a ring of identifiers: the nodes and keys at their true positions, and the paths of lookups."""

from __future__ import annotations

import cmath
import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from gostore.figures import Ring
from gostore.viz.graphs.dial import Dial
from gostore.viz.state_figures.shapes import LINE_PX, Drawing, Part

RADIUS_PX: Final = 68
NAMED_MAX: Final = 24
"""Of more nodes and keys, only the keys and the nodes on paths are named."""
DOTS_MAX: Final = 200
LOOKUPS_MAX: Final = 3


class Label(NamedTuple):
    """The name of a node or a key. ``turn`` is its position, as a part of the ring."""

    turn: float
    text: str
    look: str


def draw_ring(drawing: Drawing, parts: Sequence[Part[Ring]], labels: Mapping[str, str]) -> None:
    """Draw a dot for each node, a diamond for each key, and the links and paths of the first nodes that have any."""
    places = {part.node: part.element.place for part in parts}
    lookups = [part for part in parts if not part.is_down and (part.element.path or part.element.links)][:LOOKUPS_MAX]
    keys = dict([key for part in parts if not part.is_down for key in part.element.keys.items()][:LOOKUPS_MAX])
    visited = {node for part in lookups for node in (part.node, *part.element.path)}
    half_height = RADIUS_PX + 2.5 * LINE_PX
    centre = complex(drawing.width / 2, drawing.bottom + half_height)
    dial = Dial(centre, RADIUS_PX)
    points = {node: dial.at(turn) for node, (turn, _) in places.items()}
    drawing.circle(centre, RADIUS_PX, "line")
    drawing.line([dial.at(0, -4), dial.at(0, 4)])
    for node, ring, _ in lookups:
        for target in filter(points.__contains__, ring.links):
            drawing.line([points[node], points[target]])
    names = [Label(turn, f"{key} {text}", "accent") for key, (turn, text) in keys.items()]
    stride = math.ceil(len(parts) / DOTS_MAX)
    for number, (node, ring, is_down) in enumerate(parts):
        if node in visited or number % stride == 0:
            fill = "full" if node in visited else "open"
            drawing.circle(points[node], 3.5, "empty" if is_down else fill)
        if node in visited or len(parts) <= NAMED_MAX:
            text = f"{labels.get(node, node)} {'down' if is_down else ring.place[1]}"
            names.append(Label(ring.place[0], text, "ink" if node in visited or not visited else "muted"))
    for turn, _ in keys.values():
        drawing.line([dial.at(turn) + 5 * 1j**corner for corner in range(4)], "bar", is_closed=True)
    for _, ring, _ in lookups:
        _draw_path(drawing, [points[node] for node in ring.path if node in points], centre)
        if ring.path:
            drawing.sentences.append(f"path {', '.join(labels.get(node, node) for node in ring.path)}")
    _draw_labels(drawing, names[:NAMED_MAX], dial)
    drawing.bottom += 2 * half_height
    if stride > 1:
        drawing.paragraph(f"one in {stride:,} nodes is drawn", "muted")


def _draw_path(drawing: Drawing, points: Iterable[complex], centre: complex) -> None:
    for number, (start, end) in enumerate(pairwise(points), 1):
        drawing.arrow(start, end)
        middle = (start + end) / 2
        inwards = cmath.rect(10, cmath.phase(centre - middle))
        drawing.text(middle + inwards + 4j, str(number), "accent", "middle")


def _draw_labels(drawing: Drawing, names: Sequence[Label], dial: Dial) -> None:
    """Write the names in a column on each side of the ring, each with a line to its position."""
    centre = dial.centre
    for side in (1, -1):
        own = [name for name in names if (name.turn < 0.5) == (side == 1)]
        own.sort(key=lambda name: side * name.turn)
        wanted = [dial.at(name.turn, 12).imag for name in own]
        reach = RADIUS_PX + 2 * LINE_PX
        for name, y in zip(own, _spread(wanted, centre.imag - reach, centre.imag + reach), strict=True):
            on_ring = dial.at(name.turn, 4)
            aside = math.sqrt(max((RADIUS_PX + 9) ** 2 - (y - centre.imag) ** 2, 0))
            x = centre.real + side * max(aside, abs(on_ring.real - centre.real) + 4)
            drawing.line([on_ring, complex(x, y)])
            room = drawing.width / 2 - abs(x - centre.real) + 6
            at = complex(x + 2 * side, y + 4)
            drawing.text(at, drawing.fitted(name.text, room), name.look, "start" if side == 1 else "end")
            drawing.sentences.append(name.text)


def _spread(wanted: Sequence[float], top: float, bottom: float) -> list[float]:
    """Move ascending y coordinates apart, so that lines of text do not overlap and stay between two limits."""
    pitch = min(LINE_PX - 1, (bottom - top) / max(len(wanted) - 1, 1))
    spread: list[float] = []
    for number, y in enumerate(wanted):
        lowest = bottom - pitch * (len(wanted) - 1 - number)
        spread.append(min(max(y, spread[-1] + pitch if spread else top), lowest))
    return spread
