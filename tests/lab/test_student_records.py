"""Grading a class: every student gets one row and one page, whatever was handed in."""

import csv
import json
import re
import zipfile
from html.parser import HTMLParser

import pytest
from click.testing import CliRunner

from gostore.cli import main

GOOD = "class Five:\n    def say(self):\n        return 5\n"
WRONG = GOOD.replace("5\n", "4\n")
MARKUP = "<script>alert(1)</script>"
LOUD = GOOD.replace("return 5", f"raise ValueError({MARKUP!r})")


def zipped(path, files):
    with zipfile.ZipFile(path, "w") as archive:
        for name, text in files.items():
            archive.writestr(name, text)


def hand_in(inbox, student, kind):
    """Write a submission of one of ten kinds, and return the points that it deserves."""
    notebook = json.dumps({"cells": [{"cell_type": "code", "source": GOOD}]})
    match kind:
        case 0:
            handout = {"lab/lab.toml": "", "lab/checks.py": "x = 1", "lab/five.ipynb": notebook}
            zipped(inbox / f"{student}.zip", handout)
        case 1:
            zipped(inbox / f"{student}.zip", {"a.py": WRONG, "sub\\b.py": GOOD, "__MACOSX/._a.py": "", "/c.py": "x ="})
        case 2:
            (inbox / f"{student}.py").write_text(WRONG)
            (inbox / f"{student}.ipynb").write_text(notebook)
        case 3:
            (inbox / student).mkdir()
            (inbox / student / "notes.txt").write_text("Hello")
            zipped(inbox / student / "work.zip", {"five.py": GOOD})
        case 4:
            (inbox / f"{student}.zip").write_bytes(b"PK\x03\x04 torn")
        case 5:
            (inbox / f"{student}.pdf").write_bytes(b"%PDF-1.7\n")
        case 6:
            (inbox / f"{student}.ipynb").write_text("{")
        case 7:
            (inbox / f"{student}.py").write_text(LOUD)
        case 8:
            zipped(inbox / f"{student}.zip", {"essay.docx": "text"})
        case 9:
            (inbox / f"{student}.py").write_text("")
    return 4 if kind < 4 else 0


class Page(HTMLParser):
    def __init__(self, file):
        super().__init__()
        self.tags, self.text = set(), ""
        self.feed(file.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attributes):
        self.tags.add(tag)

    def handle_data(self, data):
        self.text += data


def grade(five, inbox, *options):
    table = inbox / "grades.csv"
    words = ["lab", "grade", "20", inbox, "--labs", five.folder.parent, "--jobs", "1", "--csv", table, *options]
    result = CliRunner().invoke(main, [*map(str, words)])
    assert result.exit_code in (0, 1), result.output
    with table.open(encoding="utf-8-sig", newline="") as lines:
        return list(csv.DictReader(lines)), result


@pytest.fixture
def inbox(tmp_path):
    (tmp_path / "inbox").mkdir()
    return tmp_path / "inbox"


@pytest.mark.slow
@pytest.mark.parametrize("count", [10, 100])
def test_every_student_gets_a_row_and_a_page(five, inbox, count):
    expected = {f"s{number}": hand_in(inbox, f"s{number}", number % 10) for number in range(count)}
    rows, _ = grade(five, inbox, "--feedback", inbox / "pages")
    assert len(rows) == count
    assert {row["student"]: int(row["points"]) for row in rows} == expected
    assert len(list((inbox / "pages").iterdir())) == count
    for row in rows:
        page = Page(inbox / "pages" / f"{row['student']}.html")
        assert f"{row['points']} of 4 points" in page.text
        assert ("could not be graded" in page.text) == bool(row["error"]) == (row["student"][-1] in "45689")
        assert (MARKUP in page.text) == row["student"].endswith("7")
        assert page.tags.isdisjoint({"script", "link", "img"})
        assert str(inbox) not in page.text


def test_outputs_in_the_folder_are_not_students(five, inbox):
    (inbox / "ann.py").write_text(WRONG)
    grade(five, inbox, "--feedback", inbox / "old")
    (inbox / "grades.csv").rename(inbox / "first.csv")
    rows, _ = grade(five, inbox)
    assert [row["student"] for row in rows] == ["ann"]


