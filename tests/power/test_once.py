"""One effect of each request: the checks see it when another log decides about a late attempt.

This is the mistake that a directory which was made again can bring out: its log knows nothing of the request.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest.mock import patch

import pytest

from gostore.store.fs.namespace.sharding import NamespaceShards
from gostore.store.fs.namespace.transactions import Transactions
from tests.support import seeds
from tests.support.late_writes import CHANGES, FAULTS, REQUESTS, wrong_after

SEEDS_MAX = 50


@contextmanager
def decided_where_the_path_leads() -> Iterator[None]:
    """A repeated write whose directory was made again is decided in the log of the new one."""

    def begin_in(_: Transactions, __: Any, writes: Sequence[Any]) -> list[Any]:
        return list(writes)

    def directory_id(_: NamespaceShards, __: Any, new_id: Any) -> Any:
        return new_id()

    with ExitStack() as stack:
        stack.enter_context(patch.object(Transactions, "_begin_in", begin_in))
        stack.enter_context(patch.object(NamespaceShards, "directory_id", directory_id))
        yield


def drawn(seed: int) -> dict[str, Any]:
    rng = random.Random(f"late {seed}")
    return {
        "request": rng.choice(list(REQUESTS)),
        "fault": rng.choice(FAULTS),
        "change": rng.choice(list(CHANGES)),
        "moment": rng.randrange(8),
        "busy": rng.random() < 0.5,
        "forgotten": rng.random() < 0.2,
    }


@pytest.mark.slow
def test_a_repeated_write_whose_directory_was_made_again_is_found() -> None:
    for seed in range(SEEDS_MAX):
        with decided_where_the_path_leads():
            wrong = wrong_after(seed, **drawn(seed))
        if any("committed twice" in one for one in wrong) and not wrong_after(seed, **drawn(seed)):
            return
    pytest.fail(f"not found in {SEEDS_MAX} seeds")


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds.first_then_sweep(seeds.COUNT))
def test_a_request_has_one_effect_on_new_seeds(seed: int) -> None:
    assert wrong_after(seed, **drawn(seed)) == [], drawn(seed)
