"""Draws the figures of questions in black and grey, for print. Each comes with a description of the same facts."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from html import escape
from math import hypot
from typing import Final, NamedTuple

from gostore.lab.exam.questions import Figure, listed

WIDTH_PX: Final = 680
_CHARACTER_PX: Final = 7.6
_ROW_PX: Final = 27
_GREY: Final = "#e4e4e4"
_DASHED: Final = 'stroke-dasharray="6 4"'

Point = tuple[float, float]


class Event(NamedTuple):
    """An event in a space-time diagram. For a receipt, ``send`` is the index of the event that sent the message."""

    name: str
    node: int
    send: int | None = None


class Arrow(NamedTuple):
    """A message in a sequence diagram."""

    sender: str
    receiver: str
    text: str
    has_arrived: bool = True


class LocalStep(NamedTuple):
    """A step in a sequence diagram that involves one node, such as a timeout."""

    node: str
    text: str


class Interval(NamedTuple):
    """An operation of a client, with the positions of its invocation and its return among all of these."""

    client: str
    text: str
    start: int
    end: int


class LogRow(NamedTuple):
    """A Raft log, given by the terms of its entries, with the node's name and its other state."""

    name: str
    terms: Sequence[int]
    state: str


def space_time_figure(nodes: Sequence[str], events: Sequence[Event], cut: Sequence[int] = ()) -> Figure:
    """Draw ``events`` from left to right. ``cut`` has, for each node, the index of its last event before the cut."""
    gap_px = (WIDTH_PX - 70) / len(events)
    height = 70 * len(nodes)

    def place(index: int) -> Point:
        return 70 + gap_px * index, 35 + 70 * events[index].node

    shapes = []
    if cut:
        corners = [(place(last)[0] + gap_px / 2, place(last)[1] + dy) for last in cut for dy in (-24, 24)]
        points = " ".join(f"{x:.0f},{y:.0f}" for x, y in corners)
        shapes.append(f'<polygon points="40,11 {points} 40,{height - 11}" fill="{_GREY}"/>')
        shapes.append(f'<polyline points="{points}" fill="none" stroke="#000" stroke-width="2" {_DASHED}/>')
    description = []
    for row, node in enumerate(nodes):
        y = 35 + 70 * row
        shapes += [_text(8, y, node, "start", is_bold=True), _line((40, y), (WIDTH_PX - 8, y), "#777")]
        description.append(f"{node} has the events {listed(one.name for one in events if one.node == row)}.")
    for index, event in enumerate(events):
        if event.send is not None:
            shapes.append(_arrow(place(event.send), place(index), short_px=11))
            description.append(f"A message is sent at {events[event.send].name} and received at {event.name}.")
    for index, event in enumerate(events):
        shapes += [_circle(*place(index)), _text(*place(index), event.name)]
    if cut:
        description.append(f"The cut is directly after {listed(events[last].name for last in cut)}.")
    return _figure(height, shapes, description)


def sequence_figure(nodes: Sequence[str], rows: Sequence[Arrow | LocalStep], *, asks_last: bool = False) -> Figure:
    """Draw numbered steps from top to bottom. With ``asks_last``, the last one is highlighted."""
    gap_px = (WIDTH_PX - 150) / (len(nodes) - 1)
    columns = {node: 110 + gap_px * index for index, node in enumerate(nodes)}
    height = 42 + _ROW_PX * len(rows)
    shapes = []
    if asks_last:
        shapes.append(f'<rect y="{height - _ROW_PX - 8}" width="{WIDTH_PX}" height="{_ROW_PX + 4}" fill="{_GREY}"/>')
    for node, x in columns.items():
        shapes += [_text(x, 12, node, is_bold=True), _line((x, 24), (x, height - 2), "#999")]
    description = []
    for number, row in enumerate(rows, 1):
        y = 28 + _ROW_PX * number
        paper = _GREY if asks_last and number == len(rows) else "#fff"
        if isinstance(row, LocalStep):
            shapes += [
                _text(6, y - 6, f"{number}.", "start"),
                _label(columns[row.node], y - 6, row.text, "#fff", "#000"),
            ]
            description.append(f"Step {number}: {row.node}: {row.text}.")
            continue
        start = columns[row.sender]
        end = columns[row.receiver]
        shapes.append(_text(6, y - 6, f"{number}." if row.has_arrived else "in flight", "start"))
        shapes.append(_label((start + end) / 2, y - 10, row.text, paper, "none"))
        shapes.append(
            _arrow((start, y), (end, y), short_px=0 if row.has_arrived else 18, is_dashed=not row.has_arrived)
        )
        shapes.append(f'<circle cx="{start:.0f}" cy="{y}" r="3"/>')
        when = f"Step {number}" if row.has_arrived else "In flight"
        description.append(f"{when}: {row.sender} → {row.receiver}: {row.text}.")
    return _figure(height, shapes, description)


def delivery_figure(actions: Mapping[str, Sequence[tuple[str, str]]]) -> Figure:
    """Draw what each node does, in its own order. An action is ("broadcast" or "deliver", value)."""
    shapes = []
    description = []
    for row, (node, own) in enumerate(actions.items()):
        y = 22 + 42 * row
        shapes += [_text(8, y, node, "start", is_bold=True), _arrow((40, y), (WIDTH_PX - 6, y))]
        for column, (verb, value) in enumerate(own):
            fill = _GREY if verb == "broadcast" else "#fff"
            shapes.append(_label(98 + 102 * column, y, f"{verb} {value}", fill, "#000"))
        description.append(f"{node}: {', '.join(map(' '.join, own))}.")
    return _figure(42 * len(actions), shapes, description)


