"""``gostore lab exam mark``: every file belongs to one student or is reported, and the marks count for the term."""

import csv
import json
import shutil
from dataclasses import replace

import pytest

from gostore.lab.exam.marking import PartMark, mark_part
from gostore.lab.exam.questions import AnswerType
from gostore.lab.exam.sheets import read_exam
from tests.lab.exam.exams import answer_file, create, mark, parts_of, rows_of, run
from tests.lab.test_student_records import MARKUP, Page, zipped


@pytest.fixture(scope="module")
def exam(tmp_path_factory):
    return create(tmp_path_factory.mktemp("created"), "--topics", "logical-time")


def hand_in(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text if isinstance(text, bytes) else text.encode())
    return folder


def test_the_marks_are_an_input_of_the_total(exam, tmp_path):
    first_key = parts_of(read_exam(exam).sheets[1])["1a"].key
    partial = {"1a": first_key, "1b": "=HYPERLINK(x)", "4a": "n1 flies"}
    hand_in(tmp_path, {"a.json": answer_file(exam, 0), "z.json": answer_file(exam, 1, answers=partial)})
    for _ in range(2):  # The table in the folder is not taken for an answer.
        result = mark(exam, tmp_path, "--csv", tmp_path / "marks.csv")
    assert (result["shares"], result["absent"]) == ({"007": 1, "1012": 2 / 22}, ["1013"])
    row = rows_of(tmp_path / "marks.csv")[1]
    assert (row["name"], row["question 1"], row["question 4"]) == ("Zoë Müller", "2", "0")
    assert row["provisional"] == "1b 4a"
    assert row["remarks"].startswith("1b: '=HYPERLINK(x)' cannot be read")
    assert "4a: step 1 is 'n1 flies'" in row["remarks"]
    total = run("total", tmp_path / "marks.csv", "--roster", exam.parent / "roster.csv", "--json")
    totals = [round(one["total"]) for one in json.loads(total.stdout.splitlines()[-1])["students"]]
    assert totals == [100, 9, 0]
    assert "has provisional points for 1b 4a" in total.stderr


