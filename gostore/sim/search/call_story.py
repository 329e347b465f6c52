"""The parts of a fault search's report that are about the user's calls: the story of one run, and the coverage."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from html import escape
from typing import Final

from gostore.common.plural import plural
from gostore.sim.search.call_faults import CALL_FAULTS
from gostore.sim.search.call_log import Call, StoryRow
from gostore.sim.search.result import Trial
from gostore.sim.search.user_lines import Line

TEXT_ROWS_MAX: Final = 60
TABLE_ROWS_MAX: Final = 14
FOLDED_ROWS_MAX: Final = 400
"""The most rows that a text, a notebook's table and its folded full version show. ``result.story`` has all."""

LOOP_ROWS_MAX: Final = 4
"""A row that repeats one of its client's last rows, as in a polling loop, is only counted."""

_START_DISTANCE: Final = 4
"""When rows are left out, a service's read before the workload counts as this many rows from a fault, or more."""

_FOCUS_STEP: Final = 0.5
"""The latest call with a word of the focus counts as a fault, and each earlier one as this many rows further away."""

_MARKED: Final = "background: rgba(255, 150, 0, 0.25); font-weight: bold"
_CELL: Final = "text-align: left; vertical-align: top; padding: 2px 8px"
_WRAPPED: Final = "white-space: pre-wrap; overflow-wrap: anywhere"
_COLUMNS: Final = {
    "time (s)": "", "client": "", "line": f"{_WRAPPED}; min-width: 10em", "call": f"{_WRAPPED}; min-width: 12em",
    "result": f"{_WRAPPED}; min-width: 8em", "fault": "",
}  # fmt: skip
"""The columns and their styles. A long value has no blanks, and would push the fault off the screen."""


@dataclass(frozen=True, slots=True)
class StoryReport:
    """Formats the rows of a run whose workload began at ``began_s``. ``failed_line`` has the failed assertion.

    If rows must be left out, the calls that have a word of ``focus`` in their arguments are among the last to go.
    """

    rows: Sequence[StoryRow]
    began_s: float
    failed_line: Line | None
    focus: Sequence[str] = ()

    def text(self, rows_max: int = TEXT_ROWS_MAX) -> Iterator[str]:
        if not (table := list(self._table(rows_max))):
            return
        yield "The run, in seconds since the start of the workload:"
        widths = [max(len(cells[column]) for cells in table) for column in range(3)]
        for time, client, place, call, result, fault in table:
            start = f"  {time:>{widths[0]}}  {client:{widths[1]}}  {place:{widths[2]}}  "
            yield start + " ".join(filter(None, [call, result, fault and f"<<< FAULT: {fault}"]))
        yield from self._quotations()

    def html(self) -> str:
        def row(cells: Iterable[str], tag: str, style: str = "") -> str:
            pairs = zip(cells, _COLUMNS.values(), strict=True)
            content = (f'<{tag} style="{_CELL}; {wrapping}">{escape(cell)}</{tag}>' for cell, wrapping in pairs)
            return f'<tr style="{style}">{"".join(content)}</tr>'

        def table(rows_max: int) -> str:
            body = "".join(
                row(cells, "td", _MARKED if cells[-1] else "") for cells in self._table(rows_max, quotes=True)
            )
            return body and f"<table><thead>{row(_COLUMNS, 'th')}</thead><tbody>{body}</tbody></table>"

        short, full = table(TABLE_ROWS_MAX), table(FOLDED_ROWS_MAX)
        folded = "" if short == full else f"<details><summary>more rows</summary>{full}</details>"
        quotations = escape("\n".join(self._quotations()))
        return f'<pre style="{_WRAPPED}">{quotations}</pre>{short}{folded}'

    def _quotations(self) -> Iterator[str]:
        if faulted := dict.fromkeys(row.lines for row in self.rows if row.fault and row.lines):
            yield "The lines with a fault:"
        for line, *callers in faulted:
            yield f"  {line}"
            yield from (f"    called by {caller}" for caller in callers)
        if self.failed_line is not None:
            yield from ("The line that fails:", f"  {self.failed_line}")

    def _table(self, rows_max: int, *, quotes: bool = False) -> Iterator[tuple[str, ...]]:
        """Yield the cells of the rows. With ``quotes``, a row with a fault has the text of its line."""
        counts = _without_repeats(_with_folded_watches(self.rows))
        kept = set(self._most_telling(list(counts), rows_max))
        left_out = 0
        for row, count in counts.items():
            if row not in kept:
                left_out += count
                continue
            if left_out:
                yield "", "", "", f"({plural(left_out, 'row')} left out)", "", ""
                left_out = 0
            result = f"{row.result} ({count:,} times)".strip() if count > 1 else row.result
            place = " from ".join(line.place for line in row.lines[:2])
            if quotes and row.fault and row.lines:
                place += f"\n{row.lines[0].text}"
            yield f"{row.time_s - self.began_s:.3f}", row.client, place, row.text, result, row.fault

    def _most_telling(self, rows: Sequence[StoryRow], count: int) -> list[StoryRow]:
        """Return the workload's last call, the calls in focus, and the rows that are nearest to a fault or the end."""
        distances = _distances_from_faults(rows, self.began_s)
        in_focus = [row for row in rows if any(word in row.text for word in self.focus)]
        for rank, row in enumerate(reversed(in_focus)):
            distances[row] = min(distances[row], rank * _FOCUS_STEP)
        # Its result is usually what has failed. If it repeats an earlier call, that call's row stands for it.
        if own := [row for row in self.rows if isinstance(row, Call) and row.is_of_workload]:
            equal = (row for row in reversed(rows) if _content_of(row) == _content_of(own[-1]))
            distances[next(equal, own[-1])] = -1
        return sorted(rows, key=distances.__getitem__)[:count]


