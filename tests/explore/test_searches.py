"""The fast searches find the same worlds as the plain one."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import gostore as gs
from gostore.explore.model.global_state import Budget
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.message_idempotence import is_duplicate_independent
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import COVERS_MAX, Search
from gostore.explore.search_config import setup_for
from tests.explore.drawn import BUDGETS, TABLES, drawn
from tests.explore.worlds import covers, reached
from tests.support.references import reference


@pytest.mark.slow
@pytest.mark.parametrize("kind", [DuplicatingSearch, Search, ExactlyOnceSearch])
@example([21, 0, 0, 0], Budget(1, 1), False, 2, COVERS_MAX)  # the power fails while a timer's callback saves
@given(
    table=TABLES,
    budget=st.sampled_from([*BUDGETS, Budget(0, 0, 1), Budget(0, 1, 1), Budget(1, 1, 1), Budget(0, 2)]),
    asked=st.booleans(),
    nodes=st.sampled_from([2, 3]),
    compared=st.sampled_from([1, COVERS_MAX]),
)
def test_fast_and_plain_searches_agree(kind, table, budget, asked, nodes, compared):
    ask = {"n1": ["go", "go"]} if asked else None
    found = setup_for(gs.Specification(drawn(table), nodes, ask=ask))
    rules = found.rules("growing" if kind is DuplicatingSearch else "once", budget)
    plain, fast = ReferenceSearch(rules), kind(rules)
    plain.advance(1_500)
    if not plain.complete:
        return
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("gostore.explore.search.subsumption_search.COVERS_MAX", compared)
        fast.advance(100_000)
    assert fast.complete
    if kind is ExactlyOnceSearch:  # in which no message arrives that changes nothing
        assert reached(fast) == reached(plain)
    else:
        assert all(covers(fast, world) for world in plain._from)
        assert reached(fast) <= reached(plain)
    assert fast.states <= plain.states


@pytest.mark.slow
@given(
    table=TABLES,
    budget=st.sampled_from([Budget(), Budget(1), Budget(1, 1)]),
    nodes=st.sampled_from([2, 3]),
)
def test_where_repeats_change_nothing_a_search_without_them_finds_the_same(table, budget, nodes):
    found = setup_for(gs.Specification(drawn(table), nodes, ask={"n1": ["go", "go"]}))
    once = ExactlyOnceSearch(found.rules("once", budget))
    once.advance(300)
    if not once.complete or not is_duplicate_independent(once.rules):
        return
    growing = ReferenceSearch(once.rules.again("growing", budget))
    growing.advance(5_000)
    assert growing.complete
    assert reached(growing) == reached(once)


def test_a_right_lock_ignores_repeats():
    turn = reference("07_mutual_exclusion", "Turn")
    ask = {"n1": ["enter", "leave"], "n2": ["enter", "leave"]}
    for protocol, ignores in [
        (turn, True),
        (reference("07_mutual_exclusion", "Turn", ("not in self.deferred", "is not None")), False),
    ]:
        once = ExactlyOnceSearch(
            setup_for(gs.Specification(protocol, 3, ask=ask, check="lock")).rules("once", Budget())
        )
        once.advance(100_000)
        assert once.complete
        assert is_duplicate_independent(once.rules) == ignores
