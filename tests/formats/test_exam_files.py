"""An exam and a student's answers in version 1 of their formats are still marked. They cover every form but one."""

import json
from pathlib import Path

import pytest

import gostore as gs
from tests.lab.exam.exams import mark

EXAM = Path(__file__).with_name("exam_v1")


def test_the_right_answers_to_a_stored_exam_get_all_points():
    (student,) = mark(EXAM, EXAM / "answers.json")["students"]
    assert (student["roster_id"], student["points"], student["points_max"]) == ("ada", 47, 47)


@pytest.mark.parametrize("folder", [EXAM / "7bdb763", EXAM.with_name("exam_v2")], ids=lambda folder: folder.name)
def test_stored_answers_get_at_least_their_stored_marks(folder):
    marks = {one["roster_id"]: one["questions"] for one in mark(folder, folder / "answers")["students"]}
    for student, former in json.loads((folder / "marks.json").read_bytes()).items():
        assert all(now >= then for now, then in zip(marks[student], former, strict=True)), student


def test_a_seed_of_the_practice_keeps_its_questions():
    assert f"{gs.lab.practice(seed=1)!r}\n" == (EXAM / "7bdb763" / "practice.txt").read_text("utf-8")
