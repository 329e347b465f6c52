"""``gostore sim --faults full --leases`` finds planted bugs of leases and locks, on seeds that pass without them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import pytest

import gostore as gs
from gostore.client.coordination import locks
from gostore.core.lease_records import LEASES
from gostore.experiments.soak import SoakPlan, run_one
from gostore.services.db import state_machine
from gostore.services.db.lease_keeper import LeaseKeeper

PLAN = SoakPlan(3, 8.0, "full", shards=2, leases=True)
SEEDS = range(1, 41)


def early_expiry_after_a_leader_change() -> Any:
    """A new leader counts the time to live from the grant, and so ignores the renewals at its predecessor."""
    original, granted = LeaseKeeper._start_timer, {}

    def start_timer(self: LeaseKeeper, lease: str, left_s: float) -> None:
        original(self, lease, left_s)
        if left_s and (timer := self._timers.get(lease)):
            timer.deadline_s = granted.setdefault(lease, timer.deadline_s)

    return patch.object(LeaseKeeper, "_start_timer", start_timer)


def lease_lost_in_a_snapshot() -> Any:
    """Snapshots omit the leases. So do the digests of replicas, so only a client can notice."""
    original = state_machine._pieces

    def pieces(header: Any, rows: dict[str, Any], small: Any) -> Any:
        return original(header, {name: rows[name] for name in rows if name != LEASES}, small)

    return patch.object(state_machine, "_pieces", pieces)


def repeated_fencing_token() -> Any:
    """The counter of tokens expires with the lease of the last contender."""
    original = locks._Contender._join

    async def join(self: Any, t: Any, value: Any) -> int:
        token = await original(self, t, value)
        t.set(locks.CONTAINER, self._counter, token, lease=self.lease)
        return token

    return patch.object(locks._Contender, "_join", join)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "finding"),
    [
        (early_expiry_after_a_leader_change, "early expiry"),
        (lease_lost_in_a_snapshot, "early expiry"),
        (repeated_fencing_token, "fencing"),
    ],
)
def test_the_soak_finds_the_bug(bug: Callable[[], Any], finding: str) -> None:
    with bug():
        rows = (run_one(seed, PLAN) for seed in SEEDS)
        row = next((row for row in rows if any(text.startswith(finding) for text in row["violations"])), None)
        assert row is not None
        with gs.replay(row["token"]) as replayed:
            assert replayed.run.violations == row["violations"]
    print(f"{bug.__name__}: seed {row['seed']}")
    assert run_one(row["seed"], PLAN)["violations"] == []


def test_the_workload_exercises_leases_and_the_lock() -> None:
    row = run_one(1, SoakPlan(3, 3.0, "none", shards=2, leases=True), hashed=False)
    assert row["violations"] == []
    assert all(row["coverage"][name] for name in ("renewals", "watched_expiries", "lock_acquisitions"))
