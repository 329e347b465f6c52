"""The one-sentence summary of a history that is not linearizable or not serializable."""

from __future__ import annotations

from typing import Any

from gostore.check.history import History, Operation, Outcome
from gostore.check.linearizability.checker import KeyVerdict, Linearizability, Verdict
from gostore.check.linearizability.counterexample import Counterexample
from gostore.check.models import show_operation, show_value
from gostore.check.txn.checker import Serializability

ViolationSummary = tuple[str, float | None, tuple[Operation, ...]]
"""The summary of a violation: (description, time in seconds, the operations that contradict each other)."""


def summarize_violation(history: History, result: Linearizability | Serializability) -> ViolationSummary:
    """Summarize the violation that a checker has found in ``history``."""
    if isinstance(result, Serializability):
        return result.anomalies[0].text.splitlines()[0], None, ()
    if result.model == "lock" and (both := _both_inside(history)) is not None:
        return both
    key = next(key for key in result.keys if key.verdict is Verdict.NOT)
    return _impossible(history, key, result.initial)


def _both_inside(history: History) -> ViolationSummary | None:
    """Describe the first time at which two clients certainly hold the same lock, or return None if there is none.

    A client certainly holds the lock from the return of its acquire to the invocation of its release.
    """
    inside: dict[Any, dict[Any, Operation]] = {}
    moments = [(o.returned, True, o) for o in history if o.outcome is Outcome.OK and o.kind in ("acquire", "enter")]
    moments += [
        (o.invoked, False, o) for o in history if o.kind in ("release", "leave", "unlock") and o.result is not False
    ]
    for _, enters, operation in sorted(moments, key=lambda moment: moment[0] or 0):
        holders = inside.setdefault(repr(operation.key), {})
        if not enters:
            holders.pop(operation.process, None)
        elif operation.result is not False:
            holders[operation.process] = operation
            if len(holders) > 1:
                first, second = list(holders)[-2:]
                return f"{first} and {second} are both inside", operation.returned_s, tuple(holders.values())[-2:]
    return None


def _expected_value(
    history: History, counterexample: Counterexample, odd: Operation, first: Any
) -> tuple[str, list[Operation]]:
    """Describe the value that the read ``odd`` should have returned, and list the operation that shows it, if any.

    The description is empty if no such value is found.
    """
    shown, state = show_value(odd.result), counterexample.states[0]
    ended = [o for o in history if o.known and o.key == odd.key and (o.returned or 0) < odd.invoked]
    ended.sort(key=lambda o: o.returned or 0, reverse=True)
    values = [(o, show_value(o.argument if o.kind == "write" else o.result)) for o in ended]
    for near in (True, False):  # try the counterexample's operations, then those that explain its start state
        for kind in ("write", "read"):
            for operation, value in values:
                fits = operation in counterexample.operations if near else value == state
                if operation.kind == kind and value != shown and fits:
                    who = "" if kind == "write" else f"{operation.process} had read "
                    return f"{who}{value}{' had been written' if kind == 'write' else ''}", [operation]
    written = [state, *(show_value(o.argument) for o in counterexample.operations if o.kind == "write")]
    other = next((value for value in written if value != shown), None)
    if other is None:
        return "", []
    return f"{other} {'was there at first' if other == show_value(first) else 'had been written'}", []


def _impossible(history: History, key: KeyVerdict, first: Any) -> ViolationSummary:
    counterexample = key.counterexample
    if counterexample is None:
        return f"{key.operations} operations have no order that explains their results", None, ()
    completed = [o for o in counterexample.operations if o.outcome is Outcome.OK]
    last = max(completed, key=lambda o: o.returned or 0) if completed else counterexample.operations[-1]
    reads = [o for o in completed if o.result is not None] or [last]
    odd = reads[-1]
    of = "" if key.key is None else f" of {show_value(key.key)}"
    description = (
        show_operation(odd).replace(" -> ", f"{of} -> ", 1) if " -> " in show_operation(odd) else f"{odd.kind}{of}"
    )
    if odd.kind == "read" and odd.outcome is Outcome.OK:
        there, source = _expected_value(history, counterexample, odd, first)
        if there:
            what = f"{show_value(odd.result)}{of.replace(' of ', ' from ', 1)}"
            about = (*(o for o in source if o not in counterexample.operations), *counterexample.operations)
            return f"{odd.process} read {what}, although {there}", odd.returned_s, about
    others = [f"{o.process}'s {show_operation(o)}" for o in counterexample.operations if o is not odd][-3:]
    context = f" given {' and '.join(others)}" if others else ""
    return (
        f"{odd.process}'s {description} is impossible{context}; the state before was {counterexample.states[0]}",
        odd.returned_s,
        counterexample.operations,
    )
