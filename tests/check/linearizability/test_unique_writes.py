"""Judging without a search, against the search."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from gostore.check import History, Outcome
from gostore.check.linearizability.search import Budget, Problem, Search, SearchOutcome
from gostore.check.linearizability.unique_writes import find_contradiction
from gostore.check.models import MODELS

KINDS = {"register": ["read", "read", "write", "cas"], "key_value": ["get", "get", "put", "append"]}


def apply(state: Any, kind: str, argument: Any) -> tuple[Any, Any]:
    """What an atomic register or text does: (state, result)."""
    if kind in ("read", "get"):
        return state, state
    if kind == "cas":
        return (argument[1], True) if state == argument[0] else (state, False)
    return (state + argument if kind == "append" else argument), None


@st.composite
def histories(draw: st.DrawFn, model: str) -> History:
    """An atomic object, of which one result may have been changed. Most values are written once."""
    count = draw(st.integers(1, 7))
    kinds = [draw(st.sampled_from(KINDS[model])) for _ in range(count)]
    values = draw(st.sampled_from(["abcdefg", "aabcdef", "abcbdaf"]))
    known = [MODELS[model].initial, *values[:count]]
    arguments: list[Any] = [
        None if kind in ("read", "get") else [draw(st.sampled_from(known)), value] if kind == "cas" else value
        for kind, value in zip(kinds, values, strict=False)
    ]
    fates = [draw(st.sampled_from(["ok", "ok", "ok", "late", "never", "fail"])) for _ in range(count)]
    history, made, results, seen = History(model), {}, {}, [0] * count
    state = MODELS[model].initial
    for number in draw(st.permutations([number for number in range(count) for _ in range(3)])):
        moment, fate = seen[number], fates[number]
        seen[number] += 1
        if moment == 0:
            made[number] = history.invoke(number, kinds[number], "x", arguments[number])
        elif (moment == 1 and fate == "ok") or (moment == 2 and fate == "late"):
            state, results[number] = apply(state, kinds[number], arguments[number])
        elif moment == 2 and fate == "ok":
            history.ok(made[number], results[number])
        elif moment == 1:
            (history.fail if fate == "fail" else history.info)(made[number])
    told = [o for o in history if o.outcome is Outcome.OK and o.kind in ("read", "get")]
    if told and draw(st.booleans()):
        changed = draw(st.sampled_from(told))
        others = draw(st.lists(st.sampled_from(values), max_size=3))
        changed.result = "".join(others) if model == "key_value" else draw(st.sampled_from(known))
    return history


@pytest.mark.slow
@pytest.mark.parametrize("model", list(KINDS))
@settings(deadline=None, max_examples=400, suppress_health_check=[HealthCheck.too_slow])
@given(data=st.data())
def test_agrees_with_the_search(model: str, data: st.DataObject) -> None:
    operations = list(data.draw(histories(model)))
    found = find_contradiction(MODELS[model], operations)
    event(f"{model}: {'no answer' if found is None else 'not' if found else 'linearizable'}")
    if found is None:
        return
    for part, expected in ((operations, bool(found)), (found, bool(found))):
        problem = Problem.of(MODELS[model], part)
        assert (Search(problem, Budget()).run([problem.start]) is SearchOutcome.NONE) == expected
