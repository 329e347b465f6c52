"""Totals the grades of a term by weight, and writes them for a spreadsheet."""

from __future__ import annotations

import csv
import io
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from gostore.common.errors import BadRequest
from gostore.common.spreadsheet_cells import as_text
from gostore.common.system.files.output_files import FileKind
from gostore.lab.gradebook.class_tables import Cells, number_in, plain, read_rows
from gostore.lab.gradebook.roster import Roster, Student
from gostore.lab.reports import replace_table

TOTAL_TABLE: Final = FileKind("a table of gostore lab total", rb'(?:\xef\xbb\xbf)?"?roster_id\W+name\W+total\b')
CANVAS_IMPORT: Final = FileKind("a file of gostore lab total for Canvas", rb"(?:\xef\xbb\xbf)?Student,ID,Section,")
MOODLE_IMPORT: Final = FileKind(
    "a file of gostore lab total for Moodle", rb"(?:\xef\xbb\xbf)?Email address,Student name,"
)

_COLUMNS: Final = frozenset(map(plain, ("roster_id", "points", "points_max")))

EXCUSED: Final = "EX"
"""The cell of a student who is excused, as Canvas writes it."""

SHARE_MAX: Final = 2.0
"""The largest share that passes for a bonus. A larger one is a slip, such as percent in place of points."""

_DAYS_LATE: Final = {"": 0, "no": 0, "false": 0, "yes": 1, "true": 1, "late": 1}


class Part(NamedTuple):
    """A lab or an exam: its table, its weight, and each student's share of its points, from 0 to 1 or a bonus above.

    The ``excused`` students have no share. ``notes`` reports bonuses, late work and provisional marks.
    """

    file: Path
    weight: float
    shares: dict[Student, float]
    excused: frozenset[Student] = frozenset()
    notes: tuple[str, ...] = ()
    has_late_column: bool = False


class Total(NamedTuple):
    """A student's weighted total in percent, and the percentage in each part. That is None without a grade.

    The total is None for a student who is excused from every part.
    """

    student: Student
    percent: float | None
    parts: list[float | None]


def is_excuse(cell: str) -> bool:
    """Return whether a cell says that its student is excused."""
    return plain(cell) in ("ex", "excused")


def read_part(
    file: Path, weight: float, roster: Roster, excuses: Iterable[str] = (), late_penalty: float = 0.0
) -> Part:
    """Read a table with the columns ``roster_id``, ``points`` and ``points_max``. A student's best row counts.

    ``excuses`` has the IDs of further excused students. A row loses ``late_penalty`` percent of its points for each day
    in its column ``late``. Raises :class:`BadRequest` if a row belongs to no student, because its grade would be lost.
    """
    rows = read_rows(file, "the table of grades", _COLUMNS.issubset)
    if rows is None:
        raise BadRequest(
            f"{file}: expected the columns roster_id, points and points_max, as `gostore lab grade --roster` writes"
        )
    shares: dict[Student, float] = {}
    excused = {_student_of(clue, roster, "--excuse") for clue in excuses}
    notes = []
    for line, cells in rows.items():
        place = f"{file}, line {line}"
        clue = cells[plain("roster_id")].removeprefix("'")  # the apostrophe of `as_text`
        if clue in roster.test_ids:
            continue
        student = _student_of(clue, roster, place)
        if is_excuse(cells["points"]):
            excused.add(student)
            continue
        share = _share_in(cells, "points", place)
        if share > 1:
            notes.append(f"warning: {place}: {student.described} has {100 * share:.4g} %, a bonus above 100 %")
        if answers := cells.get("provisional"):
            notes.append(f"warning: {place}: {student.described} has provisional points for {answers}; look at them")
        if late_penalty and (days := _days_late(cells, place)):
            on_time = _share_in(cells, "points_on_time", place) if cells.get(plain("points_on_time")) else 0.0
            reduced = max(share * (1 - days * late_penalty / 100), on_time)
            notes.append(f"{place}: {student.described} is late, so {100 * share:.4g} % count as {100 * reduced:.4g} %")
            share = reduced
        shares[student] = max(share, shares.get(student, 0.0))
    due = {student: share for student, share in shares.items() if student not in excused}
    return Part(file, weight, due, frozenset(excused), tuple(notes), any("late" in cells for cells in rows.values()))