def interval_figure(intervals: Sequence[Interval]) -> Figure:
    """Draw operations over real time, with a row for each client. A grid shows which of them overlap."""
    clients = sorted({interval.client for interval in intervals})
    moments = 2 * len(intervals)
    height = 52 * len(clients) + 18

    def x_of(moment: float) -> float:
        return 56 + (WIDTH_PX - 84) * moment / (moments - 1)

    shapes = [_line((x_of(moment), 4), (x_of(moment), height - 20), "#ccc") for moment in range(moments)]
    shapes += [_text(8, 34 + 52 * row, client, "start", is_bold=True) for row, client in enumerate(clients)]
    for client, text, start, end in intervals:
        y = 34 + 52 * clients.index(client)
        bar = f'x="{x_of(start):.0f}" y="{y - 4}" width="{x_of(end) - x_of(start):.0f}" height="8"'
        shapes += [_label(x_of((start + end) / 2), y - 15, text, "#fff", "none"), f'<rect {bar} fill="#444"/>']
    shapes.append(_text(WIDTH_PX - 8, height - 9, "real time →", "end"))
    description = [f"{client}: {text} lasts from {start} to {end}." for client, text, start, end in intervals]
    return _figure(height, shapes, description)


def log_figure(rows: Sequence[LogRow], message: str) -> Figure:
    """Draw Raft logs as in the paper, with the term in each entry, and the ``message`` that arrives below them."""
    shapes = [_text(8, 12, "log index", "start")]
    longest = max(len(row.terms) for row in rows)
    shapes += [_text(153 + 34 * index, 12, str(index + 1)) for index in range(longest)]
    description = []
    for number, row in enumerate(rows):
        y = 40 + 38 * number
        shapes += [_text(8, y, row.name, "start", is_bold=True), _text(152 + 34 * longest, y, row.state, "start")]
        for index, term in enumerate(row.terms):
            x = 136 + 34 * index
            shapes.append(f'<rect x="{x}" y="{y - 14}" width="34" height="28" fill="#fff" stroke="#000"/>')
            shapes.append(_text(x + 17, y, str(term)))
        description.append(f"{row.name} has entries of the terms {list(row.terms)}; {row.state}.")
    y = 42 + 38 * len(rows)
    lines = message.splitlines()
    shapes.append(f'<rect y="{y - 14}" width="{WIDTH_PX}" height="{8 + 20 * len(lines)}" fill="{_GREY}"/>')
    shapes += [_text(8 + 60 * number, y + 20 * number, line, "start") for number, line in enumerate(lines)]
    return _figure(y + 20 * len(lines), shapes, [*description, f"{' '.join(lines)}."])


def stacked_figure(rows: Sequence[Figure | str]) -> Figure:
    """Draw figures and lines of text below each other."""
    shapes = []
    description: list[str] = []
    height = 0
    for row in rows:
        if isinstance(row, str):
            shapes.append(_text(8, height + 12, row, "start"))
            description.append(row.strip() if row.endswith(": ") else f"{row}.")
            height += 24
            continue
        ((own_height, content),) = re.findall(r'<svg [^>]*height="(\d+)"[^>]*>(.*)</svg>', row.svg)
        shapes.append(f'<g transform="translate(0 {height})">{content}</g>')
        description += row.description
        height += int(own_height)
    return _figure(height, shapes, description)


def _figure(height: float, shapes: Sequence[str], description: Sequence[str]) -> Figure:
    svg = (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH_PX} {height}" width="{WIDTH_PX}" '
        f'height="{height}" font-family="Helvetica, Arial, sans-serif" font-size="14">'
        f'<rect width="{WIDTH_PX}" height="{height}" fill="#fff"/>{"".join(shapes)}</svg>'
    )
    return Figure(svg, tuple(description))


def _text(x: float, y: float, text: str, anchor: str = "middle", *, is_bold: bool = False) -> str:
    weight = ' font-weight="bold"' if is_bold else ""
    return f'<text x="{x:.0f}" y="{y + 5:.0f}" text-anchor="{anchor}"{weight}>{escape(text)}</text>'


def _label(x: float, y: float, text: str, fill: str, outline: str) -> str:
    """Return a text on a box, which is moved sideways as far as it needs to stay in the figure."""
    half = _CHARACTER_PX * len(text) / 2 + (0 if outline == "none" else 6)
    x = min(max(x, 28 + half), WIDTH_PX - 2 - half)
    height = 16 if outline == "none" else 22
    box = f'x="{x - half:.0f}" y="{y - height / 2:.0f}" width="{2 * half:.0f}" height="{height}" rx="4"'
    return f'<rect {box} fill="{fill}" stroke="{outline}"/>{_text(x, y, text)}'


def _circle(x: float, y: float) -> str:
    return f'<circle cx="{x:.0f}" cy="{y:.0f}" r="10" fill="#fff" stroke="#000"/>'


def _line(start: Point, end: Point, colour: str, style: str = "") -> str:
    return f'<path d="M{start[0]:.0f} {start[1]:.0f}L{end[0]:.0f} {end[1]:.0f}" stroke="{colour}" {style}/>'


def _arrow(start: Point, end: Point, *, short_px: float = 0, is_dashed: bool = False) -> str:
    """Return an arrow that ends ``short_px`` before ``end``."""
    length = hypot(end[0] - start[0], end[1] - start[1])
    dx = (end[0] - start[0]) / length
    dy = (end[1] - start[1]) / length
    x = end[0] - short_px * dx
    y = end[1] - short_px * dy
    corners = "".join(f"L{x - 10 * dx + side * dy:.1f} {y - 10 * dy - side * dx:.1f}" for side in (4, -4))
    return _line(start, (x, y), "#000", _DASHED if is_dashed else "") + f'<path d="M{x:.1f} {y:.1f}{corners}Z"/>'
