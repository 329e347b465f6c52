"""The search for FIFO channels visits exactly the states of the search without reductions."""

from __future__ import annotations

import pytest

from gostore.check.specification import Specification
from gostore.explore.model.global_state import Budget
from gostore.explore.search.fifo_search import FifoSearch
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search_config import setup_for
from tests.explore.differential.generator import generate
from tests.explore.differential.table_node import protocol_class


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, 21, 42])
def test_both_searches_visit_the_same_states(first):
    compared = 0
    for table in map(generate, range(first, first + 21)):
        config = setup_for(Specification(protocol_class(table), table.nodes, ask=table.ask, channels="fifo"))
        rules = config.rules("fifo", Budget(table.timers, table.crashes))
        plain, fast = ReferenceSearch(rules), FifoSearch(rules)
        plain.advance(1_000)
        if plain.complete:
            fast.advance(2_000)
            assert set(fast.visited()) == set(plain.visited()), table
            compared += 1
    assert compared > 10
