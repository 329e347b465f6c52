"""``gostore sim --faults full --leases`` and ``--failover`` find planted bugs, on seeds that pass without them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any
from unittest.mock import patch

import pytest

import gostore as gs
from gostore.experiments.soak import SoakPlan, run_one
from gostore.store.api.lease_records import LEASES
from gostore.store.client import watch
from gostore.store.client.coordination import locks
from gostore.store.client.coordination.leases import Lease
from gostore.store.client.watching.positions import ShardPosition, shard_text
from gostore.store.db import lease_keeper, state_machine
from gostore.store.db.lease_keeper import LeaseKeeper

PLAN = SoakPlan(3, 8.0, "full", shards=2, leases=True)
FAILOVER = SoakPlan(3, 8.0, "full", shards=2, failover=True)
SLOW_NETWORK = SoakPlan(3, 8.0, "full", leases=True, latency_s=0.2)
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


def one_deadline_for_an_expiry() -> Any:
    """An expiry reads shard after shard within one deadline, and begins again when that has passed."""
    original = lease_keeper.read_attachments

    async def read(shards: Any, lease: str, numbers: list[int], turn: Any) -> Any:
        deadline_s = asyncio.get_running_loop().time() + lease_keeper.ATTEMPT_S
        for number in numbers:
            async for found in original(shards, lease, [number], lambda _: nullcontext(deadline_s)):
                yield found

    return patch.object(lease_keeper, "read_attachments", read)


def repeated_fencing_token() -> Any:
    """The counter of tokens expires with the lease of the last contender."""
    original = locks._Contender._join

    async def join(self: Any, t: Any, value: Any, lease: Lease) -> int:
        token = await original(self, t, value, lease)
        t.set(locks.CONTAINER, self._counter, token, lease=lease)
        return token

    return patch.object(locks._Contender, "_join", join)


def renewal_after_a_reported_loss() -> Any:
    """``wait_lost`` only reports, so the lease of a leader that has stepped down is renewed after the outage."""

    async def wait_lost(self: Lease) -> None:
        loop = asyncio.get_running_loop()
        while not self._ended.is_set() and loop.time() < self._safe_until_s:  # noqa: ASYNC110
            await asyncio.sleep(min(self._safe_until_s - loop.time(), 0.1))

    return patch.object(Lease, "wait_lost", wait_lost)


def position_skips_the_rest_of_its_version() -> Any:
    def text(shard: int, position: ShardPosition) -> str:
        return shard_text(shard, ShardPosition(position.version + bool(position.skip)))

    return patch.object(watch, "shard_text", text)


def position_repeats_its_version() -> Any:
    return patch.object(watch, "shard_text", lambda shard, position: shard_text(shard, position._replace(skip=0)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "plan", "finding"),
    [
        (early_expiry_after_a_leader_change, PLAN, "early expiry"),
        (lease_lost_in_a_snapshot, PLAN, "early expiry"),
        (one_deadline_for_an_expiry, SLOW_NETWORK, "expiry"),
        (repeated_fencing_token, PLAN, "fencing"),
        (renewal_after_a_reported_loss, FAILOVER, "election: nobody can lead"),
        (position_skips_the_rest_of_its_version, FAILOVER, "position: the orders"),
        (position_repeats_its_version, FAILOVER, "position: customer"),
    ],
)
def test_the_soak_finds_the_bug(bug: Callable[[], Any], plan: SoakPlan, finding: str) -> None:
    with bug():
        rows = (run_one(seed, plan) for seed in SEEDS)
        row = next((row for row in rows if any(text.startswith(finding) for text in row["violations"])), None)
        assert row is not None
        with gs.replay(row["token"]) as replayed:
            assert replayed.run.violations == row["violations"]
    print(f"{bug.__name__}: seed {row['seed']}")
    assert run_one(row["seed"], plan)["violations"] == []


def test_the_workload_exercises_leases_the_lock_and_failover() -> None:
    row = run_one(1, SoakPlan(3, 3.0, "none", shards=2, leases=True, failover=True), hashed=False)
    assert row["violations"] == []
    assert all(row["coverage"][name] for name in ("renewals", "watched_expiries", "lock_acquisitions"))
    assert all(row["coverage"][name] for name in ("consumer_restarts", "leaderships"))
