"""Stores and sends a sequence of similar JSON values by their differences.

A *delta* turns one value into the next. ``[value]`` replaces it, and ``[]`` deletes it. A dictionary maps the keys of
the parts that change to their deltas; a list has its indexes and ``length`` as keys. ``static/modules/film_data.js``
applies deltas.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

Delta = list[Any] | dict[str, Any]


def share_parts(old: Any, new: Any) -> Any:
    """Return a value that equals ``new``, and uses the objects of ``old`` for all parts that have not changed."""
    if old is new or old == new:
        return old
    if isinstance(old, dict) and isinstance(new, dict):
        return {key: share_parts(old.get(key), part) for key, part in new.items()}
    if isinstance(old, list) and isinstance(new, list):
        return [*map(share_parts, old, new), *new[len(old) :]]
    return new


def deltas_of(values: Iterable[dict[str, Any]]) -> Iterator[Delta]:
    """Yield the delta from each value to the next, beginning with the empty dictionary."""
    previous: dict[str, Any] = {}
    for value in values:
        yield _delta(previous, value)
        previous = value


def _delta(old: Any, new: Any) -> Delta:
    if isinstance(old, dict) and isinstance(new, dict):
        deleted: dict[str, Any] = {key: [] for key in old if key not in new}
        return deleted | _changed_parts(old, new)
    if isinstance(old, list) and isinstance(new, list) and old and new:
        return _changed_parts(_parts_of(old), _parts_of(new))
    return [new]


def _parts_of(items: list[Any]) -> dict[str, Any]:
    return {str(index): item for index, item in enumerate(items)} | {"length": len(items)}


def _changed_parts(old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    changes = {}
    for key, part in new.items():
        if key not in old:
            changes[key] = _delta(None, part)
        elif old[key] is not part and old[key] != part:
            changes[key] = _delta(old[key], part)
    return changes
