"""Features of an abstract state that hint at hidden damage, whichever types a class uses for its state.

A missing check has no line that coverage could show, but it shows in the data: a ballot falls, a log loses entries, two
nodes have the same role in the same term, or two tables disagree about a slot. Most of that is harmless and frequent.
The search continues the runs in which it is rare.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import is_dataclass
from typing import Any, Final

from gostore.explore.sampling.abstract_state import (
    DEPTH_MAX,
    Abstraction,
    AbstractState,
    Column,
    are_equal,
    order_of,
    values_by_name,
)

WORDS_MAX: Final = 5
"""The most values of a string attribute that stands for an enumeration, such as a role."""


class DamageSigns(Abstraction):
    """An abstraction that also compares each state with the previous one of its execution."""

    def __init__(self) -> None:
        super().__init__()
        self._words: dict[str, set[str]] = {}
        self._previous: dict[str, list[Any]] = {}

    def forget_previous(self) -> None:
        """Begin another execution."""
        self._previous = {}

    def state_of(self, objects: Mapping[str, Any]) -> AbstractState:
        signs: AbstractState = {}
        roles: AbstractState = {}
        for name, values in values_by_name(objects):
            marks = list(map(_mark_of, values))
            setbacks = tuple(map(_setback, self._previous.get(name, ()), marks))
            self._previous[name] = marks
            if any(setbacks):
                signs[name, "setback"] = setbacks
            if all(isinstance(value, dict) for value in values) and any(conflicts := _conflict_counts(values)):
                signs[name, "conflicts"] = conflicts
            if self._is_enumeration(name, values, objects):
                roles[name, "word"] = tuple((value, values.count(value)) for value in values)
        return signs | roles | super().state_of(objects)

    def _is_enumeration(self, name: str, values: Sequence[Any], objects: Mapping[str, Any]) -> bool:
        if not all(type(value) is str and value not in objects for value in values):
            return False
        words = self._words.setdefault(name, set())
        if len(words) <= WORDS_MAX:
            words.update(values)
        return len(words) <= WORDS_MAX


def _mark_of(value: Any) -> Any:
    """Return how far an attribute has got, in a form that its later changes leave alone; or None."""
    if type(value) in (int, str, bool):
        return value
    if isinstance(value, list):
        return value[:]
    if isinstance(value, dict | set):
        return len(value)
    return order_of(value, DEPTH_MAX) if isinstance(value, tuple) or is_dataclass(value) else None


def _setback(before: Any, now: Any) -> str:
    """Name the way in which the mark ``now`` is behind the one ``before``, or return ""."""
    if type(before) is not type(now):
        return "cleared" if now is None else ""
    if type(now) is list and not are_equal(before, now[: len(before)]):
        return "truncated" if are_equal(now, before[: len(now)]) else "rewritten"
    return "fallen" if type(now) in (int, tuple) and now < before else ""


def _conflict_counts(tables: Sequence[dict[Any, Any]]) -> Column:
    """Return for each dictionary how many others have another value for one of its keys."""

    def have_conflict(one: dict[Any, Any], other: dict[Any, Any]) -> bool:
        return any(key in other and not are_equal([value], [other[key]]) for key, value in one.items())

    return tuple(sum(have_conflict(one, other) for other in tables if other is not one) for one in tables)
