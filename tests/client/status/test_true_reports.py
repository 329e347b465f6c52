"""The store's reports agree with its disks and state machines, also beyond the failures that it tolerates."""

from __future__ import annotations

import random

import pytest

from tests.support.store_audit import Audit
from tests.support.store_oracle import POLICIES, QUIET_S, filled_store

QUICK_SEEDS = 3


@pytest.mark.parametrize(
    "seed", [*range(QUICK_SEEDS), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(QUICK_SEEDS, 100))]
)
def test_reports_are_true_under_random_faults(seed: int) -> None:
    rng = random.Random(seed)
    with filled_store(rng.randint(7, 12), seed=seed, policy=POLICIES[seed % 3], shards=rng.randint(1, 3)) as oracle:
        fault = oracle.inject_random(rng)
        oracle.cluster.sleep_sync(QUIET_S)
        during = Audit(oracle)
        assert not during.run(), f"{fault}: {during.false}"
        oracle.end_faults()
        oracle.cluster.sleep_sync(QUIET_S)
        after = Audit(oracle)
        assert not after.run(), f"after {fault}: {after.false}"
        called_lost = {shard["shard"] for shard in during.snapshot["health"]["shards"] if shard["state"] == "lost"}
        assert called_lost <= after.stuck
