"""Computes the pixel positions of a message diagram. A column is as wide as its words and its steps need."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from gostore.viz.messages.columns import Columns
from gostore.viz.messages.headings import Heading
from gostore.viz.messages.selection import Selection
from gostore.viz.messages.steps import NO_LANE, Arrow, Kind, Step
from gostore.viz.svg_text import text_px

TITLE_SIZE: Final = 13
TEXT_SIZE: Final = 11
TITLE_CHARACTERS_MAX: Final = 28
FIELD_CHARACTERS_MAX: Final = 36

PHASE_PX: Final = 80
"""The least width of a column with messages."""
EXPLAINED_PX: Final = 140
"""The least width of a column with reasons."""
EMPTY_PX: Final = 24
BREAK_PX: Final = 46
FLIGHT_PX: Final = 56
"""The least horizontal length of the arrows that end at the end of a column."""
EARLY_FLIGHT_PX: Final = 16
"""The least horizontal length of a message that arrives within its column."""
CLIENT_FLIGHT_PX: Final = 40
MARK_PX: Final = 22
"""The room after a step that has a symbol."""
AFTER_FAULT_PX: Final = 10
SEND_PX: Final = 10
RECEIPT_PX: Final = 2


@dataclass
class Geometry:
    """The horizontal positions of a diagram, from the left edge of its first column."""

    edges: list[float] = field(default_factory=lambda: [0.0])
    """The left edge of each column, and the right edge of the last."""
    of_step: dict[Step, float] = field(default_factory=dict)
    departures: dict[Arrow, float] = field(default_factory=dict)


def measure(selection: Selection, columns: Columns, headings: Sequence[Heading]) -> Geometry:
    """Return the positions of all steps and columns."""
    geometry = Geometry()
    drawn = set(selection.arrows)
    by_column: dict[int, list[Step]] = {}
    for step in selection.steps:
        own = {columns.of_step[step], *(columns.of_message.get(arrow, columns.of_step[step]) for arrow in step.sends)}
        for column in own:
            by_column.setdefault(column, []).append(step)
    free: dict[str, float] = {}  # the position of each lane's next step
    after_fault = 0.0
    for column, heading in enumerate(headings):
        left = geometry.edges[-1]
        right = left + (BREAK_PX if column in columns.breaks and not heading.reasons else _least_width(heading))
        for step in by_column.get(column, ()):
            x = max(left, after_fault, free.get(step.lane, left))
            if step.lane == NO_LANE:  # its line crosses all lanes, between their earlier and their later steps
                x = max([x, *free.values()])
                after_fault = x + AFTER_FAULT_PX
            if columns.of_step[step] == column:
                x = geometry.of_step[step] = max(x, _earliest_arrival(step, geometry.departures))
                geometry.departures |= {arrow: x for arrow in step.sends if arrow in drawn and not arrow.is_message}
            fan = [arrow for arrow in step.sends if columns.of_message.get(arrow) == column]
            geometry.departures |= dict.fromkeys(fan, x)
            free[step.lane] = x + _room_after(step)
            right = max(right, x + FLIGHT_PX if fan else free[step.lane])
        geometry.edges.append(right)
    return geometry


def _least_width(heading: Heading) -> float:
    if not heading.label:
        return EXPLAINED_PX if heading.reasons else EMPTY_PX
    widths = [text_px(heading.title[:TITLE_CHARACTERS_MAX], TITLE_SIZE, 700)]
    widths += [text_px(text[:FIELD_CHARACTERS_MAX]) for text in heading.fields]
    return max(max(widths) + 12, EXPLAINED_PX if heading.reasons else PHASE_PX)


def _earliest_arrival(step: Step, departures: Mapping[Arrow, float]) -> float:
    arrow = step.arrival
    if arrow is None or arrow not in departures:
        return 0.0
    return departures[arrow] + (EARLY_FLIGHT_PX if arrow.is_message else CLIENT_FLIGHT_PX)


def _room_after(step: Step) -> float:
    if step.outcomes or step.lane == NO_LANE or step.kind in (Kind.TIMER, Kind.CRASH, Kind.RESTART):
        return MARK_PX
    if step.kind is Kind.RETURN:
        return CLIENT_FLIGHT_PX  # for the reply's value
    return SEND_PX if step.sends else RECEIPT_PX
