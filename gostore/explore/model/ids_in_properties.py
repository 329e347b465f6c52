"""Notices when a user's invariant or predicate depends on the value of an integer that was explored as a unique ID.

A property's code is not rewritten as a protocol's is, so it gets stand-ins for the IDs. They ignore the order of two
IDs, because invariants often sort collections only to compare them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from gostore.explore.model.copying.substitution import Substitution
from gostore.explore.model.id_uses import IdUses


class _WatchedId(int):
    """An ID in the copy of a node's object that a property reads."""

    ids: IdUses
    on_misuse: Callable[[], None]

    __hash__ = int.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        return int, (int(self),)


def _watching(name: str, is_misuse: Callable[[_WatchedId, Any], bool]) -> Callable[[_WatchedId, Any], Any]:
    def method(self: _WatchedId, other: Any) -> Any:
        if type(other) in (int, float) and other not in self.ids and is_misuse(self, other):
            self.on_misuse()
        return getattr(int, name)(self, other)

    return method


def _may_equal(own: _WatchedId, constant: Any) -> bool:
    return type(constant) is int and constant > 0 and constant in own.ids.range_of(int(own))


def _splits_range(own: _WatchedId, constant: Any) -> bool:
    possible = own.ids.range_of(int(own))
    return bool(max(possible.start, 0) < constant < possible.stop - 1)


for _names, _is_misuse in (
    (("eq", "ne"), _may_equal),
    (("lt", "le", "gt", "ge"), _splits_range),
    (("mod", "floordiv", "truediv", "and", "rshift", "divmod"), lambda own, constant: True),
):
    for _name in _names:
        setattr(_WatchedId, f"__{_name}__", _watching(f"__{_name}__", _is_misuse))


def watch_ids(node_object: Any, ids: IdUses, on_misuse: Callable[[], None]) -> Any:
    """Return a read-only copy of a node's object, changed so that a misuse of its IDs calls ``on_misuse``."""

    def stand_in(value: Any, where: str) -> Any:
        if type(value) is not int or value not in ids:
            return value
        watched = _WatchedId(value)
        watched.ids, watched.on_misuse = ids, on_misuse
        return watched

    return Substitution(stand_in).apply(node_object)
