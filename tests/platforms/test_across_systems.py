"""Linux beside Windows (under Wine) and the imitation of macOS: equal traces, stored clusters, shared classrooms."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

pytestmark = [pytest.mark.platforms, pytest.mark.processes]

ROOT = Path(__file__).parents[2]
PEER = "tests/platforms/peer.py"
PYTHONS = {
    "linux": [sys.executable],
    "windows": [str(ROOT / ".ci" / "wine")],
    "macos": [sys.executable, "-m", "tests.platforms.macos"],
}


def run(system: str, *arguments: object) -> Any:
    """Run Python on a system, and return the JSON in the last line of its output."""
    command = [*PYTHONS[system], *map(str, arguments)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False, timeout=550)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(next(line for line in reversed(done.stdout.splitlines()) if line.strip()))


@pytest.fixture
def shared() -> Iterator[str]:
    """The relative path of an empty directory in the checkout, which is all that Wine sees."""
    (ROOT / "build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as folder:
        yield Path(folder).relative_to(ROOT).as_posix()


@pytest.mark.parametrize("other", ["windows", "macos"])
@pytest.mark.parametrize("seed", [1, 2])
def test_a_seed_gives_the_same_run_to_the_nanosecond(shared: str, other: str, seed: int) -> None:
    """Every callback, fault and message is equal, with its bytes. The lines of a trace have times in nanoseconds.

    The hash covers each time exactly. The C library of Windows rounds some powers and logarithms differently, which
    changes the last bit of a time, and with it the hash of seed 2. The imitation of macOS uses the library of Linux.
    """
    systems = ("linux", other)
    hashes = [run(system, PEER, "simulate", seed, 30, f"{shared}/{system}") for system in systems]
    expected, actual = ((ROOT / shared / system).read_text("utf-8").splitlines() for system in systems)
    assert len(expected) > 10_000
    for expected_line, line in zip(expected, actual, strict=True):
        assert line == expected_line
    assert hashes[0] == hashes[1] or other == "windows"


@pytest.mark.smoke
@pytest.mark.parametrize("other", ["windows", "macos"])
def test_a_run_without_a_difference_in_rounding_has_the_same_hash(other: str) -> None:
    command = ["-m", "gostore.cli", "sim", "--nodes=5", "--seconds=5", "--faults=swarm", "--seed=4", "--json"]
    assert run(other, *command)["trace_sha256"] == run("linux", *command)["trace_sha256"]


@pytest.mark.smoke
def test_the_default_latencies_on_windows_equal_those_on_linux_to_the_last_bit() -> None:
    program = "from gostore.sim.machines.links import Link; print(list(Link().quantiles))"
    assert run("windows", "-c", program) == run("linux", "-c", program)


KILLS_STARTING_CHILDREN = """
import subprocess, sys, time
for delay_ms in range(60):  # each child is killed at another point of its start
    child = subprocess.Popen([sys.executable, "-c", "pass"], creationflags=subprocess.CREATE_NO_WINDOW)
    time.sleep(delay_ms / 1000)
    child.kill()
    child.wait()
sys.exit(3)
"""


def test_a_windows_command_ends_although_it_killed_starting_children() -> None:
    command = [*PYTHONS["windows"], "-c", KILLS_STARTING_CHILDREN]
    assert subprocess.run(command, cwd=ROOT, capture_output=True, check=False, timeout=550).returncode == 3


@pytest.mark.smoke
def test_a_stored_cluster_is_copied_to_windows_and_back(shared: str) -> None:
    assert run("linux", PEER, "visit", f"{shared}/a", "1") == ["1"]
    shutil.copytree(ROOT / shared / "a", ROOT / shared / "b")
    assert run("windows", PEER, "visit", f"{shared}/b", "2") == ["1", "2"]
    shutil.copytree(ROOT / shared / "b", ROOT / shared / "c")
    assert run("linux", PEER, "visit", f"{shared}/c", "3") == ["1", "2", "3"]


def test_a_cluster_created_on_windows_opens_in_place_elsewhere(shared: str) -> None:
    assert run("windows", PEER, "visit", shared, "1") == ["1"]
    assert run("linux", PEER, "visit", shared, "2") == ["1", "2"]
    assert run("macos", PEER, "visit", shared, "3") == ["1", "2", "3"]


@pytest.mark.parametrize(("teacher", "student"), [("linux", "windows"), ("windows", "linux")])
def test_a_student_joins_a_classroom_on_another_system(shared: str, teacher: str, student: str) -> None:
    command = [*PYTHONS[teacher], PEER, "teach", f"{shared}/done"]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as room:
        try:
            assert run(student, PEER, "join", json.loads(room.stdout.readline())) == "joined"
        finally:
            (ROOT / shared / "done").touch()
        assert json.loads(room.stdout.readline()) is True
