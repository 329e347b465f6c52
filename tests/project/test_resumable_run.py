"""``make slow`` resumes where it stopped, and records costs and failures."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import resumable_run

TESTS = """
import os, pathlib, pytest, subprocess, sys

@pytest.fixture
def plan(request):
    name = request.node.callspec.id
    pathlib.Path(f"{name}.ran").touch()
    yield os.environ.get(name.upper())
    assert os.environ.get(name.upper()) != "fail in teardown"

@pytest.mark.parametrize("name", ["first", "second", "third"])
def test_case(name, plan):
    assert plan != "fail", "as planned"
    if plan == "skip":
        pytest.skip()
    if plan == "die":
        os._exit(9)
    if plan == "compute in a child":
        subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])
"""
ALL = {"first", "second", "third"}


@pytest.fixture
def run(tmp_path):
    """Return a function that runs the three tests with these plans. It returns the exit status and those that ran."""
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "test_three.py").write_text(TESTS)

    def run(*options, **plans):
        plugins = ["-p", "xdist.plugin", "-p", resumable_run.__name__, "--resume", "build/results.jsonl"]
        environment = {"PYTHONPATH": str(Path(__file__).parents[2]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [sys.executable, "-m", "pytest", *plugins, *options]
        done = subprocess.run(command, cwd=tmp_path, env=os.environ | environment | plans, check=False)
        ran = list(tmp_path.glob("*.ran"))
        for path in ran:
            path.unlink()
        return done.returncode, {path.stem for path in ran}

    return run


def test_a_killed_run_resumes_with_the_failed_and_the_unfinished_tests(run, tmp_path, capsys):
    results = tmp_path / "build" / "results.jsonl"
    assert run(SECOND="fail", THIRD="die") == (9, ALL)
    assert "as planned" in resumable_run.read_results(results)["test_three.py::test_case[second]"]["error"]
    resumable_run.print_report(results)
    assert "FAILED test_three.py::test_case[second]\n1 passed, 1 failed" in capsys.readouterr().out
    with results.open("a") as file:
        file.write('{"test": "test_three.py::test_case[third]", "outc')
    assert run() == (0, {"second", "third"})
    assert run() == (0, set())


def test_the_cpu_time_of_a_child_process_counts_for_its_test(run, tmp_path):
    assert run("-n1", SECOND="compute in a child") == (0, ALL)
    _, second, third = resumable_run.read_results(tmp_path / "build" / "results.jsonl").values()
    assert second["cpu_s"] > 0.25 > third["cpu_s"]


@pytest.mark.slow
def test_several_workers_resume_after_one_of_them_has_crashed(run, tmp_path):
    assert run("-n2", SECOND="die", THIRD="fail in teardown") == (1, ALL)
    results = resumable_run.read_results(tmp_path / "build" / "results.jsonl")
    assert sorted(result["outcome"] for result in results.values()) == ["failed", "failed", "passed"]
    assert run("-n2", SECOND="skip") == (0, {"second", "third"})
    assert run("-n2") == (0, {"second"})
    assert run("-n2") == (0, set())


@pytest.mark.slow
def test_a_change_of_the_source_runs_all_tests_again_unless_their_results_are_kept(run, tmp_path, capfd):
    assert run(THIRD="fail") == (1, ALL)
    (tmp_path / "repair.py").touch()
    assert run("--keep-results") == (0, {"third"})
    assert "2 tests have passed earlier, 2 of them with another source" in capfd.readouterr().out
    assert run() == (0, {"first", "second"})
    assert run("-k", "fourth") == (pytest.ExitCode.NO_TESTS_COLLECTED, set())
