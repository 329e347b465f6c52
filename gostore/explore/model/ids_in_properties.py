"""Notices when a user's invariant or predicate depends on the value of a number that was explored as a unique ID.

A property's code is not rewritten as a protocol's is, so it gets stand-ins for the IDs.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from gostore.explore.model.copying.substitution import Substitution
from gostore.explore.model.id_uses import IdUses

_ORDERINGS: Final = ("__lt__", "__le__", "__gt__", "__ge__")


class _WatchedId(int):
    """An ID in the copy of a node's object that a property reads."""

    ids: IdUses

    __hash__ = int.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        return int, (int(self),)


def _watching(name: str, is_misuse: Callable[[_WatchedId, Any], bool]) -> Callable[[_WatchedId, Any], Any]:
    def method(self: _WatchedId, other: Any) -> Any:
        if type(other) in (int, float) and other not in self.ids and is_misuse(self, other):
            self.ids.on_misuse()
        elif type(other) is _WatchedId and name in _ORDERINGS:
            self.ids.note_order(int(self), int(other))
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


class _WatchedText(str):
    """The same for text that contains an ID, such as that of a UUID."""

    ids: IdUses

    def __getitem__(self, part: Any) -> str:
        if not isinstance(part, slice):
            self.ids.on_misuse()
        return str(self)[part]

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


def _ordering_text(name: str) -> Callable[[_WatchedText, Any], Any]:
    def method(self: _WatchedText, other: Any) -> Any:
        if isinstance(other, str):
            self.ids.note_order(str(self), str(other))
        return getattr(str, name)(self, other)

    return method


for _name in _ORDERINGS:
    setattr(_WatchedText, _name, _ordering_text(_name))


def watch_ids(node_object: Any, ids: IdUses) -> Any:
    """Return a read-only copy of a node's object, changed so that ``ids`` learns how its IDs are used."""

    def stand_in(value: Any, where: str) -> Any:
        if type(value) not in (int, str) or value not in ids:
            return value
        watched: _WatchedId | _WatchedText = _WatchedId(value) if type(value) is int else _WatchedText(value)
        watched.ids = ids
        return watched

    return Substitution(stand_in).apply(node_object)
