"""The model checker tells suspended coroutines apart exactly where they behave differently."""

from __future__ import annotations

import pytest

from gostore.explore.model.copying import state_copy
from tests.explore.differential.frames import PROGRAMS, program, results_by_brute_force, results_by_search


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_search_reaches_the_results_that_brute_force_reaches(name):
    expected = results_by_brute_force(program(name))
    assert len(expected - {"None"}) > 1
    assert results_by_search(program(name)) == expected


@pytest.mark.parametrize(("part", "name"), [("live", "variable"), ("rest", "operand"), ("rest", "list iterator")])
def test_the_comparison_notices_a_key_that_misses_a_part_of_a_frame(monkeypatch, part, name):
    read = state_copy.read_frame
    monkeypatch.setattr(state_copy, "read_frame", lambda owner: read(owner)._replace(**{part: []}))
    assert results_by_search(program(name)) < results_by_brute_force(program(name))
