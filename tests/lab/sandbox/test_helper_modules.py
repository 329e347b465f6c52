"""A submission in an archive may import the archive's other modules."""

import io
import tarfile
import zipfile
from pathlib import Path

import pytest

from gostore.lab import load_lab
from gostore.lab.library.library_use import FOLDER, copied_entries
from gostore.lab.reports import grade_file
from gostore.lab.submissions import extract_class_source

pytestmark = pytest.mark.processes

LABS = Path(__file__).parents[3] / "labs"
MAIN = "{}\n\nclass Five:\n    def say(self):\n        return {}\n"


def packed(archive, files):
    """Write a zip or tar archive, and return the path of its first file."""
    if archive.suffix == ".zip":
        with zipfile.ZipFile(archive, "w") as out:
            for name, text in files.items():
                out.writestr(name, text)
    else:
        with tarfile.open(archive, "w:gz") as tar:
            for name, text in files.items():
                member = tarfile.TarInfo(name)
                member.size = len(text.encode())
                tar.addfile(member, io.BytesIO(text.encode()))
    return archive / next(iter(files))


@pytest.mark.parametrize(
    ("name", "files"),
    [
        ("a.zip", {"five.py": MAIN.format("from sums import FIVE", "FIVE"), "sums.py": "FIVE = 5"}),
        ("a.tar.gz", {"x/five.py": MAIN.format("import b", "b.c.N"), "x/b.py": "import c", "c.py": "N = 5"}),
        (
            "a.zip",
            {
                "five.py": MAIN.format("from lib import b", "b.N"),
                "lib/__init__.py": "",
                "lib/b.py": "from .c import N",
                "lib/c.py": "N = 5",
                "unused.py": "not Python (",
            },
        ),
        ("a.zip", {"five.py": MAIN.format("import json", "json.loads('5')"), "json.py": "raise SystemExit"}),
    ],
)
def test_a_class_with_helper_modules_gets_its_points(five, tmp_path, name, files):
    row = grade_file(five, packed(tmp_path / name, files), 1, 1)
    assert (row.grade.points, row.error) == (4, "")


@pytest.mark.parametrize(
    ("helper", "reason"),
    [
        ("N = (", "sums.py, line 1: '(' was never closed"),
        ("import gostore as gs\nN = gs.algorithms.Paxos", "uses gs.algorithms.Paxos, but a lab is an exercise"),
        ("import forgotten", "forgotten"),
    ],
)
def test_a_helper_that_cannot_be_used_is_named(five, tmp_path, helper, reason):
    file = packed(tmp_path / "a.zip", {"five.py": MAIN.format("from sums import N", "N"), "sums.py": helper})
    row = grade_file(five, file, 1, 1)
    assert row.grade.points == 0
    assert reason in row.grade.checks[0].message


def test_a_file_beside_a_submission_is_not_imported(five, tmp_path):
    (tmp_path / "ann.py").write_text("N = 5")
    (tmp_path / "bob.py").write_text(MAIN.format("from ann import N", "N"))
    assert "hand in both files in a zip archive" in grade_file(five, tmp_path / "bob.py", 1, 1).error


def test_a_copied_entry_is_noticed_in_a_helper(tmp_path):
    files = {"five.py": MAIN.format("import mine", "mine"), "mine.py": (FOLDER / "paxos.py").read_text("utf-8")}
    assert copied_entries(extract_class_source(packed(tmp_path / "a.zip", files), "Five").source) == ["Paxos"]


@pytest.mark.slow
def test_a_protocol_in_two_files_is_simulated_searched_and_run_in_real_processes(tmp_path):
    lab = load_lab(LABS, "17")
    messages, mark, protocol = lab.reference.read_text("utf-8").partition("class Paxos:")
    files = {"paxos.py": f"from messages import *\n{mark}{protocol}", "messages.py": messages}
    assert grade_file(lab, packed(tmp_path / "a.zip", files), 1, 1).grade.points == lab.points_max
