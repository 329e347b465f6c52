"""The textbook diagram of a history: one row for each client, with its operations from left to right.

Each operation is a box between its invocation and its return. Arrows show the dependencies of a counterexample.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from math import hypot
from pathlib import Path
from typing import Any, Final, NamedTuple
from xml.sax.saxutils import escape, quoteattr

from gostore.check.consistency.result import show_keyed
from gostore.check.history import Operation
from gostore.check.txn.transactions import show_transaction
from gostore.check.violation_summary import Link
from gostore.viz.svg_colors import FONT, dark_style_sheet, ink, printable

OPERATIONS_MAX: Final = 30
"""The most operations that are drawn. Of a larger counterexample, the diagram shows the last ones."""

STEPS_MAX: Final = 8
"""The most lines that one transaction takes."""

_CHARACTER_PX: Final = 7.4
_LINE_PX: Final = 18
_GAP_PX: Final = 34
_ROW_GAP_PX: Final = 46
_MARGIN_PX: Final = 16
_WIDTH_MIN_PX: Final = 680
_DEPENDENCIES: Final = "wr: read its write; ww: overwrote its write; rw: overwrote what it had read; rt: began later"
_SCOPE: Final = "gostore-history"


class _Box(NamedTuple):
    """The rectangle of one operation, in pixels."""

    left: float
    right: float
    top: float
    bottom: float

    @property
    def centre(self) -> tuple[float, float]:
        return (self.left + self.right) / 2, (self.top + self.bottom) / 2


@dataclass(frozen=True, repr=False)
class HistoryDiagram:
    """A diagram of the ``operations`` that violate a consistency model, with ``title`` above it.

    It displays itself in a notebook.
    """

    title: str
    operations: Sequence[Operation]
    links: Sequence[Link] = ()

    @cached_property
    def _shown(self) -> list[Operation]:
        return sorted(self.operations, key=lambda operation: operation.invoked)[-OPERATIONS_MAX:]

    def svg(self) -> str:
        """Return the diagram as a self-contained SVG document."""
        cycle = [link.source for link in self.links if link.label]  # its transactions get neighbouring rows
        by_row = sorted(self._shown, key=lambda o: cycle.index(o.id) if o.id in cycle else len(cycle))
        clients = list(dict.fromkeys(operation.process for operation in by_row))
        names = {client: textwrap.shorten(str(client), 24, placeholder="…") for client in clients}
        first_px = 2 * _MARGIN_PX + _CHARACTER_PX * max(map(len, names.values()), default=0)
        spans = self._spans(first_px)
        width = max(_WIDTH_MIN_PX, max((right for _, right in spans.values()), default=0) + 6 * _MARGIN_PX)
        omitted = len(self.operations) - len(self._shown)
        title = f"{self.title} ({omitted:,} earlier operations are not shown)" if omitted else self.title
        heading = textwrap.wrap(title, int((width - 2 * _MARGIN_PX) / _CHARACTER_PX), max_lines=6, placeholder=" …")
        parts = [_text(_MARGIN_PX, 26 + _LINE_PX * row, line, "ink") for row, line in enumerate(heading)]
        top = 26.0 + _LINE_PX * len(heading) + _MARGIN_PX
        boxes = {}
        above: list[str] = []
        for client in clients:
            own = [operation for operation in self._shown if operation.process == client]
            height = 10 + _LINE_PX * max(len(_lines(operation)) for operation in own)
            parts.append(_text(_MARGIN_PX, top + height / 2 + 4, names[client], "name"))
            parts.append(f'<path d="M{first_px - 8} {top + height / 2}H{width - _MARGIN_PX}" {ink("s-line")}/>')
            for operation in own:
                boxes[operation.id] = _Box(*spans[operation.id], top, top + height)
                above += _operation(operation, boxes[operation.id])
            top += height + _ROW_GAP_PX
        links = [link for link in self.links if link.source in boxes and link.target in boxes]
        parts += [part for link in links for part in _arrow(link, boxes, links)] + above
        legend = _DEPENDENCIES if cycle else "An arrow leads from an update to a read that includes it." * bool(links)
        parts.append(_text(_MARGIN_PX, top - 10, legend, "time"))
        parts.append(_text(width - _MARGIN_PX, top - 10, "real time →", "time", "end"))
        return printable(
            f'<svg xmlns="http://www.w3.org/2000/svg" class="{_SCOPE}" viewBox="0 0 {width:.0f} {top:.0f}" '
            f'width="{width:.0f}" height="{top:.0f}" role="img" aria-label={quoteattr(self.title)} {FONT} '
            f'font-size="13"><style>{dark_style_sheet(_SCOPE)}</style>'
            f'<rect width="{width:.0f}" height="{top:.0f}" {ink("paper")}/>{"".join(parts)}</svg>'
        )

    def _spans(self, first_px: float) -> dict[int, tuple[float, float]]:
        """Return the left and right edge of each operation. They keep the order of invocations and returns."""
        moments = [(float(operation.invoked), operation, True) for operation in self._shown]
        moments += [(o.returned if o.returned is not None else o.invoked + 0.5, o, False) for o in self._shown]
        spans: dict[int, tuple[float, float]] = {}
        x = first_px - _GAP_PX
        for _, operation, begins in sorted(moments, key=lambda moment: moment[0]):
            x += _GAP_PX if begins else _MARGIN_PX
            if not begins:
                x = max(x, spans[operation.id][0] + 20 + _CHARACTER_PX * max(map(len, _lines(operation))))
            spans[operation.id] = (x if begins else spans[operation.id][0], x)
        return spans

    def save(self, path: str | Path) -> Path:
        """Write the diagram to a ``.pdf``, ``.svg`` or ``.png`` file."""
        from gostore.viz.saving import save

        return save(self.svg(), path)

    def _repr_mimebundle_(self, **_: object) -> tuple[dict[str, Any], dict[str, Any]]:
        from gostore.viz.static_image import picture_bundle

        return picture_bundle(self.svg())

    def __repr__(self) -> str:
        return f"<diagram of {len(self.operations)} operations: {self.title}>"


def _lines(operation: Operation) -> list[str]:
    """Return the text of an operation's box: one line, or one for each step of a transaction."""
    steps = operation.argument if operation.result is None else operation.result
    has_versions = isinstance(steps, dict) and not {"reads", "writes"}.isdisjoint(steps) and operation.key is None
    has_steps = isinstance(steps, list) and all(
        isinstance(step, list) and len(step) == 3 and step[0] in ("read", "write") for step in steps
    )
    if not has_versions and not (has_steps and steps):
        return [show_keyed(operation).replace("->", "→")]
    lines = [f"T{operation.id}", *(step.replace("->", "→") for step in show_transaction(operation))]
    return lines if len(lines) <= STEPS_MAX else [*lines[: STEPS_MAX - 1], "…"]


