"""CI fails if a stage fails or a test is left out, and the markers choose the cases that they name."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

TWO_TESTS = "def test_a(): {}\ndef test_a_too(): pass"
THREE_CASES = "@pytest.mark.{}\n@pytest.mark.parametrize('n', [1, 2, 12])\ndef test_a(n): pass"


def run_pytest(folder, source, *options):
    (folder / "test_it.py").write_text(f"import pytest\n{source}\n", encoding="utf-8")
    plugins = ["-p", "tests.support.complete_run", "-p", "tests.support.slow_cases", "-p", "xdist.plugin"]
    command = [sys.executable, "-m", "pytest", "-rA", "-m", "not slow", *plugins, *options]
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


def passed_in(run):
    assert run.returncode == 0, run.stdout + run.stderr
    return re.findall(r"^PASSED test_it.py::(.*)", run.stdout, re.M)


INCOMPLETE = {
    "skipped test": (TWO_TESTS.format("pytest.skip('no tool')"), [], "no tool. Install"),
    "skipped module": ("pytest.skip('no tool', allow_module_level=True)", [], "no tool. Install"),
    "deselected": (TWO_TESTS.format("pass"), ["-n1", "-k", "too"], "1 tests were deselected"),
    "early exit": (TWO_TESTS.format("pytest.exit('enough', returncode=0)"), [], "2 of 2 tests did not run"),
    "unknown case": (THREE_CASES.format("slow_except('3')"), [], "slow_except names ['3']"),
}


@pytest.mark.parametrize(("source", "options", "message"), INCOMPLETE.values(), ids=INCOMPLETE)
def test_an_incomplete_run_fails(tmp_path, source, options, message):
    run = run_pytest(tmp_path, source, *options)
    assert run.returncode != 0
    assert message in run.stdout


def test_an_expected_skip_passes(tmp_path):
    source = TWO_TESTS.format("pytest.skip('this file system has no generations')")
    assert passed_in(run_pytest(tmp_path, source, "-n1")) == ["test_a_too"]


def test_only_the_listed_test_counts_as_already_run(tmp_path):
    (tmp_path / "list").write_text("test_it.py::test_a\n", encoding="utf-8")
    assert passed_in(run_pytest(tmp_path, TWO_TESTS.format("pass"), "--already-run=list")) == ["test_a_too"]


@pytest.mark.parametrize(("marker", "quick"), [("slow_for('1')", [2, 12]), ("slow_except('1')", [1])])
def test_a_marker_makes_single_cases_slow(tmp_path, marker, quick):
    assert passed_in(run_pytest(tmp_path, THREE_CASES.format(marker))) == [f"test_a[{n}]" for n in quick]


@pytest.mark.skipif(sys.platform != "linux", reason="CI runs on Linux")
@pytest.mark.parametrize("failing", [[], ["test", "types"]])
def test_ci_runs_every_stage_and_names_each_that_fails(tmp_path, failing):
    programs = dict.fromkeys(["apt-get", "sudo", "etcd"], "true")
    programs["make"] = f'case " {" ".join(failing)} " in *" $1 "*) exit 2; esac'
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (tmp_path / name).chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    run = subprocess.run([ROOT / ".ci/run"], env=environment, capture_output=True, text=True, check=False)
    outcomes = dict(re.findall(r"^make (\S+): (\w+)", run.stdout, re.M))
    assert list(outcomes) == ["test", "lint", "types", "front-end", "test-rest"]
    assert [stage for stage in outcomes if outcomes[stage] != "passed"] == failing
    assert run.returncode == bool(failing)
