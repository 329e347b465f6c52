"""An exam and a student's answers in version 1 of their formats are still marked. They cover every form but one."""

import json
import zlib
from pathlib import Path
from random import Random

import pytest

import gostore as gs
from gostore.lab.exam.catalog import EXAM_FORMS
from gostore.lab.exam.sheets import read_exam
from tests.lab.exam.exams import create, mark, parts_of, run

EXAM = Path(__file__).with_name("exam_v1")
EDITION_2 = json.loads(Path(__file__).with_name("exam_edition_2.json").read_bytes())
"""The checksums of what release 0ea3ea4d has drawn."""


def test_the_right_answers_to_a_stored_exam_get_all_points():
    (student,) = mark(EXAM, EXAM / "answers.json")["students"]
    assert (student["roster_id"], student["points"], student["points_max"]) == ("ada", 47, 47)


@pytest.mark.parametrize("folder", [EXAM / "7bdb763", EXAM.with_name("exam_v2")], ids=lambda folder: folder.name)
def test_stored_answers_get_at_least_their_stored_marks(folder):
    marks = {one["roster_id"]: one["questions"] for one in mark(folder, folder / "answers")["students"]}
    for student, former in json.loads((folder / "marks.json").read_bytes()).items():
        assert all(now >= then for now, then in zip(marks[student], former, strict=True)), student


def test_an_exam_of_version_1_offers_its_former_marks():
    folder = EXAM / "7bdb763"
    assert "--all-or-nothing" in run("exam", "mark", folder, folder / "answers").stderr
    students = mark(folder, folder / "answers", "--all-or-nothing")["students"]
    assert {one["roster_id"]: one["questions"] for one in students} == json.loads((folder / "marks.json").read_bytes())


def test_a_seed_of_the_practice_keeps_its_questions():
    assert f"{gs.lab.practice(seed=1)!r}\n" == (EXAM / "7bdb763" / "practice.txt").read_text("utf-8")


def test_edition_1_has_the_sheet_and_the_keys_that_release_7bdb763_drew_from_the_secret(tmp_path):
    (sheet,) = read_exam(create(tmp_path, "--edition", "1", roster="id\nada\n")).sheets
    keys = "|".join(part.key for part in parts_of(sheet).values())
    assert (sheet.code, zlib.crc32(keys.encode())) == ("NQKS-PMTJ-HQJW", 3477913344)


def test_a_kind_that_edition_1_lacks_is_refused_with_the_later_edition(tmp_path):
    assert "--edition 2" in create(tmp_path, "--edition", "1", "--kinds", "outcome", status=1)


def test_edition_2_has_the_sheet_and_the_keys_that_release_0ea3ea4d_drew_from_the_secret(tmp_path):
    (sheet,) = read_exam(create(tmp_path, "--edition", "2", roster="id\nada\n")).sheets
    keys = "|".join(part.key for part in parts_of(sheet).values())
    assert [sheet.code, zlib.crc32(keys.encode())] == EDITION_2["sheet"]


@pytest.mark.parametrize("form", EXAM_FORMS, ids=lambda form: form.name)
def test_each_form_of_edition_2_keeps_its_questions_and_keys(form):
    """A correction of an entry must not change the questions that run it, or lost keys could not be recovered."""
    questions = [form.draw(Random(seed)) for seed in range(3)]
    drawn = [[question.content, [part.key for part in question.parts]] for question in questions]
    assert zlib.crc32(json.dumps(drawn).encode()) == EDITION_2["forms"][form.name]


def test_edition_2_keeps_its_forms_and_their_order():
    assert [form.name for form in EXAM_FORMS] == list(EDITION_2["forms"])
