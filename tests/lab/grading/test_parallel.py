"""Other processes run the last checks of a submission. That shortens the wait, and changes no mark."""

from __future__ import annotations

import os
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from gostore.common.system.process.usage import children
from gostore.lab import Lab, grade, labs_folder, load_lab
from gostore.lab.grading import parallel
from gostore.lab.grading.grader import SETS
from gostore.lab.known_bugs import mistakes_of
from gostore.lab.sandbox import client

CHECKS = """
import os
import time
from pathlib import Path

from gostore.lab import check

LOG = Path(__file__).with_name("log")


def note(what):
    with LOG.open("a") as log:
        print(os.getpid(), what, file=log)


def ask(cls, rng):
    with cls.simulate(2, rng) as cluster:
        return cluster.ask_sync("n1", "double", rng.number)


@check(points=1, hint="", once=True)
def first(cls, rng):
    # When the other process begins its second job, the grader can have the results of the first.
    for _ in range(10_000):
        if not LOG.exists() or "seed-2" in LOG.read_text():
            return
        time.sleep(0.01)
    raise AssertionError("no other process has run a check")


@check(points=2, hint="twice")
def doubles(cls, rng):
    note(f"seed-{rng.number}")
    answer = cls.run(ask, rng) if rng.number == 3 else ask(cls, rng)
    assert answer == 2 * rng.number, f"it said {answer}"
    return answer
"""

RIGHT = """
class Twice:
    def on_request(self, request):
        self.me.send("n2", "asked")
        return 2 * request.args[0]
"""


@pytest.fixture(autouse=True)
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(parallel, "START_AFTER_S", 0.0)


@pytest.fixture
def twice(tmp_path: Path) -> Lab:
    folder = tmp_path / "20_twice"
    folder.mkdir()
    (folder / "lab.toml").write_text('title = "Twice"\nclass_name = "Twice"\nkind = "protocol"\nseeds = 3\n')
    (folder / "checks.py").write_text(CHECKS)
    return load_lab(tmp_path, "20")


def shared(lab: Lab, source: str):
    """The grade with a second process that has done seed 3, and what the grader has run itself."""
    log = lab.folder / "log"
    log.write_text("")
    before = children().get(os.getpid(), [])
    found = grade(lab, source, jobs=2)
    assert set(children().get(os.getpid(), [])) <= set(before), "no process is left"
    here = [line.split()[1] for line in log.read_text().splitlines() if line.startswith(f"{os.getpid()} ")]
    log.unlink()
    return found, here


@pytest.mark.slow
def test_what_has_passed_elsewhere_counts_with_its_figure(twice: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    alone = grade(twice, RIGHT)
    (twice.folder / "checks.py").write_text("raise SystemExit('the file has changed since it was read')")
    results = []
    run = parallel.ParallelChecks.run

    def watched(self, check, subject, seed):
        results.append((seed, run(self, check, subject, seed), (twice.folder / "log").read_text()))
        return results[-1][1]

    monkeypatch.setattr(parallel.ParallelChecks, "run", watched)
    found, _ = shared(twice, RIGHT)
    seed, result, log = results[-1]
    assert (seed, result) == (3, (None, 6.0))
    assert f"{os.getpid()} seed-3" not in log
    assert found == alone
    assert (found.points, found.checks[1].value) == (3, 4.0)


@pytest.mark.slow
def test_the_first_failure_is_told_and_not_the_one_that_was_found_first(twice: Lab) -> None:
    wrong = RIGHT.replace("2 * request.args[0]", "2 * request.args[0] if request.args[0] != 2 else 0")
    found, here = shared(twice, wrong)
    assert (found.checks[1].seed, found.checks[1].message) == (2, "it said 0")
    assert here == ["seed-1", "seed-2"]
    assert found == grade(twice, wrong)


@pytest.mark.slow
def test_the_remark_on_sets_comes_from_a_scenario_that_ran_elsewhere(twice: Lab) -> None:
    unordered = RIGHT.replace('"asked"', 'hash("a")')
    assert SETS in shared(twice, unordered)[0].remarks


@pytest.mark.slow
def test_processor_time_elsewhere_counts(twice: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    passed_at = parallel.ParallelChecks._known

    def slowly(self, check, seed):
        passed = passed_at(self, check, 3) if check.name == "doubles" else None
        return passed and passed._replace(spent_s=client.SUBMISSION_S_MAX)

    monkeypatch.setattr(parallel.ParallelChecks, "_known", slowly)
    assert "all checks together took more than" in shared(twice, RIGHT)[0].checks[1].message


def test_the_grader_does_all_if_checks_cannot_travel(twice: Lab) -> None:
    lock = threading.Lock()
    checks = (replace(twice.checks[0], function=lambda cls, rng: lock.locked()), twice.checks[1])
    found, here = shared(replace(twice, checks=checks), RIGHT)
    assert (found.points, here) == (3, ["seed-1", "seed-2", "seed-3"])


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("seeds", [2, pytest.param(None, marks=pytest.mark.sweep)])
@pytest.mark.parametrize("name", ["07", "09", "12", "13"])
def test_marks_of_a_lab_do_not_depend_on_the_processors(name: str, seeds: int | None) -> None:
    lab = load_lab(labs_folder(), name)
    reference = lab.reference.read_text(encoding="utf-8")
    for source in (reference, mistakes_of(lab)[0].applied_to(reference)):
        assert grade(lab, source, seeds=seeds, jobs=2) == grade(lab, source, seeds=seeds)
