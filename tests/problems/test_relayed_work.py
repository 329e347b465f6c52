"""The random tests of termination detection include computations in which one piece of work is passed on."""

import gostore as gs
from tests.algorithms.planted.development import SafraInitiatorStaysWhite


def test_relayed_work_refutes_an_initiator_that_ignores_its_own_colour():
    result = gs.find_bugs(SafraInitiatorStaysWhite, seed=0, runs=20_000, jobs=1)
    assert "has announced termination" in result.violation, result
