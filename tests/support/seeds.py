"""Seeds that each commit has of its own, so that a change also meets runs that none before it has met."""

from __future__ import annotations

import hashlib
import math
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

import pytest

from gostore.experiments.code_version import commit

COUNT = 12
CASES_MAX = 125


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


def every(part: int, items: Sequence[pytest.Item]) -> list[pytest.Item]:
    """Keep one in ``part`` cases of each long test, different ones for each commit, and all other tests.

    A test with very many cases keeps about ``CASES_MAX`` of them, so that new labs do not prolong a run.
    """
    names = {
        item: item.nodeid.partition("[")[0]
        for item in items
        if hasattr(item, "callspec") and item.get_closest_marker("slow")
    }
    first, cases, kept = of_this_commit(1)[0], Counter(names.values()), []
    number: Counter[str] = Counter()
    for item in items:
        if (name := names.get(item)) is not None:
            number[name] += 1
            if (number[name] + first) % max(part, math.ceil(cases[name] / CASES_MAX)):
                continue
        kept.append(item)
    return kept


def sample(part: int, items: Sequence[pytest.Item]) -> list[pytest.Item]:
    """Keep the tests of one in ``part`` files, different ones for each commit. A file's tests often share a cluster."""
    files = sorted({item.path for item in items})
    kept = set(files[of_this_commit(1)[0] % part :: part])
    return [item for item in items if item.path in kept]
