"""Preserve aliasing in generated source, so that two names for one list still refer to one list on a node."""

from __future__ import annotations

import collections
import enum
import functools
import types
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from gostore.common.usercode.literals import ATOMS, format_literal, is_plain
from gostore.common.usercode.module_origin import is_third_party
from gostore.common.usercode.value_kinds import DICTS, FROZEN_DICTS, is_sentinel

_FIXED: Final[tuple[Any, ...]] = (
    *ATOMS,
    tuple,
    frozenset,
    *FROZEN_DICTS,
    enum.Enum,
    type,
    types.FunctionType,
    types.ModuleType,
)


class Expression(NamedTuple):
    """A source expression, ``text``, that refers to a value which the generated source already defines.

    ``is_late`` means that the expression is valid only after the classes currently being defined.
    """

    text: str
    is_late: bool


class AliasTable:
    """Records, for one generated source, the expression that refers to each mutable value defined so far."""

    def __init__(self) -> None:
        self._known: dict[int, Expression] = {}
        """Maps the ``id`` of each mutable value to the expression that refers to it."""

    def note(self, value: Any, text: str, *, is_late: bool, is_late_inside: bool) -> None:
        """Record that the expression ``text`` refers to ``value``, and record expressions for the values inside it.

        ``is_late`` means that the expression is valid only after the classes currently being defined.
        ``is_late_inside`` means the same for the expressions of the contents.
        """
        expression = Expression(text, is_late)
        if _can_change(value) and self._known.setdefault(id(value), expression) is not expression:
            return
        for (before, after), each in _parts_of(value):
            if after:
                self.note(each, f"{before}{text}{after}", is_late=is_late_inside, is_late_inside=is_late_inside)

    def find(self, value: Any) -> Expression | None:
        """Return the expression by which the generated source already refers to the object ``value``, or None."""
        return self._known.get(id(value))

    def holds(self, value: Any) -> bool:
        """Return whether ``value`` contains an object that the generated source already defines.

        A cyclic value is treated as having no parts.
        """
        parts = _all_parts_of(value) if self._known else ()
        return any(id(part) in self._known for part in parts if part is not value)

    def sentinels_in(self, value: Any) -> list[Any]:
        """Return the sentinels in ``value`` that are not yet in the generated source."""
        return [part for part in _all_parts_of(value) if is_sentinel(part) and id(part) not in self._known]

    def repeated_in(self, value: Any) -> list[Any]:
        """Return the mutable objects that occur repeatedly in ``value`` and are not yet in the generated source.

        The innermost objects come first.
        """
        counts: dict[int, int] = {}
        parts = _all_parts_of(value, counts)
        return [part for part in parts if counts[id(part)] > 1 and id(part) not in self._known]


def _all_parts_of(value: Any, counts: dict[int, int] | None = None) -> list[Any]:
    """Return the mutable objects in ``value``, including itself, once each and innermost first; none if it is cyclic.

    ``counts`` receives the number of occurrences of each object, by ``id``.
    """
    counts = {} if counts is None else counts
    mutable_parts: list[Any] = []
    open_: set[int] = set()
    waiting: list[tuple[Any, bool]] = [(value, False)]
    while waiting:
        part, is_done = waiting.pop()
        if is_done:
            open_.discard(id(part))
            mutable_parts += [part] if _can_change(part) else []
            continue
        if id(part) in open_:
            return []
        if _can_change(part):
            counts[id(part)] = counts.get(id(part), 0) + 1
            if counts[id(part)] > 1:
                continue
        open_.add(id(part))
        waiting.append((part, True))
        waiting += [(each, False) for _, each in _parts_of(part)]
    return mutable_parts


def _can_change(value: object) -> bool:
    return not isinstance(value, _FIXED)


def _parts_of(value: Any) -> Iterable[tuple[tuple[str, str], Any]]:
    """Return the items or attributes of a value, omitting scalar items of collections.

    Each is paired with the (prefix, suffix) that turns an expression for the value into one for the part. Both are
    empty if the part cannot be addressed, like a member of a set.
    """
    if isinstance(value, list | tuple | collections.deque):
        return [(("", f"[{index}]"), each) for index, each in enumerate(value) if type(each) not in ATOMS]
    if isinstance(value, DICTS):
        keys = [(("", ""), key) for key in value if type(key) not in ATOMS]
        return keys + [
            (("", f"[{format_literal(key)}]" if is_plain(key) else ""), each)
            for key, each in value.items()
            if type(each) not in ATOMS
        ]
    if isinstance(value, set | frozenset):
        return [(("", ""), each) for each in value if type(each) not in ATOMS]
    return [(("", f".{name}"), each) for name, each in _attributes_of(value).items()]


def _attributes_of(value: Any) -> dict[str, Any]:
    """Return the attributes of an object that pickle restores by setting them, or an empty dictionary for other
    objects.
    """
    kind = type(value)
    if kind is types.SimpleNamespace:
        return dict(vars(value))
    if not _can_change(value) or any(
        getattr(kind, name) is not getattr(object, name) for name in ("__reduce_ex__", "__reduce__")
    ):
        return {}
    try:
        state: Any = object.__getstate__(value)
    except TypeError:
        return {}
    parts = state if isinstance(state, tuple) else (state,)
    return without_caches(value, {name: each for part in parts for name, each in (part or {}).items()})


def without_caches(value: object, attributes: dict[str, Any]) -> dict[str, Any]:
    """Return an object's ``attributes`` without those that a library computes again, such as a graph's views."""
    cached = {
        name
        for cls in type(value).__mro__
        if is_third_party(cls.__module__)
        for name, member in vars(cls).items()
        if type(member) is functools.cached_property
    }
    return {name: each for name, each in attributes.items() if name not in cached}
