"""The processes in which a folder of submissions is graded."""

from __future__ import annotations

import subprocess
import sys
import time
from pathlib import Path

import pytest

from gostore.lab import Lab

SLEEPS = "import time\n\nclass Five:\n    def say(self):\n        time.sleep(1000)\n"


def children_of(pid: int) -> set[Path]:
    found = set()
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            if int(stat.read_text().rpartition(")")[2].split()[1]) == pid:
                found.add(stat.parent)
        except OSError:
            pass  # it has just ended
    return found


@pytest.mark.slow
def test_they_end_with_the_command(five: Lab, tmp_path: Path) -> None:
    inbox = tmp_path / "inbox"
    inbox.mkdir()
    for name in ("ada.py", "bob.py"):
        (inbox / name).write_text(SLEEPS)
    grading = subprocess.Popen(
        [sys.executable, "-m", "gostore.cli", "lab", "grade", "20", str(inbox), "--labs", str(five.folder.parent),
         "--jobs", "2"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        while not (students := {student for worker in children_of(grading.pid) for student in
                                children_of(int(worker.name))}):  # fmt: skip
            assert grading.poll() is None
            time.sleep(0.05)
        everybody = children_of(grading.pid) | students
    finally:
        grading.kill()
        grading.wait()
    while any(process.exists() for process in everybody):
        time.sleep(0.05)