def _student_of(clue: str, roster: Roster, place: str) -> Student:
    students = [exact] if (exact := roster.with_id(clue)) else roster.candidates([clue])
    if len(students) == 1:
        return students[0]
    fitting = f"fits {len(students)} students" if students else "fits no student"
    remedy = "Enter the student's ID there, or delete the row. `gostore lab grade --roster` fills this column"
    for student in roster.students:
        if clue and not students and student.id.lstrip("0") == clue.lstrip("0"):
            remedy = f"It has {student.id!r}, so a spreadsheet may have dropped leading zeros. Restore them, as text"
    raise BadRequest(f"{place}: the roster_id {clue!r} {fitting} in {roster.file}. {remedy}")


def _share_in(cells: Cells, column: str, place: str) -> float:
    texts = cells[plain(column)], cells[plain("points_max")]
    points, points_max = map(number_in, texts)
    found = f"{place}: {column} is {texts[0]!r} and points_max is {texts[1]!r}"
    if points is None or points_max is None or not (0 <= points < math.inf and 0 < points_max < math.inf):
        raise BadRequest(f"{found}; expected a number from 0 on or {EXCUSED} for an excuse, and a number above 0")
    share = points / points_max
    may_be_thousands = re.fullmatch(r"[1-9]\d{0,2}[.,]\d{3}", texts[0]) and 1_000 * share <= SHARE_MAX
    if share > SHARE_MAX or may_be_thousands:
        raise BadRequest(
            f"{found}, which would be {100 * share:g} %. Write both without a separator of thousands; a bonus may "
            f"reach {100 * SHARE_MAX:g} %"
        )
    return share


def _days_late(cells: Cells, place: str) -> float:
    text = cells.get("late", "")
    days = _DAYS_LATE.get(text.casefold(), number_in(text))
    if days is None or not 0 <= days < math.inf:
        raise BadRequest(f"{place}: late is {text!r}; expected yes, no or a number of days")
    return days


def totals_of(parts: Sequence[Part], roster: Roster) -> list[Total]:
    """Return the total of each student on the roster. A part without a grade counts as 0, unless it is excused."""
    totals = []
    for student in roster.students:
        weights = sum(part.weight for part in parts if student not in part.excused)
        weighted = sum(part.weight * part.shares.get(student, 0.0) for part in parts)
        percents = [100 * part.shares[student] if student in part.shares else None for part in parts]
        totals.append(Total(student, 100 * weighted / weights if weights else None, percents))
    return totals


def notes_on(part: Part, roster: Roster) -> Iterator[str]:
    """Yield the part's notes, and name the students who are excused from it or have no grade."""
    yield from part.notes
    ungraded = [student for student in roster.students if student not in part.shares]
    if excused := [student.id for student in ungraded if student in part.excused]:
        yield f"{part.file} does not count for these students, who are excused: {', '.join(excused)}"
    if missing := [student.id for student in ungraded if student not in part.excused]:
        yield f"{part.file} has no grade for these students, so it counts as 0 for them: {', '.join(missing)}"


def total_table(totals: Sequence[Total], parts: Sequence[Part]) -> list[list[str]]:
    """Return the rows of the table for a spreadsheet."""
    rows = [["roster_id", "name", "total", *(part.file.stem for part in parts)]]
    for student, total, percents in totals:
        pairs = zip(parts, percents, strict=True)
        cells = [EXCUSED if student in part.excused else format_percent(percent) for part, percent in pairs]
        rows.append([student.id, student.name, format_percent(total) or EXCUSED, *cells])
    return rows


def write_table(file: Path, kind: FileKind, rows: Iterable[Iterable[str]]) -> None:
    """Write rows as CSV. A spreadsheet takes none of their cells for a formula."""
    out = io.StringIO(newline="")
    csv.writer(out).writerows(map(as_text, row) for row in rows)
    file.parent.mkdir(parents=True, exist_ok=True)
    replace_table(file, out.getvalue(), kind)


def format_percent(percent: float | None) -> str:
    """Return a percentage with up to two decimals, or an empty string for None."""
    return "" if percent is None else f"{percent:.2f}".rstrip("0").rstrip(".")
