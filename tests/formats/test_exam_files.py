"""An exam and a student's answers in version 1 of their formats are still marked. They cover every form but one."""

from pathlib import Path

from tests.lab.exam.exams import mark

EXAM = Path(__file__).with_name("exam_v1")


def test_the_right_answers_to_a_stored_exam_get_all_points():
    (student,) = mark(EXAM, EXAM / "answers.json")["students"]
    assert (student["roster_id"], student["points"], student["points_max"]) == ("ada", 47, 47)
