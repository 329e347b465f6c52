"""Seeds for slow tests and sweeps: further fixed ones, and new ones that are derived from the commit."""

from __future__ import annotations

import hashlib
from collections.abc import Container

import pytest

from gostore.experiments.code_version import commit

COUNT = 12


def of_this_commit(count: int = COUNT) -> list[int]:
    """The same in all processes of a test run. They are above the seeds that other tests use."""
    name = commit().rstrip("+")
    return [
        1_000_000 + int.from_bytes(hashlib.sha256(f"{name} {number}".encode()).digest()[:3], "big")
        for number in range(count)
    ]


def first_then_sweep(count: int) -> list[object]:
    """Return a test's parameters: the first seed of this commit, and for the sweeps the others, ``count`` in all."""
    first, *others = of_this_commit(count)
    return [first, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in others)]


def in_tiers(quick: Container[int], slow_below: int, end: int) -> list[object]:
    """Return the parameters: the ``quick`` seeds, slow ones below ``slow_below``, and the others for the sweeps."""
    marks = {seed: pytest.mark.slow if seed < slow_below else pytest.mark.sweep for seed in range(end)}
    return [seed if seed in quick else pytest.param(seed, marks=mark) for seed, mark in marks.items()]


def then_sweep(fixed: range, end: int) -> list[object]:
    """Return a test's parameters: the ``fixed`` seeds, and for the sweeps those that follow, up to ``end - 1``."""
    return [*fixed, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in range(fixed.stop, end))]
