"""Seeds that are derived from the commit, so that each change is also tested with new runs."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Any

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


def a_third_of(cases: int | Iterable[Any]) -> list[Any]:
    """Parameters of a test; a number stands for so many seeds.

    ``make test-all`` runs a third of them, another one for each commit, and ``make slow`` the rest.
    """
    third = of_this_commit(1)[0] % 3
    return [
        pytest.param(
            *(case if isinstance(case, tuple) else (case,)), marks=[] if place % 3 == third else pytest.mark.slow
        )
        for place, case in enumerate(range(cases) if isinstance(cases, int) else cases)
    ]
