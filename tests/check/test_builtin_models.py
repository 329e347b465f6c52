"""Lock, queue, set, log and counter against a search through every order, on small histories."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations, permutations
from typing import Any

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from gostore.check import History, Operation, Outcome, Verdict, check_linearizable

WRONG = object()
"""No object of this kind answers so."""


def after(model: str, state: Any, kind: str, argument: Any, result: Any, *, known: bool = True) -> Any:
    """The state after an operation, written as plainly as possible; :data:`WRONG` if it cannot give this result."""
    if known and result is False and kind in ("acquire", "release", "enqueue", "append", "add") and model != "set":
        return state  # it was refused
    match model, kind:
        case "lock", _:
            return WRONG if (state == "held") == (kind == "acquire") else "held" if kind == "acquire" else "free"
        case ("queue", "enqueue") | ("log", "append"):
            return [*state, argument] if model == "queue" or result in (None, len(state)) else WRONG
        case "queue", "dequeue":
            return state[1:] if not known or result == (state[0] if state else None) else WRONG
        case "set", "add":
            return sorted({*state, argument})
        case "set", "remove":
            return [item for item in state if item != argument]
        case "set", "contains":
            return state if not known or result == (argument in state) else WRONG
        case "set", "read":
            return state if not known or sorted(result) == state else WRONG
        case "counter", "add":
            return state + argument if not known or result in (None, state + argument) else WRONG
    return state if not known or result == state else WRONG  # a read


FIRST: dict[str, Any] = {"lock": "free", "queue": [], "set": [], "log": [], "counter": 0}
KINDS = {
    "lock": ["acquire", "release"],
    "queue": ["enqueue", "dequeue"],
    "set": ["add", "remove", "contains", "read"],
    "log": ["append", "read"],
    "counter": ["add", "read"],
}


def results(model: str, state: Any, kind: str, argument: Any) -> list[Any]:
    """What an operation may answer in a state."""
    possible = [None, False, 0, 1, 2, 3, 4, state]
    if model == "set" and kind == "contains":
        possible = [False, True]
    elif kind == "read":
        possible = [state]
    elif model == "queue" and kind == "dequeue":
        possible = [state[0] if state else None]
    elif model in ("lock", "queue", "set"):
        possible = [None] if model == "set" else [None, False]
    elif model == "log":
        possible = [None, False, len(state)]
    elif model == "counter":
        possible = [None, False, state + argument]
    return [one for one in possible if after(model, state, kind, argument, one) is not WRONG]


@st.composite
def histories(draw: st.DrawFn, model: str) -> History:
    """An atomic object; one result may have been exchanged for that of another operation."""
    count = draw(st.integers(1, 5))
    kinds = [draw(st.sampled_from(KINDS[model])) for _ in range(count)]
    values = st.sampled_from([None, 1, 2] if model == "queue" else [1, 2])
    arguments = [draw(values) if kind in ("enqueue", "append", "add", "remove", "contains") else None for kind in kinds]
    fates = [draw(st.sampled_from(["ok", "ok", "ok", "late", "never", "fail"])) for _ in range(count)]
    made, running, told, moments, state = History(model), {}, {}, [0] * count, FIRST[model]
    for number in draw(st.permutations([number for number in range(count) for _ in range(3)])):
        moment, fate, kind, argument = moments[number], fates[number], kinds[number], arguments[number]
        moments[number] += 1
        if moment == 0:
            running[number] = made.invoke(number, kind, "x", argument)
        elif (moment == 1 and fate == "ok") or (moment == 2 and fate == "late"):
            possible = results(model, state, kind, argument)
            if possible:  # else a lock that is held does not answer
                told[number] = draw(st.sampled_from(possible))
                state = after(model, state, kind, argument, told[number])
        elif moment == 2 and fate == "ok" and number in told:
            made.ok(running[number], told[number])
        elif moment == 1:
            (made.fail if fate == "fail" else made.info)(running[number])
    known = [operation for operation in made if operation.known]
    if known and draw(st.sampled_from([True, True, False])):
        changed = draw(st.sampled_from(known))
        changed.result = draw(st.sampled_from(range(4) if type(changed.result) is int else ANSWERS[changed.kind]))
    return made


ANSWERS: dict[str, list[Any]] = {
    "acquire": [None],
    "release": [None],
    "enqueue": [None, False],
    "dequeue": [None, 1, 2],
    "append": [None, 0, 1, 2],
    "add": [None, 1, 2, 3],
    "remove": [None],
    "contains": [False, True],
    "read": [[], [1], [2], [1, 2], [2, 1]],
}
"""What an operation might be made to answer."""


def explained(model: str, operations: Sequence[Operation]) -> bool:
    """Whether some order of the operations explains every result."""
    known = [o for o in operations if o.known]
    unknown = [o for o in operations if o.outcome is Outcome.INFO]
    chosen = (more for count in range(len(unknown) + 1) for more in combinations(unknown, count))
    orders = [order for more in chosen for order in permutations([*known, *more])]
    # The first index of a log may be 0 or 1.
    return any(explains(model, order, first) for order in orders for first in ((0, 1) if model == "log" else (0,)))


def explains(model: str, order: Sequence[Operation], first: int) -> bool:
    state = FIRST[model]
    for place, o in enumerate(order):
        if any(other.known and (other.returned or 0) < o.invoked for other in order[place + 1 :]):
            return False
        result = o.result - first if type(o.result) is int else o.result
        state = after(model, state, o.kind, o.argument, result, known=o.known)
        if state is WRONG:
            return False
    return True


@pytest.mark.parametrize("model", list(FIRST))
@settings(deadline=None, max_examples=150, suppress_health_check=[HealthCheck.too_slow])
@given(data=st.data())
def test_agrees_with_every_order(model: str, data: st.DataObject) -> None:
    made = data.draw(histories(model))
    result = check_linearizable(made)
    event(f"{model}: {result.verdict.value}")
    assert (result.verdict is Verdict.LINEARIZABLE) == explained(model, list(made)), result.text()
