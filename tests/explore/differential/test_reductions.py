"""Symmetry reduction, and the reductions that only large searches reach, agree with the reference explorer."""

from __future__ import annotations

from collections import Counter

import pytest

from gostore.explore import end_checks
from gostore.explore.search import turns
from gostore.explore.search.live_messages import LiveMessageSearch
from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import family_of, generate
from tests.explore.differential.symmetric_tables import compare_symmetric, symmetric_table, with_a_flaw
from tests.support.seeds import first_then_sweep, of_this_commit


def symmetric_outcomes(seeds, *, is_flawed=False) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        if (made := symmetric_table(seed)) is not None:
            table, clones = made
            try:
                outcomes[compare_symmetric(with_a_flaw(table, clones, seed) if is_flawed else table, clones, seed)] += 1
            except AssertionError as error:
                raise AssertionError(f"seed {seed}: {error}") from error
    return outcomes


@pytest.mark.slow
def test_a_symmetric_table_is_accepted_and_agrees_with_the_reference():
    outcomes = symmetric_outcomes(range(21))
    assert outcomes.keys() - {"skipped", "inconclusive"} == {"same states", "holds", "violated"}


@pytest.mark.slow
def test_a_table_with_an_asymmetric_rule_is_refused_or_agrees_with_the_reference():
    assert symmetric_outcomes(range(200, 214), is_flawed=True)["refused"]


@pytest.mark.slow
@pytest.mark.parametrize("first", first_then_sweep(4))
def test_symmetry_agrees_with_the_reference_on_the_seeds_of_this_commit(first):
    assert not symmetric_outcomes(range(first, first + 28))["refused"]
    symmetric_outcomes(range(first, first + 14), is_flawed=True)


@pytest.fixture
def reduced_searches(monkeypatch):
    """Let the network with duplicates finish first, as in a large search, and collect the reduced searches."""
    searches = []

    def record(*args):
        searches.append(LiveMessageSearch(*args))
        return searches[-1]

    monkeypatch.setattr(end_checks, "LiveMessageSearch", record)
    monkeypatch.setattr(turns, "SMALL_LIMIT", 0)
    monkeypatch.setattr(
        turns.Race, "turn_of", lambda _, search, other: 2_000 if search.rules.network == "growing" else 1
    )
    return searches


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in of_this_commit(4))])
def test_dropping_dead_messages_hides_no_deadlock(reduced_searches, first):
    for seed in range(first, first + 56):
        table = generate(seed)
        if table.channels == "lossy" and family_of(seed) in ("waiting", "register", "agreement"):
            report = compare(table, seed)
            assert not report.kind, f"seed {seed}: {report}"
    assert first or any(search.complete for search in reduced_searches)
