"""The reductions of large searches change no verdict, and let an invariant see exactly the reachable states."""

from __future__ import annotations

import random
from collections import Counter

import pytest

import gostore as gs
from gostore.explore.merging.merged_transitions import StateMerger
from gostore.explore.search.subsumption_search import Search
from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import generate
from tests.explore.differential.large_searches import epochs_scenario, never_reduce, reduce_early, search_results
from tests.support.seeds import of_this_commit


def further_seeds(count):
    return [pytest.param(seed, marks=pytest.mark.sweep) for seed in of_this_commit(count)]


@pytest.fixture
def counts(monkeypatch):
    """Counts the states that were set aside, and the guesses that were refuted."""
    counts = Counter()
    put_aside, begin = Search._put_aside, StateMerger.begin

    def counting_put_aside(*args):
        counts["set aside"] += (result := put_aside(*args))
        return result

    def counting_begin(merger, refuted):
        counts["refuted"] += bool(refuted)
        return begin(merger, refuted)

    monkeypatch.setattr(Search, "_put_aside", counting_put_aside)
    monkeypatch.setattr(StateMerger, "begin", counting_begin)
    return counts


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, *further_seeds(3)])
def test_reduced_searches_agree_with_the_reference_explorer(monkeypatch, first):
    reduce_early(monkeypatch)
    for seed in range(first, first + 21):
        report = compare(generate(seed), seed)
        assert not report.kind, f"seed {seed}: {report}"


def compare_with_unreduced(monkeypatch, seed, *, merges) -> str:
    spec = epochs_scenario(seed)
    with monkeypatch.context() as patches:
        never_reduce(patches)
        exact, expected = search_results(spec, 4_000)
    if exact.outcome != "holds" or exact.checked.bounds["duplicates"] == 1:
        return "skipped"
    with monkeypatch.context() as patches:
        reduce_early(patches, states=random.Random(seed).choice((8, 40, 150)), merges=merges)
        reduced, seen = search_results(spec, 200_000)
        assert reduced.outcome == "holds", f"seed {seed}: {reduced}"
        if reduced.checked.bounds["duplicates"] == 1:
            return "skipped"
        assert seen == expected, f"seed {seed}"
        forbidden = max(expected, key=lambda state: (sum(epoch + result for _, epoch, result in state), state))

        def is_allowed(nodes):
            return tuple((name, node.epoch, node.result) for name, node in nodes.items()) != forbidden

        found = gs.explore(spec, simulations=0, always=is_allowed, limit_s=600)
    assert found.outcome == "violated", f"seed {seed}: {found}"
    assert gs.replay(found.token, spec.protocol, always=is_allowed).violation == found.violation
    return "merged" if "count as one" in reduced.summary else "compared"


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, *further_seeds(3)])
@pytest.mark.parametrize("merges", [False, True])
def test_reduced_searches_reach_the_states_of_unreduced_ones(monkeypatch, counts, first, merges):
    outcomes = Counter(compare_with_unreduced(monkeypatch, seed, merges=merges) for seed in range(first, first + 12))
    if not first:
        assert counts["set aside"]
        assert not merges or (outcomes["merged"] and counts["refuted"])
