"""One record for each student of a class, from which the table, the feedback pages and ``--json`` are written."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from gostore.lab.archives import archive_of
from gostore.lab.results import Grade


@dataclass(frozen=True, slots=True)
class Row:
    """The grade of one submitted file.

    ``error`` says why it could not be graded at all, in which case it has 0 points. ``diagram`` is the HTML of the
    first failed check that has a run to show, if one was requested, and ``no_diagram`` says why drawing it has failed.
    """

    file: str
    grade: Grade
    error: str = ""
    diagram: str = ""
    no_diagram: str = ""

    @property
    def own_name(self) -> str:
        """The file's name as its student knows it, without the folders of the instructor's machine."""
        file = Path(self.file)
        return file.relative_to(archive_of(file).parent).as_posix()

    def for_student(self, text: str) -> str:
        """Return a message about this file without the folders of the instructor's machine."""
        archive = archive_of(Path(self.file))
        return text.replace(self.file, self.own_name).replace(str(archive), archive.name)


class Submitter(NamedTuple):
    """Who handed in a file. ``name`` is from the file's path, and ``key`` tells apart two students with that name.

    ``full_name`` is the person's name on the roster or the platform, if it is known.
    """

    name: str
    key: str
    full_name: str = ""
    roster_id: str = ""
    is_late: bool = False

    @property
    def shown_name(self) -> str:
        """The name by which a page addresses the student."""
        return self.full_name or self.name


@dataclass(frozen=True, slots=True)
class StudentRecord:
    """The points, remarks, errors and feedback of one student. The ``best`` file counts, and the ``others`` do not."""

    student: Submitter
    best: Row
    others: tuple[Row, ...] = ()
    points_on_time: int | None = None
    """The points of the best file that was not late, below which no penalty takes the student."""

    @property
    def replaced(self) -> list[Row]:
        """The student's further solutions. Files that are not solutions, such as notes, are left out."""
        return [row for row in self.others if not row.error]

    @property
    def remarks(self) -> list[str]:
        """The remarks on the file that counts, and the further ones on each other solution."""
        remarks = list(self.best.grade.remarks)
        if self.student.is_late:
            remarks.append("the platform marks this submission as late; no points were deducted for that")
        for row in self.replaced:
            remarks.append(
                f"{row.own_name} has {row.grade.points} of {row.grade.points_max} points, and does not count"
            )
            further = [remark for remark in row.grade.remarks if remark not in self.best.grade.remarks]
            remarks += [f"{row.own_name}: {remark}" for remark in further]
        return remarks


class ClassRecords:
    """Collects the grades of files in any order. ``submitters`` names who handed in each file, in order."""

    def __init__(self, submitters: Mapping[str, Submitter]) -> None:
        self.submitters = submitters
        self._graded: dict[str, Row] = {}
        self._files: dict[str, list[str]] = {}
        for file, submitter in submitters.items():
            self._files.setdefault(submitter.key, []).append(file)
        self._waiting = Counter(submitter.key for submitter in submitters.values())

    def add(self, row: Row) -> StudentRecord | None:
        """Add the grade of a file. Return its student's record if that was the student's last file."""
        key = self.submitters[row.file].key
        self._graded[row.file] = row
        self._waiting[key] -= 1
        return None if self._waiting[key] else self._record(key)

    def rows(self) -> list[Row]:
        """Return the grades of all files so far."""
        return [self._graded[file] for file in self.submitters if file in self._graded]

    def final(self) -> list[StudentRecord]:
        """Return the records of the students whose files are all graded. Until then, a better file may still come."""
        return [self._record(key) for key in self._files if not self._waiting[key]]

    def so_far(self) -> list[StudentRecord]:
        """Return the records of all students who have a graded file."""
        return [self._record(key) for key, files in self._files.items() if self._waiting[key] < len(files)]

    def _record(self, key: str) -> StudentRecord:
        best, *others = _best_first(self._graded[file] for file in self._files[key] if file in self._graded)
        on_time = [row.grade.points for row in (best, *others) if not self.submitters[row.file].is_late]
        return StudentRecord(self.submitters[best.file], best, tuple(others), max(on_time, default=None))


def _best_first(rows: Iterable[Row]) -> list[Row]:
    return sorted(rows, key=lambda row: (-row.grade.points, bool(row.error)))
