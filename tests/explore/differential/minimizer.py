"""Shrinks a table on which the model checker is wrong, until no single removal keeps the disagreement."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.explore.differential.tables import Table


def minimize(table: Table, fails: Callable[[Table], bool]) -> Table:
    """Return a small table for which ``fails`` is still true. Every round removes something, so the loop ends."""
    while (smaller := next(filter(fails, smaller_tables(table)), None)) is not None:
        table = smaller
    return table


def smaller_tables(table: Table) -> Iterator[Table]:
    for budget in ("crashes", "timers", "memory"):
        if getattr(table, budget):
            yield replace(table, **{budget: getattr(table, budget) - 1})
    for client, requests in table.ask.items():
        for fewer in without_one(requests):
            yield replace(table, ask={name: own for name, own in {**table.ask, client: fewer}.items() if own})
    for rules in without_one(tuple(table.rules.items())):
        yield replace(table, rules=dict(rules))
    for key, actions in table.rules.items():
        for fewer in without_one(actions):
            yield replace(table, rules={**table.rules, key: fewer})


def without_one(items: tuple) -> Iterator[tuple]:
    return (items[:place] + items[place + 1 :] for place in range(len(items)))
