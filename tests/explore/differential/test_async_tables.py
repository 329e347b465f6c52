"""The model checker agrees with the reference explorer on tables whose state is in a suspended frame."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import FAMILIES, generate
from tests.support.seeds import of_this_commit


def compare_async(seeds) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        table = replace(generate(seed), is_async=True)
        report = compare(table, seed)
        assert not report.kind, f"seed {seed}: {report.kind}: {report.details}\n{table}"
        outcomes[report.outcome] += 1
    return outcomes


@pytest.mark.slow
def test_async_tables_have_the_verdicts_of_the_reference():
    outcomes = compare_async(range(2 * len(FAMILIES)))
    assert all(outcomes[kind] for kind in ("holds", "violated", "same states")), outcomes


@pytest.mark.sweep
@pytest.mark.parametrize("first", of_this_commit(1))
def test_async_tables_on_the_seeds_of_this_commit(first):
    compare_async(range(first, first + 6 * len(FAMILIES)))