def _operation(operation: Operation, box: _Box) -> Iterator[str]:
    """Yield the SVG elements of one operation. Its outline is dashed unless it completed."""
    place = f'x="{box.left:.1f}" y="{box.top:.1f}" width="{box.right - box.left:.1f}" height="{box.bottom - box.top}"'
    yield f'<rect {place} rx="6" {ink("paper")}/>'
    yield f'<rect {place} rx="6" stroke-width="1.5" {ink("s-message" if operation.known else "s-life dash")}/>'
    lines = _lines(operation)
    x, middle = box.centre
    for row, line in enumerate(lines):
        look = "name" if row == 0 and len(lines) > 1 else "ink"
        yield _text(x, middle + 4.5 + _LINE_PX * (row - (len(lines) - 1) / 2), line, look, "middle")


def _arrow(link: Link, boxes: dict[int, _Box], links: Sequence[Link]) -> Iterator[str]:
    """Yield an arrow between two operations: an arc within a row or back along a cycle, and otherwise straight."""
    source = boxes[link.source]
    target = boxes[link.target]
    x1, _ = source.centre
    x2, _ = target.centre
    if source.top == target.top:
        y1, bend = (source.top, -_ROW_GAP_PX) if x1 < x2 else (source.bottom, _ROW_GAP_PX)
        y2 = y1
        via = ((x1 + x2) / 2, y1 + 0.8 * bend)
        anchor = "middle"
        label_at = via[0], y1 + 0.6 * bend + 4
    elif link.label and any(target.top < box.top < source.top for box in boxes.values()):
        (x1, y1), (x2, y2) = ((box.right, box.centre[1]) for box in (source, target))
        right = max(box.right for box in boxes.values() if target.top <= box.top <= source.top) + _GAP_PX
        via = (2 * right - (x1 + x2) / 2, (y1 + y2) / 2)
        anchor = "start"
        label_at = right + 8, via[1] - 8
    else:
        is_down = source.top < target.top
        y1, y2 = (source.bottom, target.top) if is_down else (source.top, target.bottom)
        is_mutual = any((other.target, other.source) == link[:2] for other in links)
        shift = (-24 if is_down else 24) * is_mutual
        x1 = x1 + shift
        x2 = x2 + shift
        via = ((x1 + x2) / 2, (y1 + y2) / 2)
        anchor = "end" if shift < 0 else "start"
        label_at = via[0] + (-14 if shift < 0 else 14), via[1] + (4 if is_mutual else -2)
    curve = f"M{x1:.1f} {y1:.1f}Q{via[0]:.1f} {via[1]:.1f} {x2:.1f} {y2:.1f}"
    yield f'<path d="{curve}" stroke-width="1.5" {ink("s-drop")}/>'
    length = hypot(x2 - via[0], y2 - via[1])
    dx = (x2 - via[0]) / length
    dy = (y2 - via[1]) / length
    corners = "".join(f"L{x2 - 10 * dx + side * dy:.1f} {y2 - 10 * dy - side * dx:.1f}" for side in (4, -4))
    yield f'<path d="M{x2:.1f} {y2:.1f}{corners}Z" {ink("drop")}/>'
    yield _text(*label_at, link.label, "drop", anchor)


def _text(x: float, y: float, text: str, look: str, anchor: str = "start") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" {ink(look)}>{escape(text)}</text>'