@pytest.mark.parametrize(
    ("key", "answer", "points"), [("1", "1.0", 2), ("12", "12.0", 2), ("1", "2.0", 0), ("1 0", "1.0", 2)]
)
def test_a_number_that_pandas_has_made_a_float_is_read_as_it_was_typed(exam, key, answer, points):
    part = next(part for part in parts_of(read_exam(exam).sheets[0]).values() if part.answer_type is AnswerType.NUMBERS)
    mark = mark_part(replace(part, key=key, points=2), answer)
    assert (type(mark), mark.points) == (PartMark, points)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "not a file of answers"),
        (b"<!doctype html>", "button Save answers"),
        (b"%PDF-1.7\xff\xfe\0", "not a file of answers"),
        (b'{"format": "gostore-exam-ans', "damaged or incomplete"),
        (b'{"a":' * 20_000, "damaged or incomplete"),
        (b'{"answers": {"1a": "A", "1a": "B"}}', "occurs twice"),
        (b'{"cells": []}', "not saved by the page"),
        (b" " * 300_000, "larger than 256 KiB"),
        ({"version": 2}, "version 2 of the format"),
        ({"sheet": "BBBB-BBBB-BBBB", "exam": "Resit"}, "no sheet of this exam; it names the exam 'Resit'"),
        ({"student": "1013"}, "names the student '1013', but answers the sheet of 1012"),
        ({"answers": {"9z": "A"}}, "the part '9z'"),
        ({"answers": {"1a": 5}}, "was altered"),
        ({"answers": []}, "was altered"),
        ({"sheet": []}, "was altered"),
        ({"saved_ms": float("nan")}, "was altered"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_bad_file_is_reported_and_the_others_are_marked(exam, tmp_path, content, message):
    bad = content if isinstance(content, bytes) else answer_file(exam, 1, **content)
    result = mark(exam, hand_in(tmp_path, {"good.json": answer_file(exam, 0), "bad.json": bad}), status=1)
    (problem,) = result["problems"]
    assert "bad.json" in problem
    assert message in problem
    assert result["shares"] == {"007": 1}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_may_be_saved_again_by_an_editor(exam, tmp_path, encoding):
    hand_in(tmp_path, {"answers.json.txt": f"\r\n{answer_file(exam, 0)}\r\n".encode(encoding)})
    assert mark(exam, tmp_path)["shares"] == {"007": 1}


def test_of_two_files_the_later_counts_and_never_the_better(exam, tmp_path):
    files = {
        "ada.json": answer_file(exam, 0),
        "ada (1).json": answer_file(exam, 0, saved_ms=2000, answers={}),
        "zoe.json": answer_file(exam, 1),
        "zoe copy.json": answer_file(exam, 1),
        "bo.json": answer_file(exam, 2),
        "bo guess.json": answer_file(exam, 2, answers={"1a": "1"}),
    }
    result = mark(exam, hand_in(tmp_path, files), status=1)
    assert result["shares"] == {"007": 0, "1012": 1}
    assert "ada (1).json was saved later" in result["messages"]
    assert "has the same answers" in result["messages"]
    (problem,) = result["problems"]
    assert problem.startswith("1013 has different answers")


MOODLE = ["Ada Lovelace_51_assignsubmission_file/a.json", "Bo Li_52_assignsubmission_file/a.json"]
CANVAS = ["lovelaceada_2001_9001_a.json", "libo_2002_9002_a.json"]


@pytest.mark.parametrize("names", [MOODLE, CANVAS])
@pytest.mark.parametrize("is_zipped", [False, True])
def test_a_platform_s_download_reveals_a_file_of_another_student(exam, tmp_path, names, is_zipped):
    files = dict(zip(names, [answer_file(exam, 0), answer_file(exam, 1)], strict=True))
    if is_zipped:
        zipped(tmp_path / "download.zip", files)
    else:
        hand_in(tmp_path, files)
    result = mark(exam, tmp_path, status=1)
    assert result["shares"] == {"007": 1}
    (problem,) = result["problems"]
    assert problem.endswith(f"{names[1]}: 1013 has handed it in, but it answers the sheet of 1012")


@pytest.mark.parametrize(
    "names", [(MOODLE[0], "Not Enrolled_59_assignsubmission_file/a.json"), (CANVAS[0], "studenttest_2999_9009_a.json")]
)
def test_a_sender_whom_the_roster_lacks_cannot_replace_a_student_s_answers(exam, tmp_path, names):
    own, foreign = names
    later = answer_file(exam, 0, saved_ms=2000, answers={})
    result = mark(exam, hand_in(tmp_path / "foreign", {own: answer_file(exam, 0), foreign: later}), status=1)
    assert result["shares"] == {}
    assert result["problems"][0].startswith("007 has different answers")
    again = {own: answer_file(exam, 0), own.replace("a.json", "b.json"): later}
    assert mark(exam, hand_in(tmp_path / "own", again))["shares"] == {"007": 0}


def test_archives_are_read_within_limits(exam, tmp_path):
    zipped(tmp_path / "own.zip", {"a.json": answer_file(exam, 0), "__MACOSX/._a.json": "", "../out.json": "{}"})
    inbox = hand_in(tmp_path / "inbox", {"torn.zip": b"PK\x03\x04 torn"})
    zipped(inbox / "class.zip", {"Ada Lovelace_51_assignsubmission_file/own.zip": (tmp_path / "own.zip").read_bytes()})
    zipped(inbox / "empty.zip", {})
    zipped(inbox / "many.zip", {str(number): "" for number in range(10_001)})
    result = mark(exam, inbox, status=1)
    assert result["shares"] == {"007": 1}
    empty, many, torn = result["problems"]
    assert ("0 files" in empty, "10,001 files" in many, "cannot be read" in torn) == (True, True, True)


def typed_table(exam, file, change):
    """Fill in the table of paper sheets with the keys, and save it as a spreadsheet in Germany does."""
    rows = rows_of(exam / "private" / "paper-answers.csv")
    for row, sheet in zip(rows, read_exam(exam).sheets, strict=True):
        row.update({label: part.key.replace("→", "->").lower() for label, part in parts_of(sheet).items()})
    change(rows)
    with file.open("w", encoding="cp1252", newline="") as lines:
        table = csv.DictWriter(lines, list(rows[0]), delimiter=";")
        table.writeheader()
        table.writerows(rows)
    return file


def test_paper_sheets_are_marked_from_a_table(exam, tmp_path):
    def change(rows):
        rows[0]["roster_id"] = "7"  # as a spreadsheet saves 007
        rows[1]["sheet"] = ""
        rows[2].update(dict.fromkeys(list(rows[2])[3:], ""))

    result = mark(exam, "--paper", typed_table(exam, tmp_path / "paper.csv", change))
    assert (result["shares"], result["absent"]) == ({"007": 1, "1012": 1}, ["1013"])


def test_a_row_of_nobody_and_a_conflict_with_a_file_are_reported(exam, tmp_path):
    def change(rows):
        rows[0].update(roster_id="nobody", sheet="")
        rows[1]["sheet"] = rows[2]["sheet"]

    hand_in(tmp_path, {"bo.json": answer_file(exam, 2, answers={"1a": "0 0 0"})})
    result = mark(exam, tmp_path, "--paper", typed_table(exam, tmp_path / "paper.csv", change), status=1)
    assert result["shares"] == {}
    nobody, other_sheet, conflict = result["problems"]
    assert "line 2: the roster_id 'nobody' belongs to no student" in nobody
    assert "is not the sheet of '1012'" in other_sheet
    assert "1013 has different answers" in conflict


def test_usage_errors_say_what_to_do_and_overwrite_nothing(exam, tmp_path):
    roster = exam.parent / "roster.csv"
    assert "--paper" in run("exam", "mark", exam, status=2).output
    assert "does not exist" in run("exam", "mark", exam, tmp_path / "missing", status=2).output
    assert "lab exam create" in run("exam", "mark", tmp_path, tmp_path, status=2).output
    assert "expected the columns roster_id, 1a" in run("exam", "mark", exam, "--paper", roster, status=2).output
    assert "left unchanged" in run("exam", "mark", exam, tmp_path, "--csv", roster, status=2).output
    copy = shutil.copytree(exam, tmp_path / "copy")
    for text, message in [('{"format": "gostore-exam", "version": 3}', "upgrade"), ("[]", "is damaged")]:
        (copy / "private" / "exam.json").write_text(text)
        assert message in run("exam", "mark", copy, tmp_path, status=2).output


def test_each_student_gets_a_marked_copy_of_only_their_own_sheet(exam, tmp_path):
    hand_in(tmp_path, {"a.json": answer_file(exam, 0), "b.json": answer_file(exam, 2, answers={"1a": MARKUP})})
    for _ in range(2):
        mark(exam, tmp_path, "--feedback", tmp_path / "copies")
    ada, bo = map(Page, sorted((tmp_path / "copies").iterdir()))
    assert "22 of 22 points" in ada.text
    assert MARKUP in bo.text
    assert "script" not in bo.tags
    assert [sheet.code in bo.text for sheet in read_exam(exam).sheets] == [False, False, True]
    assert "left unchanged" in run("exam", "mark", exam, tmp_path, "--feedback", exam / "pages", status=2).output


def test_a_single_late_file_counts_with_a_remark(exam, tmp_path):
    (student,) = mark(exam, hand_in(tmp_path, {"libo_LATE_1013_77_a.json": answer_file(exam, 2)}))["students"]
    assert (student["points"], student["is_late"]) == (22, True)
    assert "late" in student["remarks"][0]
