"""Each planted bug violates the problem of its entry, in a scenario that the unchanged entry passes."""

from __future__ import annotations

import re
from random import Random

import pytest

import gostore as gs
from tests.algorithms.planted import SPLIT_SEED, development, held_out

# A held-out bug gets a number instead of its name, so that a list of the tests does not reveal it.
CASES = [
    *(pytest.param(*case, id=case[0].__name__) for case in development.PROOFS.items()),
    *(pytest.param(*case, id=f"held out {number}") for number, case in enumerate(held_out.PROOFS.items(), 1)),
]


@pytest.mark.slow_except("SafraInitiatorStaysWhite", "held out 8")
@pytest.mark.parametrize(("variant", "proof"), CASES)
def test_the_variant_violates_the_problem_and_its_entry_does_not(variant, proof):
    violation, token = proof.refute(variant)
    assert re.search(proof.violation, violation)
    assert gs.replay(token, proof.specification(variant)).violation, "the simulator must confirm the model's run"
    assert proof.passes(variant.__base__)


def test_the_bugs_vary_many_entries_and_name_their_sources():
    bugs = development.BUGS + held_out.BUGS
    assert len(set(bugs)) == 30
    assert all(getattr(gs.algorithms, bug.__base__.__name__) is bug.__base__ for bug in bugs)
    assert len({bug.__base__ for bug in bugs}) >= 12
    assert all("Source: " in bug.__doc__ for bug in bugs)


def test_the_halves_are_those_of_the_seeded_draw():
    names = sorted(bug.__name__ for bug in development.BUGS + held_out.BUGS)
    assert {bug.__name__ for bug in held_out.BUGS} == set(Random(SPLIT_SEED).sample(names, 15))
