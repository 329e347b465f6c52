"""A few short runs of the file operations under faults; `make sweeps` does more."""

from __future__ import annotations

from typing import Any
from unittest.mock import patch

import pytest

from gostore.store.fs.namespace.tree import Tree
from tests.support import seeds
from tests.support.files_workload import run_files


@pytest.mark.parametrize("profile", ["power", pytest.param("promised", marks=pytest.mark.slow)])
def test_no_acknowledged_file_is_lost(profile: str) -> None:
    workload = run_files(6, nodes=3, seconds=3.0, profile=profile)
    assert workload.wrong == []
    assert min(workload.done[what] for what in ("write", "append", "move", "prune", "found damaged")) > 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", [96, 36, 60, 92])
def test_lost_and_copied_disks_lose_no_acknowledged_file(seed: int) -> None:
    """With these seeds, the last intact copy of a piece was removed for a damaged one, or damaged by the test."""
    assert run_files(seed, nodes=3, seconds=3.0, profile="disks").wrong == []


@pytest.mark.sweep
@pytest.mark.parametrize("profile", ["disks", "promised"])
def test_new_seeds_lose_no_acknowledged_file(profile: str) -> None:
    """Other seeds for each commit."""
    for seed in seeds.of_this_commit(20):
        assert run_files(seed, nodes=3, seconds=3.0, profile=profile).wrong == [], f"seed {seed}, profile {profile}"


@pytest.mark.slow
def test_a_change_that_does_not_look_whether_others_were_faster_is_found() -> None:
    guarded = Tree.guard

    async def guard(*args: Any) -> tuple[list[Any], list[Any]]:
        return [], (await guarded(*args))[1]

    with patch.object(Tree, "guard", guard):
        assert any(
            "lost the acknowledged lines" in wrong
            for seed in range(1, 9)  # About every second seed has the race.
            for wrong in run_files(seed, nodes=3, seconds=3.0, profile="none", disks=False).wrong
        )
