"""The model checker agrees with the reference explorer on tables that run through futures, or as a group."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import FAMILIES, generate
from tests.support.seeds import of_this_commit

VARIANTS = pytest.mark.parametrize(
    "variant",
    # The reference has no node outside the group, and so could not spend a crash on it.
    [{"has_futures": True}, {"is_typed": True, "is_grouped": True, "crashes": 0}],
    ids=["futures", "group"],
)


def compare_variant(seeds, variant) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        table = replace(generate(seed), **variant)
        report = compare(table, seed)
        assert not report.kind, f"seed {seed}: {report.kind}: {report.details}\n{table}"
        outcomes[report.outcome] += 1
    return outcomes


@pytest.mark.slow
@VARIANTS
def test_the_tables_have_the_verdicts_of_the_reference(variant):
    outcomes = compare_variant(range(len(FAMILIES)), variant)
    assert all(outcomes[kind] for kind in ("holds", "violated", "same states")), outcomes


@pytest.mark.sweep
@VARIANTS
@pytest.mark.parametrize("first", of_this_commit(1))
def test_the_tables_on_the_seeds_of_this_commit(first, variant):
    compare_variant(range(first, first + 4 * len(FAMILIES)), variant)
