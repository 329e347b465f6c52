"""CI runs the stages that are due, keeps its time limit, and reports what it has left out."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.selection import stages
from tests.selection.records import record_of

ROOT = Path(__file__).parents[2]
LABS = ["01_clocks", "07_mutex"]


@pytest.mark.parametrize(
    ("paths", "minutes", "jobs"),
    [
        ([], 15, "commands:sample"),
        (["gostore/algorithms/paxos.py", "tests/algorithms/entries/agreement.py"], 15, "commands:sample"),
        (["docs/start/labs.md"], 15, "website:sample commands:sample"),
        (["labs/07_mutex/checks.py"], 15, "labs:07_mutex commands:sample"),
        (["labs/07_mutex/a.py", "labs/01_clocks/a.py"], 45, "labs:01_clocks commands:sample labs:07_mutex"),
        (["gostore/protocol/node.py"], 45, "commands:sample"),
        ([".ci/wine", "Makefile"], 45, "commands:sample platforms:sample commands:full platforms:full"),
    ],
)
def test_a_change_decides_the_time_limit_and_the_stages(paths, minutes, jobs):
    assert stages.plan_for(paths, 1, LABS) == (minutes, jobs.split())


def test_the_rotation_reaches_every_sample_of_every_stage(repository, monkeypatch):
    monkeypatch.setattr(stages, "ROTATION_COMMITS", 14)
    plans = []
    for _ in range(14):
        repository.commit()
        plans.append(stages.find_plan(repository.root, "HEAD"))
    assert sorted(plan.turn for plan in plans) == list(range(14))
    assert len({(*plan.jobs, plan.stage_turn % 2) for plan in plans}) == 14


def test_every_file_counts_as_changed_without_the_commit_of_the_record(repository):
    repository.write({".ci/wine": ""})
    repository.write_record(record_of({"test": (1, [])}, commit="1" * 40))
    repository.commit()
    plan = stages.find_plan(repository.root, None)
    assert plan.minutes == 45
    assert "platforms:full" in plan.jobs


FAKE_MAKE = """#!/bin/sh
echo "make $*"
case "$*" in
  $FAILING) exit 2 ;;
  $HANGING) exec tail -f /dev/null ;;
esac
"""


@pytest.fixture
def run_ci(repository):
    """Return a function that runs a copy of .ci/run with a fake make, and a time limit that it counts in seconds."""
    script = (ROOT / ".ci/run").read_text("utf-8")
    assert "minutes * 60" in script
    repository.write({".ci/run": script.replace("minutes * 60", "minutes"), "build/bin/make": FAKE_MAKE})
    for name in (".ci/run", "build/bin/make"):
        (repository.root / name).chmod(0o755)
    shutil.copytree(ROOT / "tests/selection", repository.root / "tests/selection", ignore=shutil.ignore_patterns("_*_"))
    repository.commit()

    def run(*arguments, failing="nothing", hanging="nothing"):
        path = f"{repository.root / 'build/bin'}{os.pathsep}{os.environ['PATH']}"
        environment = os.environ | {"PATH": path, "PYTHON": sys.executable, "FAILING": failing, "HANGING": hanging}
        command = [repository.root / ".ci/run", "--base", "HEAD", *arguments]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    return run


def test_a_failed_stage_fails_the_run_but_not_the_other_stages_and_only_it_is_repeated(run_ci):
    status, output = run_ci("--all", "static", "tests", "tab", "--shard", "2/8", failing="lint*")
    assert status == 1
    assert re.findall(r"^(\w+):full (passed|FAILED)", output, re.M) == [
        ("static", "FAILED"),
        *((stage, "passed") for stage in ("tests", "tab", "setup")),
    ]
    assert "make rotation EVERY=8 TURN=2 MINUTES=\n" in output
    status, output = run_ci("--all", "static", "tests", "tab", "--shard", "2/8")
    assert (status, re.findall(r"^make .*", output, re.M)) == (0, ["make lint types front-end"])


@pytest.mark.slow
@pytest.mark.parametrize(("stage", "hanging", "status"), [("website", "docs*", 0), ("static", "lint*", 1)])
def test_the_time_limit_stops_a_stage_and_fails_only_a_required_one(run_ci, stage, hanging, status):
    actual, output = run_ci("--minutes", "30", stage, "tab", hanging=hanging)
    assert actual == status, output
    assert re.search(rf"^{stage}:\w+ .*was stopped at the time limit", output, re.M)
    assert "tab:sample was left out" in output


@pytest.mark.parametrize(
    ("stage", "ends_at", "status", "outcome"),
    [("website", 0, 1, "FAILED after"), ("website", 9000, 0, "was stopped"), ("static", 9000, 1, "FAILED: it was")],
)
def test_a_stage_that_gives_up_at_the_deadline_counts_as_stopped(run_ci, repository, stage, ends_at, status, outcome):
    make = f"#!/bin/sh\ncase $1 in docs | lint) echo {ends_at} >build/now; exit 2 ;; esac\n"
    repository.write({"build/now": "0", "build/bin/date": "#!/bin/sh\ncat build/now\n", "build/bin/make": make})
    (repository.root / "build/bin/date").chmod(0o755)
    actual, output = run_ci("--minutes", "9000", stage)
    assert actual == status, output
    assert re.search(rf"^{stage}:\w+ {outcome}", output, re.M)


@pytest.mark.parametrize("arguments", ["nothing", "tab:some", "--minutes 0", "--minutes", "--all --shard 9/8"])
def test_a_wrong_argument_is_refused(run_ci, arguments):
    status, output = run_ci(*arguments.split())
    assert status == 2
    assert "Usage: " in output
