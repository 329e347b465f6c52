"""CI fails if a stage fails or a test is left out, and the markers choose the cases that they name."""

import os
import re
import shutil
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


@pytest.fixture
def ci(tmp_path):
    """Return a function that runs ``.ci/run`` in a small repository, with a make that only logs its targets.

    The function returns the exit status, the outcomes in the table, and the stages that have run.
    """
    if sys.platform != "linux":
        pytest.skip("CI runs on Linux")
    clone, log = tmp_path / "clone", tmp_path / "log"
    shutil.copytree(ROOT / ".ci", clone / ".ci")
    (clone / ".gitignore").write_text("build/\n")
    commit = "git -c user.name=Test -c user.email=test@example.org commit --quiet --message first"
    subprocess.run(f"git init --quiet && git add . && {commit}", shell=True, cwd=clone, check=True)
    programs = dict.fromkeys(["apt-get", "sudo", "etcd"], "true")
    programs["micromamba"] = f'echo "$@" >>{tmp_path / "installed"}'
    programs["make"] = (
        f'echo "$1" >>{log}; [ "$1" != "$INTERRUPTED" ] || kill -INT $PPID; case " $FAILING " in *" $1 "*) exit 2; esac'
    )
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (tmp_path / name).chmod(0o755)

    def ci(*arguments, **plan):
        log.write_text("")
        environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"} | plan
        command = [clone / ".ci/run", *arguments]
        run = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        return run.returncode, dict(re.findall(r"^make (\S+) +(\w+)", run.stdout, re.M)), log.read_text().split()[1:]

    return ci


@pytest.mark.parametrize("failing", [[], ["test", "types"]])
def test_ci_runs_every_stage_and_names_each_that_fails(ci, failing):
    status, outcomes, ran = ci(FAILING=" ".join(failing))
    assert list(outcomes) == ran == ["test", "lint", "types", "front-end", "test-rest"]
    assert [stage for stage in outcomes if outcomes[stage] != "passed"] == failing
    assert status == bool(failing)


def test_seaweedfs_is_installed_only_for_the_slow_tests(ci, tmp_path):
    path = f"{tmp_path}:{os.defpath}"  # without a SeaweedFS of this machine
    assert ci("test", PATH=path)[0] == 0
    assert not (tmp_path / "installed").exists()
    assert ci("test", "slow TESTS=tests/sim", PATH=path)[0] == 0
    assert (tmp_path / "installed").exists() == (shutil.which("weed", path=path) is None)


def test_a_release_resumes_with_the_stages_that_have_not_passed_with_this_source(ci, tmp_path):
    stages = ["test", "test-rest", "slow", "sweeps"]
    release = ["--resume", "build/release.txt", *stages]
    all_passed = dict.fromkeys(stages, "passed")
    assert ci(*release, FAILING="test", INTERRUPTED="slow") == (130, {}, ["test", "test-rest", "slow"])
    assert ci(*release) == (0, all_passed, ["test", "slow", "sweeps"])
    assert ci(*release) == (0, all_passed, [])
    for changed in ("new_module.py", ".gitignore"):
        with (tmp_path / "clone" / changed).open("a") as file:
            file.write("# a change\n")
        assert ci(*release) == (0, all_passed, stages)