def test_a_feedback_folder_around_the_submissions_hides_no_student(five, inbox):
    (inbox / "ann.py").write_text(WRONG)
    (inbox / "bo.pdf").write_bytes(b"%PDF-1.7\n")
    rows, _ = grade(five, inbox, "--feedback", inbox.parent)
    assert [row["student"] for row in rows] == ["ann", "bo"]


def test_gradescope_gets_the_best_file_of_one_student_who_has_added_notes(five, inbox, tmp_path):
    zipped(inbox / "work.zip", {"a.py": WRONG, "b.py": GOOD})
    (inbox / "notes.txt").write_text("Hello")
    grade(five, inbox, "--gradescope", tmp_path / "results.json")
    results = json.loads((tmp_path / "results.json").read_text())
    assert sum(test["score"] for test in results["tests"]) == 4


def test_names_stay_text_and_pages_do_not_collide(five, inbox, tmp_path):
    for name in ("=1+1", "a&b", "a b", "A+b", "nul_"):
        (inbox / f"{name}.pdf").write_bytes(b"%PDF")
    (inbox / "ann.py").write_text("")
    rows, _ = grade(five, inbox, "--feedback", tmp_path / "pages")
    assert "'=1+1" in [row["student"] for row in rows]
    names = {page.name.casefold() for page in (tmp_path / "pages").iterdir()}
    assert len(names) == len(rows) == 6
    assert all(re.fullmatch(r"[\w.-]+\.html", name) for name in names)


def test_a_copied_solution_is_remarked_on_in_every_output(five, inbox, tmp_path):
    (five.folder / "reference.py").write_text(GOOD)
    (five.folder / "second.py").write_text(GOOD.replace("5\n", "2 + 3\n"))
    (inbox / "ann.py").write_text(GOOD)
    (inbox / "bo.py").write_text(WRONG)
    rows, result = grade(five, inbox, "--feedback", tmp_path / "pages", "--junit", tmp_path / "junit.xml")
    assert list(rows[0])[-8:-2] == ["error", "student", "inconclusive", "remarks", "name", "roster_id"]
    outputs = [rows[0]["remarks"], result.stderr, Page(tmp_path / "pages/ann.html").text]
    for text in [*outputs, (tmp_path / "junit.xml").read_text()]:
        assert "a copy of the lab's own reference.py" in text
    assert "copy" not in rows[1]["remarks"]


def test_a_pattern_joins_the_files_of_a_student(five, inbox):
    (inbox / "leeann_1011_5011_first.py").write_text(WRONG)
    (inbox / "leeann_LATE_1011_5012_try_2_3_.py").write_text(GOOD)
    (inbox / "leeann_1011_5013_notes.pdf").write_bytes(b"%PDF")
    (inbox / "wubo_1012_5014_essay.pdf").write_bytes(b"%PDF")
    (inbox / "mailed.py").write_text(WRONG)
    rows, result = grade(five, inbox, "--student-pattern", r"_(\d+)_\d+_")
    assert {row["student"]: row["points"] for row in rows} == {"1011": "4", "1012": "0", "mailed": "0"}
    assert "leeann_1011_5011_first.py has 0 of 4 points, and does not count" in rows[0]["remarks"]
    assert f"finds no student in {inbox / 'mailed.py'};" in result.stderr


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--student-pattern", "("], "not a regular expression"),
        (["--student-pattern", r"\d+"], "expected one group"),
        (["--feedback", "pages"], "is not a feedback page"),
    ],
)
def test_bad_options_are_refused_before_grading(five, inbox, monkeypatch, options, message):
    monkeypatch.chdir(inbox.parent)
    (inbox / "ann.py").write_text(GOOD)
    (inbox.parent / "pages").mkdir()
    (inbox.parent / "pages/ann.html").write_text("my own notes")
    result = CliRunner().invoke(main, ["lab", "grade", "20", "inbox", "--labs", str(five.folder.parent), *options])
    assert result.exit_code == 2
    assert message in result.output
    assert (inbox.parent / "pages/ann.html").read_text() == "my own notes"
