"""Correct programs, written from the manual alone, keep their verdict in every engine.

Many of them read constants from global variables, or count with them for debugging. Each asserts its own outcomes.
"""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAMS = sorted((Path(__file__).parent / "user_programs").glob("*.py"))


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.stem)
def test_a_correct_program_is_neither_blamed_nor_refused_nor_inconclusive(program, tmp_path):
    command = [sys.executable, shutil.copy(program, tmp_path)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "Warning" not in done.stderr
