"""Compares the checkers of the weak consistency models with their definitions, on random small histories."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest

import gostore as gs
from gostore.check.consistency.checker import check_consistency
from gostore.check.consistency.hierarchy import implies
from gostore.check.initial_value import MODELS_OWN
from tests.support.brute_force import compare
from tests.support.weak_consistency import DEFINITIONS, Semantics, history_of, random_operations

MODELS = ("register", "key_value", "set", "log", "counter")


@pytest.mark.slow_for("causal-250")
@pytest.mark.parametrize("cases", [250, pytest.param(1_500, marks=pytest.mark.sweep)])
@pytest.mark.parametrize("consistency", DEFINITIONS)
def test_the_verdict_agrees_with_the_definition(consistency, cases):
    def outcomes(rng):
        model = rng.choice(MODELS)
        ops = random_operations(rng, model, rng.randint(4, 6))
        result = check_consistency(history_of(model, ops), model, consistency, initial=MODELS_OWN, explained=False)
        return result.outcome, "holds" if DEFINITIONS[consistency](Semantics(model), ops) else "violated"

    compare(cases, outcomes)


@pytest.mark.parametrize("consistency", DEFINITIONS)
def test_a_counterexample_violates_the_model_and_needs_each_of_its_reads(consistency):
    checked = 0
    for seed in range(150):
        rng = Random(seed)
        model = rng.choice(("register", "key_value", "set", "log"))
        semantics, ops = Semantics(model), random_operations(rng, model, 6)
        violation = check_consistency(history_of(model, ops), model, consistency, initial=MODELS_OWN).violation
        if violation is None or any(op.kind == "cas" for op in ops):
            continue

        def holds_with(reads, semantics=semantics, ops=ops):
            return DEFINITIONS[consistency](semantics, [o for o in ops if semantics.is_update(o) or o.number in reads])

        reads = {number for number in violation.needed if not semantics.is_update(ops[number])}
        assert violation.minimal
        assert not holds_with(reads), seed
        for read in reads:  # the updates that it does not need may or may not have happened
            kept = [op for op in ops if semantics.is_update(op) or op.number in reads - {read}]
            lifted = [replace(op, done=op.number in violation.needed) for op in kept]
            assert DEFINITIONS[consistency](semantics, lifted), seed
        checked += 1
    assert checked >= 8


@pytest.mark.slow
def test_the_strongest_model_agrees_with_the_single_checks():
    strongest = set()
    for seed in range(120):
        rng = Random(seed)
        model = rng.choice(MODELS)
        history = history_of(model, random_operations(rng, model, 9))
        answer = gs.check(history, consistency="strongest")
        single = {name: gs.check(history, consistency=name).outcome for name in answer.models}
        assert {name: one.outcome for name, one in answer.models.items()} == single, seed
        holding = [name for name, outcome in single.items() if outcome == "holds"]
        assert all(single[weaker] == "holds" for name in holding for weaker in single if implies(name, weaker)), seed
        assert bool(answer) == bool(holding)
        strongest.add(answer.consistency)
    assert strongest >= {"linearizable", "sequential", "causal", "read-your-writes", "monotonic-reads", ""}
