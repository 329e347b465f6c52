"""Seeds with the faults that the services promise to survive: two of them always, a hundred in `make sweeps`.

`make sweeps` also runs some with all faults, on seeds that follow from the commit. `make soak` runs far more.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Mapping

import pytest

from gostore.experiments.replay import Token
from gostore.experiments.simulation import run_seed
from tests.support import seeds

QUICK = range(1, 3)
SLOW = range(3, 101)
ENOUGH = {
    "fault_kill": 30, "fault_power_cut": 30, "fault_loss": 20, "fault_duplicate": 20, "fault_reorder": 20,
    "fault_delay": 20, "fault_slow_disk": 20, "fault_skew": 20, "torn_tails": 5, "repairs": 20, "conflict": 50,
    "suspect": 100, "refute": 100, "master": 100, "raft_leader": 500, "raft_snapshot": 100,
    "raft_configuration": 500, "commit": 5_000, "operations": 5_000,
}  # fmt: skip
"""A quiet run proves nothing: what must have happened at least so often in all runs together."""
MORE = range(101, 161)
"""What is rare may happen seldom in a hundred seeds: more are run, with crashes only, until it has happened enough."""


@functools.cache
def survive(seed: int, profile: str) -> Mapping[str, int]:
    """Check one run, and return how often each kind of event has happened in it."""
    run = run_seed(seed, seconds=8.0, faults=profile, db={"shards": 4})
    assert run.violations == [], run.replay
    assert run.unknown == [], run.replay
    assert run.coverage["operations"] > 20
    assert run.coverage["commit"] > 20
    return run.coverage


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*QUICK, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in SLOW)])
def test_the_faults_that_are_survived(seed: int) -> None:
    survive(seed, "promised")


@pytest.mark.sweep
@pytest.mark.timeout(3_600)  # In a process that has not run the test above, this one simulates its seeds too.
def test_the_runs_contain_enough_of_each_fault_and_event() -> None:
    runs = [(seed, "promised") for seed in (*QUICK, *SLOW)] + [(seed, "crash") for seed in MORE]
    missing = Counter(ENOUGH)
    for seed, profile in runs:
        missing -= Counter(survive(seed, profile))
        if not missing:
            break
    assert not missing, "these have happened too seldom"


@pytest.mark.sweep
@pytest.mark.parametrize("seed", seeds.of_this_commit())
def test_no_promise_is_broken_on_new_seeds(seed: int) -> None:
    run = run_seed(seed, seconds=20.0, faults="swarm")
    assert run.fine, f"{run.replay}\n{Token.of(run, drawn=True)}\n{run.violations + run.unknown}"