def _content_of(row: StoryRow) -> tuple[object, ...]:
    return row.client, row.text, row.lines, row.result, row.fault


def _with_folded_watches(rows: Sequence[StoryRow]) -> list[StoryRow]:
    """Keep only the last of a watch's changes, and of each read that a task repeats only to follow those changes.

    The rows before and after a fault of that task are folded separately.
    """
    calls = [row for row in rows if isinstance(row, Call)]
    writers = {call.task for call in calls if not call.is_read}
    followers: set[int | None] = set()
    faults: defaultdict[int | None, int] = defaultdict(int)
    groups: defaultdict[object, list[Call]] = defaultdict(list)
    for call in calls:
        if call.name == "watch.next" and call.task is not None and call.task not in writers:
            followers.add(call.task)
        if call.fault or call.error:
            faults[call.task] += 1
        elif call.name == "watch.next" or call.task in followers:
            groups[call.client, call.task, faults[call.task], call.lines, call.text].append(call)
    shown = {row: row for row in rows}
    for group in groups.values():
        ended = [call for call in group if call.has_succeeded]
        if len(ended) > 1:
            shown[ended[-1]] = replace(ended[-1], result=f"{ended[-1].result} (the last of {len(ended):,})")
            for call in group:
                if call is not ended[-1]:
                    del shown[call]
    return list(shown.values())


def _without_repeats(rows: Iterable[StoryRow]) -> dict[StoryRow, int]:
    """Return the rows that say something new, each with the number of times that it occurs in a loop."""
    counts: dict[StoryRow, int] = {}
    recent: defaultdict[str, list[StoryRow]] = defaultdict(list)
    for row in rows:
        # The calls after a fault or a write are news, even if they look like earlier ones.
        if row.fault or (isinstance(row, Call) and row.has_succeeded and not row.is_read):
            recent.clear()
        candidates = recent[row.client][-LOOP_ROWS_MAX:]
        first = next((one for one in candidates if _content_of(one) == _content_of(row)), row)
        counts[first] = counts.get(first, 0) + 1
        if first is row:
            recent[row.client].append(row)
    return counts


def _distances_from_faults(rows: Sequence[StoryRow], began_s: float) -> dict[StoryRow, float]:
    """Return each row's distance from a fault or the end. Rows that are related to a fault count as nearer."""
    faults = [(index, row) for index, row in enumerate(rows) if row.fault]
    early_reads = [row for row in rows if row.time_s < began_s and isinstance(row, Call) and row.is_read]
    from_start: dict[StoryRow, int] = {row: _START_DISTANCE + rank for rank, row in enumerate(early_reads)}

    def distance(index: int) -> float:
        def from_fault(position: int, fault: StoryRow) -> float:
            rows_apart = index - position if index >= position else 2 * (position - index)
            row = rows[index]
            if row.lines and fault.lines and row.lines[0].function == fault.lines[0].function:
                return rows_apart / 8  # It shows what the same code does without the fault.
            return rows_apart / 2 if row.client == fault.client else rows_apart

        from_end = 2 * (len(rows) - 1 - index)
        return min([from_end, from_start.get(rows[index], from_end), *(from_fault(*fault) for fault in faults)])

    return {row: distance(index) for index, row in enumerate(rows)}


@dataclass(slots=True)
class CallCoverage:
    """The ``faults`` that each calling line of the program has had, and the ``unhandled`` errors, by line."""

    faults: dict[Line, set[str]] = field(default_factory=dict)
    unhandled: dict[Line, str] = field(default_factory=dict)
    failing: dict[Line, str] = field(default_factory=dict)
    """The lines whose calls all fail in the run without faults, with the first error."""
    unhandled_token: str = ""
    """The token of the first run with an unhandled error."""

    def add(self, run: Trial) -> None:
        for call in run.program.log.calls:
            if call.possible_faults:
                self.faults.setdefault(call.lines[0], set())
        if not run.schedule:
            calls = [call for call in run.program.log.calls if call.possible_faults]
            working = {call.lines[0] for call in calls if not call.error}
            self.failing = {call.lines[0]: call.error for call in calls[::-1] if call.lines[0] not in working}
        for call, word in run.program.faults.injected:
            self.faults[call.lines[0]].add(word)

    def merge(self, later: CallCoverage) -> None:
        """Add the coverage of later runs, which begin with one without faults."""
        for line, words in later.faults.items():
            self.faults.setdefault(line, set()).update(words)
        self.unhandled |= later.unhandled
        self.unhandled_token = self.unhandled_token or later.unhandled_token
        self.failing = later.failing

    def describe_faults(self) -> Iterator[str]:
        if self.faults:
            yield f"Faults at calls, on {sum(map(bool, self.faults.values()))} of {plural(len(self.faults), 'line')}:"
        for line, words in self.faults.items():
            kinds = ", ".join(word.removeprefix("call_") for word in CALL_FAULTS if word in words)
            yield f"  {line}  [{kinds or 'none'}]"
            if line in self.failing:
                yield f"    Even without faults, each of its calls raises {self.failing[line]}"

    def describe_unhandled(self) -> Iterator[str]:
        if self.unhandled:
            yield "The program does not handle these errors of injected faults, so their runs were not judged:"
        yield from (f"  {line}  [{error}]" for line, error in self.unhandled.items())
