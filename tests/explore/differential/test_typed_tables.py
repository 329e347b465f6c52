"""The model checker agrees with the reference explorer on tables with roles, typed values and a moving client."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import FAMILIES, generate
from tests.explore.differential.tables import Table
from tests.support.seeds import of_this_commit


def with_one_client(table: Table) -> Table:
    """Return the table with one client that sends the requests of all its clients, each to its original node."""
    requests = [(table.node_of(client, 0), request) for client, own in table.ask.items() for request in own]
    routes = {("n1", position): node for position, (node, _) in enumerate(requests)}
    return replace(table, ask={"n1": tuple(request for _, request in requests)}, routes=routes)


def compare_typed(seeds) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        table = replace(generate(seed), is_typed=True)
        if moves := len({table.node_of(client, 0) for client in table.ask}) > 1:
            table = with_one_client(table)
        report = compare(table, seed)
        assert not report.kind, f"seed {seed}: {report.kind}: {report.details}\n{table}"
        outcomes[report.outcome] += 1
        outcomes["moving clients"] += moves and report.outcome != "skipped"
    return outcomes


@pytest.mark.slow
def test_typed_tables_have_the_verdicts_of_the_reference():
    outcomes = compare_typed(range(2 * len(FAMILIES)))
    assert all(outcomes[kind] for kind in ("holds", "violated", "same states", "moving clients")), outcomes


@pytest.mark.sweep
@pytest.mark.parametrize("first", of_this_commit(1))
def test_typed_tables_on_the_seeds_of_this_commit(first):
    compare_typed(range(first, first + 4 * len(FAMILIES)))
