"""Marks that no cell of a student can change get into nbgrader's database."""

from __future__ import annotations

import json
import os
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.lab import Lab

pytestmark = pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SAWarning")  # nbgrader's own

CELL = "class Five:\n    def say(self):\n        return {}\n"


def hand_in(course: Path, student: str, value: int) -> None:
    folder = course / "submitted" / student / "20_five"
    folder.mkdir(parents=True)
    cells = [{"cell_type": "code", "source": CELL.format(value)}]
    (folder / "20_five.ipynb").write_text(json.dumps({"cells": cells, "nbformat": 4}))


def opened(course: Path) -> Any:
    from nbgrader.api import Gradebook  # here, as it takes seconds

    return Gradebook(f"sqlite:///{course / 'gradebook.db'}")


@pytest.fixture(name="course")
def _course(five: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """As after ``nbgrader autograde``, which has believed Eve's notebook."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)  # it runs a program from there
    course = tmp_path / "course"
    (course / "source").mkdir(parents=True)
    with opened(course) as book:
        book.add_assignment("20_five")
        book.add_notebook("20_five", "20_five")
        for check in five.checks:
            book.add_grade_cell(check.name, "20_five", "20_five", max_score=check.points, cell_type="code")
        for student, value in (("ada", 5), ("eve", 6)):
            hand_in(course, student, value)
            book.add_student(student)
            book.add_submission("20_five", student)
            for check in five.checks:
                book.find_grade(check.name, "20_five", "20_five", student).auto_score = check.points
        book.db.commit()
    return course


def graded(five: Lab, course: Path, book: Path) -> str:
    words = ["lab", "grade", "20", course, "--labs", five.folder.parent, "--jobs", "1", "--gradebook", book]
    return CliRunner().invoke(main, [*map(str, words)]).output


@pytest.mark.slow
def test_the_marks_replace_those_of_nbgrader(five: Lab, course: Path) -> None:
    hand_in(course, "new", 5)
    said = graded(five, course, course / "gradebook.db")
    assert "the marks of 2 submissions" in said
    assert "submitted/new/20_five/20_five.ipynb; run `nbgrader autograde`" in said
    with opened(course) as book:
        scores = {student: book.find_submission("20_five", student).score for student in ("ada", "eve")}
    assert scores == {"ada": sum(check.points for check in five.checks), "eve": 0}


@pytest.mark.slow
def test_only_the_notebook_that_nbgrader_grades_counts_and_scores_entered_by_hand_stay(five: Lab, course: Path) -> None:
    ada = course / "submitted" / "ada" / "20_five"
    (ada / "20_five.py").write_text(CELL.format(6))
    (ada / "old").mkdir()
    (ada / "old" / "20_five.ipynb").write_text((ada / "20_five.ipynb").read_text().replace("return 5", "return 6"))
    with opened(course) as book:
        book.find_grade("says_five", "20_five", "20_five", "eve").manual_score = 2
        book.db.commit()
    executed = course / "autograded" / "eve" / "20_five" / "20_five.ipynb"
    executed.parent.mkdir(parents=True)
    executed.write_text(json.dumps({"cells": [], "metadata": {}, "nbformat": 4, "nbformat_minor": 5}))
    graded(five, course, course / "gradebook.db")
    said = graded(five, course, course / "gradebook.db")
    assert "the marks of 2 submissions" in said
    assert said.count("nbgrader grades only submitted/ada/20_five/20_five.ipynb") == 2
    assert "eve: says_five keeps the score 2 that was entered by hand; the grader gives 0" in said
    assert said.count("entered by hand") == 1, "the scores of the first run do not count as entered by hand"
    with opened(course) as book:
        assert [book.find_submission("20_five", student).score for student in ("ada", "eve")] == [4, 2]
    (cell,) = json.loads(executed.read_text())["cells"]
    assert "it said 6" in cell["outputs"][0]["text"]


HALF = """
from nbgrader.plugins import BasePlugin

class Half(BasePlugin):
    def late_submission_penalty(self, student_id, score, total_seconds_late):
        return score / 2

c.AssignLatePenalties.plugin_class = Half
"""


@pytest.mark.slow_except("zero, but not in the file")
@pytest.mark.parametrize(
    ("config", "share", "left"),
    [("c.LateSubmissionPlugin.penalty_method = 'zero'", 1, 0), ("", 1, 0), (HALF, 0.5, 2), ("", None, 4)],
    ids=["zero", "zero, but not in the file", "a plugin", "no policy"],
)
def test_a_late_penalty_follows_the_new_score(
    five: Lab, course: Path, config: str, share: float | None, left: float
) -> None:
    (course / "nbgrader_config.py").write_text(config)
    with opened(course) as book:
        book.update_or_create_assignment("20_five", duedate="2020-01-01")
        book.find_grade("says_five", "20_five", "20_five", "ada").auto_score = 0
        for student, score in (("ada", 1), ("eve", 4)):
            book.update_or_create_submission("20_five", student, timestamp="2020-01-05")
            notebook = book.find_submission_notebook("20_five", "20_five", student)
            notebook.late_submission_penalty = share and share * score
        book.db.commit()
    said = graded(five, course, course / "gradebook.db")
    with opened(course) as book:
        submissions = [book.find_submission("20_five", student) for student in ("ada", "eve")]
        assert [each.score - each.late_submission_penalty for each in submissions] == [left, 0]
    assert ("ada: the late penalty" in said) == (share is not None)


@pytest.mark.slow
def test_another_file_is_refused_before_the_work_and_stays_as_it_is(five: Lab, course: Path) -> None:
    (course / "notes.txt").write_text("Hello")
    with closing(sqlite3.connect(course / "other.db")) as other:
        other.execute("CREATE TABLE songs (name)")
    (course / "empty.db").touch()
    for name in ("notes.txt", "other.db", "empty.db"):
        before = (course / name).read_bytes()
        said = graded(five, course, course / name)
        assert "not an nbgrader gradebook.db" in said
        assert "submitted" not in said
        assert (course / name).read_bytes() == before


@pytest.mark.slow
def test_the_course_keeps_its_name(five: Lab, course: Path) -> None:
    with closing(sqlite3.connect(course / "gradebook.db")) as book:
        book.execute("UPDATE course SET id = 'autumn'")
        book.execute("UPDATE assignment SET course_id = 'autumn'")
        book.commit()
    assert "the marks of 2 submissions" in graded(five, course, course / "gradebook.db")
    with closing(sqlite3.connect(course / "gradebook.db")) as book:
        assert book.execute("SELECT id FROM course").fetchall() == [("autumn",)]
