"""The problem of a store that keeps concurrent writes apart."""

import pytest

import gostore as gs
from gostore.algorithms import Dynamo


class LastWriterWins(Dynamo):
    def compacted(self, key, versions):
        return versions[-1:]


class InventsValue(Dynamo):
    async def values_and_context(self, key):
        values, context = await super().values_and_context(key)
        return [[*values, 99], context]


@pytest.mark.parametrize(
    ("cls", "flaw"), [(LastWriterWins, "which no put has replaced"), (InventsValue, "got 99, which no client had put")]
)
def test_the_example_refutes_a_wrong_set_of_siblings(cls, flaw):
    result = gs.explore(cls.example_siblings())
    assert flaw in result.violation
    assert result.replay().reproduced


@pytest.mark.slow
def test_a_lost_sibling_is_found_from_the_class_alone():
    assert "which no put has replaced" in gs.find_bugs(LastWriterWins, seed=0, runs=5_000, jobs=1).violation


def test_a_read_may_return_the_value_of_a_put():
    run = gs.run(Dynamo, 3, ask={"alice": [("n1", "put", 7, None), ("n2", "read")]})
    assert run.result["alice"] == [None, 7]
    assert run.verdict
