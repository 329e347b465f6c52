"""What a state machine has beyond its values, and a saved copy would lose.

Saving copies a state as a tree. A list that two indexes share would come back as two lists, and a replica that has
loaded the snapshot would then diverge from the others. A snapshot therefore notes such *links*, and restores them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterator
from dataclasses import is_dataclass
from enum import Enum
from itertools import compress
from operator import not_
from typing import Any, Final

import gostore as gs
from gostore.algorithms.machine_snapshots import attributes_of

Path = tuple[Hashable, ...]
"""The keys, indexes and attribute names that lead to a part of a state."""

ATOMS: Final = frozenset({type(None), bool, int, float, str, bytes})

PARTS_PER_CALL: Final = 1_000
"""A large state is visited in several calls, because the steps of each are limited."""


class Outline:
    """The classes of a state's parts, and its ``links``: each further path to a mutable part, with the first one.

    Raises ``TypeError`` if no snapshot can restore the state.
    """

    def __init__(self, state: Any) -> None:
        self.classes: list[tuple[type, int]] = []  # each with the number of its items or attributes
        self.links: list[tuple[Path, Path]] = []
        self._first_paths: dict[int, Path] = {}
        self._unvisited: deque[tuple[Path, Iterator[tuple[Hashable, Any]]]] = deque()
        self._visit((), state)
        while self._unvisited:
            gs.call_with_own_limit(self._visit_some)

    def _visit_some(self) -> None:
        for _ in range(PARTS_PER_CALL):
            if not self._unvisited:
                return
            path, parts = self._unvisited[0]
            if following := next(parts, None):
                key, part = following
                self._visit((*path, key), part)
            else:
                self._unvisited.popleft()

    def _visit(self, path: Path, value: Any) -> None:
        first_path = self._first_paths.setdefault(id(value), path) if _is_mutable(value) else path
        if first_path is not path:
            if path[: len(first_path)] == first_path:
                raise TypeError("a part of it contains itself")
            self.links.append((path, first_path))
            return
        parts = _parts_of(value)
        self.classes.append((type(value), len(parts)))
        if isinstance(value, dict | set | frozenset):
            for cls in filter(is_dataclass, dict.fromkeys(map(type, value))):
                if cls.__hash__ is object.__hash__ or not _is_frozen(cls):
                    raise TypeError("a key or a member of a set is an object with an identity of its own")
        if not ATOMS.issuperset(map(type, parts.values())):
            is_atom = map(ATOMS.__contains__, map(type, parts.values()))
            self._unvisited.append((path, compress(parts.items(), map(not_, is_atom))))


def _is_frozen(cls: Any) -> bool:
    return hasattr(cls, "__dataclass_params__") and cls.__dataclass_params__.frozen


def _is_mutable(value: object) -> bool:
    return not isinstance(value, tuple | frozenset | Enum) and not _is_frozen(type(value))


def _parts_of(value: Any) -> dict[Any, Any]:
    if isinstance(value, dict):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    return attributes_of(value) if is_dataclass(value) else {}


def restore_links(state: Any, links: list[tuple[Path, Path]]) -> Any:
    """Return a copied state whose parts are shared again. It is changed in place, except for its tuples."""
    for start in range(0, len(links), PARTS_PER_CALL):
        state = gs.call_with_own_limit(_link, state, links[start : start + PARTS_PER_CALL])
    return state


def _link(state: Any, links: list[tuple[Path, Path]]) -> Any:
    for path, first_path in links:
        shared = state
        for key in first_path:
            shared = _part_at(shared, key)
        state = _with_part(state, path, shared)
    return state


def _part_at(value: Any, key: Any) -> Any:
    return value[key] if isinstance(value, dict | list | tuple) else getattr(value, key)


def _with_part(value: Any, path: tuple[Any, ...], part: Any) -> Any:
    """Return ``value`` with ``part`` at ``path``."""
    if not path:
        return part
    key = path[0]
    inner = _with_part(_part_at(value, key), path[1:], part)
    if isinstance(value, tuple):
        return tuple.__new__(type(value), (*value[:key], inner, *value[key + 1 :]))
    if isinstance(value, dict | list):
        value[key] = inner
    else:
        object.__setattr__(value, key, inner)  # the dataclass may be frozen
    return value
