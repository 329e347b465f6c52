"""Assigns the messages and steps of a diagram to columns, so that each column shows one phase.

Theory of operation. The messages of one type that one step sends form a *fan*. A column belongs to one *phase*: a type
of message, and the request from which it follows. Two rules give a fan its earliest column:

1. It stands after the column of the message that has triggered it.
2. It stands in no earlier column than any fan in its causal past. So no arrow runs backwards, and each line keeps the
   true order of its steps.

From there, it takes the first column that is free or has its phase. A message normally arrives at the end of its
column. If its receiver sends in the same column afterwards, it arrives within the column instead. That keeps a phase
together although random delays have mixed it with the previous one.

A step without a drawn cause, such as a timer or a crash, stands after all that happened earlier. A long silence before
it becomes a column of its own, a *break*. A fault of the network is a line across all lanes, so it also stands before
all that happened later.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field
from statistics import median
from typing import Final

from gostore.viz.messages.selection import Selection
from gostore.viz.messages.steps import NO_LANE, Arrow, Kind, Step

BREAK_FLIGHTS: Final = 3
"""A silence is a break if it lasts longer than this many typical messages."""
SIMULTANEOUS_FLIGHTS: Final = 0.05
"""Steps that are closer than this part of a typical message's time count as simultaneous."""


@dataclass
class Columns:
    """The columns of a diagram, numbered from 0."""

    of_step: dict[Step, int] = field(default_factory=dict)
    of_message: dict[Arrow, int] = field(default_factory=dict)
    """The column in which a message leaves, which may be after that of its step."""
    breaks: dict[int, float] = field(default_factory=dict)
    """The seconds for which each break stands."""

    @property
    def count(self) -> int:
        return 1 + max([*self.of_step.values(), *self.of_message.values()], default=0)


def assign_columns(selection: Selection, *, has_clock: bool) -> Columns:
    """Return the columns of a selection. Without a clock, as in a counterexample, there are no breaks."""
    assigner = _ColumnAssigner(selection, has_clock)
    for step in selection.steps:
        assigner.place(step)
    assigner.pull_back_early_receipts()
    return assigner.columns


class _ColumnAssigner:
    """Places the steps in causal order, each as far left as the rules allow."""

    def __init__(self, selection: Selection, has_clock: bool) -> None:
        self.columns = Columns()
        self._steps = selection.steps
        self._drawn = set(selection.arrows)
        self._has_clock = has_clock
        messages = [arrow for arrow in selection.arrows if arrow.is_message]
        flights_s = [arrow.target.time_s - arrow.event.time_s for arrow in messages if arrow.target is not None]
        self._flight_s = median(flights_s or [0.0])
        self._phases: dict[int, Hashable] = {}
        self._floors: dict[str, int] = {}
        """For each lane, the last column that has a fan in the causal past of its next step."""
        self._fault_floor = 0
        """The column of the latest fault of the network."""
        self._client_floors: dict[Arrow, int] = {}
        """The same for the target of each request and reply."""
        self._latest: dict[str, int] = {}
        """The column of each lane's latest step or fan."""
        self._front = 0
        """The last column in which a step has happened."""
        self._reach = 0
        """The first column after all arrows so far."""
        self._busy_until_s: float | None = None

    def place(self, step: Step) -> None:
        floor, column = self._earliest_columns(step)
        floor = max(floor, self._floors.get(step.lane, 0), self._fault_floor)
        if step.lane == NO_LANE:
            self._fault_floor = floor
        self.columns.of_step[step] = max(column, floor, self._latest.get(step.lane, 0))
        arrows = [arrow for arrow in step.sends if arrow in self._drawn]
        self._client_floors |= {arrow: floor for arrow in arrows if not arrow.is_message}
        column = max(column, floor)
        for label in dict.fromkeys(arrow.label for arrow in arrows if arrow.is_message):
            floor = column = self._column_of_phase((label, step.root if step.root.kind is Kind.CALL else None), column)
            self.columns.of_message |= {arrow: column for arrow in arrows if arrow.is_message and arrow.label == label}
        self._floors[step.lane] = floor
        self._latest[step.lane] = latest = max(column, self.columns.of_step[step])
        self._front = max(self._front, latest)
        self._reach = max(self._reach, latest, column + (bool(arrows) or step.arrival is None))
        ends_s = [end.time_s for arrow in arrows if (end := arrow.target or arrow.loss) is not None]
        self._busy_until_s = max(step.time_s, *ends_s, self._busy_until_s or step.time_s)

    def _earliest_columns(self, step: Step) -> tuple[int, int]:
        """Return the first column in which a step may stand, and the first in which it may send."""
        arrival = step.arrival
        if arrival is None or arrival not in self._drawn:
            column = self._column_without_cause(step)
            return column, column
        if arrival.is_message:
            column = self.columns.of_message[arrival]
            return column, column + 1
        floor = self._client_floors[arrival]
        return floor, self.columns.of_step[arrival.source]

    def _column_without_cause(self, step: Step) -> int:
        silence_s = 0.0 if self._busy_until_s is None else step.time_s - self._busy_until_s
        if silence_s > SIMULTANEOUS_FLIGHTS * self._flight_s:
            self._front = self._reach
            if self._has_clock and silence_s > BREAK_FLIGHTS * self._flight_s > 0 and step.kind is not Kind.ROUND:
                self.columns.breaks[self._front] = silence_s
                self._front += 1
        return self._front

    def _column_of_phase(self, phase: Hashable, earliest: int) -> int:
        column = earliest
        while column in self.columns.breaks or self._phases.setdefault(column, phase) != phase:
            column += 1
        return column

    def pull_back_early_receipts(self) -> None:
        """Move each step left until it stands in no later column than its own fans and all steps that follow it."""
        of_step = self.columns.of_step
        following: dict[str, int] = {}
        for step in reversed(self._steps):
            arrows = [arrow for arrow in step.sends if arrow in self._drawn]
            limits = [of_step[step], following.get(step.lane, of_step[step])]
            limits += [self.columns.of_message[arrow] for arrow in arrows if arrow.is_message]
            limits += [of_step[arrow.target] for arrow in arrows if arrow.target is not None]
            of_step[step] = following[step.lane] = min(limits)
