"""Write grades to nbgrader's database, from which it shows them to teachers and generates feedback for students.

nbgrader runs the checks in the student's own kernel, where a cell could tamper with them. The grades written here
override those results, as if the teacher had entered them manually.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

from gostore.core.errors import BadRequest, NotSupported
from gostore.lab.lms.submitter_identity import nbgrader_place
from gostore.lab.reports import Row


def open_gradebook(file: Path) -> Any:
    """Open an existing nbgrader gradebook.

    The file is first inspected read-only, because nbgrader would add its tables and a course to any database. Raises
    ``NotSupported`` if nbgrader is not installed, and ``BadRequest`` if the file is not a gradebook with a course.
    """
    try:
        from nbgrader.api import Gradebook
        from sqlalchemy.engine import URL
    except ImportError:
        raise NotSupported("nbgrader is not installed here: run this command in an environment that has it") from None
    try:
        with closing(sqlite3.connect(f"{file.absolute().as_uri()}?mode=ro", uri=True)) as database:
            course = database.execute("SELECT id FROM course").fetchone()
    except sqlite3.Error as error:
        raise BadRequest(f"{file}: this is not an nbgrader gradebook.db: {error}") from None
    if course is None:
        raise BadRequest(f"{file}: it has no course yet; run `nbgrader autograde` first")
    return Gradebook(URL.create("sqlite", database=str(file.absolute())), course_id=course[0])


def fill_gradebook(rows: Iterable[Row], gradebook: Any) -> list[str]:
    """Write the points to the gradebook and close it. Return a summary line, and one line per unknown submission."""
    from nbgrader.api import MissingEntry

    filled, unknown = 0, []
    with gradebook:
        for row in rows:
            file = Path(row.file)
            location = nbgrader_place(file)
            try:
                if location is None:
                    raise MissingEntry
                grades = [
                    gradebook.find_grade(check.name, file.stem, location.assignment, location.student)
                    for check in row.grade.checks
                ]
                for grade, check in zip(grades, row.grade.checks, strict=True):
                    grade.manual_score, grade.needs_manual_grade = check.points, False
                filled += 1
            except MissingEntry:
                unknown.append(f"not in the gradebook: {row.file}; run `nbgrader autograde`, then this command again")
        gradebook.db.commit()
    return [f"the gradebook has the marks of {filled} submissions", *unknown]
