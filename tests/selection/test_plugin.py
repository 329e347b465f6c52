"""The chosen tests run in order, within the time limit, and the summary accounts for the others."""

import re

import pytest

from tests.selection.ledger import read_ledger
from tests.selection.records import record_of

SOURCE = "gostore/core/sums.py"
FILE = "tests/core/test_numbers.py"
TESTS = """
import pytest, threading

@pytest.fixture(scope="module")
def shared(): return []

def test_dear(): pass
def test_prepare(shared): shared.append(1)
def test_unrelated(): pass
def test_dependent(shared): assert shared
def test_cheap(): pass
"""
RECORDED = {
    f"{FILE}::test_dear": (9, [f"{SOURCE}::add"]),
    f"{FILE}::test_prepare": (1, []),
    f"{FILE}::test_unrelated": (1, []),
    f"{FILE}::test_dependent": (2, [f"{SOURCE}::add"]),
    f"{FILE}::test_cheap": (1, [f"{SOURCE}::add"]),
}
AFFECTED = ["cheap", "prepare", "dependent", "dear"]


@pytest.fixture
def project(repository):
    repository.write({SOURCE: "def add(): return 1\n", FILE: TESTS})
    repository.write_record(record_of(RECORDED, repository.commit()))
    repository.commit()
    repository.replace(SOURCE, "1", "2")
    return repository


def check(project, *options, status=0):
    done = project.pytest("-p", "tests.selection.plugin", "-rp", *options)
    assert done.returncode == status, done.stdout + done.stderr
    return re.findall(r"^PASSED \S+::test_(\w+)", done.stdout, re.M), done.stdout + done.stderr


@pytest.mark.parametrize("options", [["--since=branch"], ["--since=record", "-n1"], [f"--changed={SOURCE}"]])
def test_the_affected_tests_run_cheapest_first_with_those_that_share_their_fixture(project, options):
    passed, output = check(project, *options)
    assert passed == AFFECTED
    assert "affected by the changes: 4 of 4 ran\n" in output


def test_a_test_is_compared_with_the_commit_at_which_it_was_recorded(project):
    earlier = record_of(RECORDED, project.git("rev-parse", "HEAD"))
    later = record_of({f"{FILE}::test_dear": RECORDED[f"{FILE}::test_dear"]}, project.commit(), recorded_at=1)
    project.write_record(earlier.merged_with(later))
    assert check(project, "--since=record")[0] == AFFECTED[:3]


def test_every_test_runs_in_a_clone_without_the_commit_of_the_record(project):
    project.commit()
    shallow = project.root.with_name("shallow")
    project.git("clone", "--quiet", "--depth=2", project.root.as_uri(), str(shallow))
    project.root = shallow
    passed, output = check(project, "--since=record")
    assert passed == [*AFFECTED, "unrelated"]
    assert "lacks a commit of the record" in output


def test_the_tests_that_do_not_fit_are_listed(project):
    passed, output = check(project, "--since=HEAD", "--minutes=0", "-n1")
    assert passed == []
    assert "0 of 4 ran; 4 are left" in output
    assert re.findall(r"test_(\w+)\n", (project.root / "build/tests-left.txt").read_text()) == AFFECTED


@pytest.mark.parametrize(("hang_margin_s", "status", "text"), [(600, 0, "3 of 4 ran"), (-600, 1, "Timeout")])
def test_a_running_test_is_stopped_and_fails_only_if_it_hangs(project, hang_margin_s, status, text):
    moved_deadline = f"""
import pytest, time
from tests.selection import time_limit

@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    result = yield
    if nextitem and nextitem.name == "test_dear":
        time_limit.HANG_MARGIN_S = {hang_margin_s}
        time_limit.GRACE_S = 0.2 - 600
        item.config.pluginmanager.get_plugin("time limit").deadline = time.time() + 600
    return result
"""
    project.write({"conftest.py": moved_deadline})
    project.replace(FILE, "test_dear(): pass", "test_dear(): threading.Event().wait()")
    assert text in check(project, f"--changed={SOURCE}", "--minutes=10", status=status)[1]


@pytest.mark.parametrize(
    ("deadline", "status", "outcomes"),
    [("1", pytest.ExitCode.INTERRUPTED, ["stopped"]), ("inf", 1, ["failed", "passed"]), ("", 1, ["failed", "passed"])],
)
def test_a_failure_counts_only_before_ci_interrupts_the_stage(repository, monkeypatch, deadline, status, outcomes):
    repository.write({FILE: "def test_first(): assert False\ndef test_second(): pass\n"})
    monkeypatch.setenv("CI_DEADLINE", deadline)
    assert repository.pytest("-p", "tests.selection.ledger", "--ledger=ledger").returncode == status
    assert list(read_ledger(repository.root / "ledger").values()) == outcomes


def test_a_stop_during_the_teardown_does_not_hide_a_failure(tmp_path):
    (tmp_path / "ledger").write_text("failed a\nstopped a\nfailed b\npassed b\npassed c\nstopped c\n")
    assert read_ledger(tmp_path / "ledger") == {"a": "failed", "b": "passed", "c": "stopped"}


@pytest.mark.parametrize(("option", "text"), [("--since=nowhere", "no commit"), ("--changed=no.py", "needs a file")])
def test_a_wrong_argument_is_refused(project, option, text):
    assert text in check(project, option, status=pytest.ExitCode.USAGE_ERROR)[1]
