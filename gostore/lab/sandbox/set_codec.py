"""Encode sets that a student's class returns. Only protocols may use sets, but a missing ``sorted()`` is minor.

The student's other objects receive such a value as a set. The checks see its members in sorted order but cannot
serialize it. So only the check that measures or inspects the value itself fails, and the others are unaffected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence, Set
from typing import Any, Final

from gostore.protocol.value_classes import PLAIN_ONLY
from gostore.protocol.values import pack, unpack

_MARK: Final = "\0set"


class Members(Sequence[Any]):
    """The sorted members of a set that the student's class returned.

    It is neither a list nor a set, so :func:`pack` rejects it.
    """

    def __init__(self, members: Iterable[Any]) -> None:
        self._members = list(members)

    def __getitem__(self, index: Any) -> Any:
        return self._members[index]

    def __len__(self) -> int:
        return len(self._members)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Members) and self._members == other._members

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return "{" + ", ".join(map(repr, self._members)) + "}"


def pack_with_sets(value: Any) -> bytes:
    """Serialize ``value`` like :func:`pack`, but also accept sets. Other unserializable values raise as usual."""
    try:
        return pack(value, PLAIN_ONLY)
    except TypeError:
        marked = _marked(value)
        if marked == value:
            raise
        return pack((_MARK, marked), PLAIN_ONLY)


def unpack_with_sets(data: bytes, made: Callable[[list[Any]], Any]) -> Any:
    """Deserialize the output of :func:`pack_with_sets`. ``made`` builds each set from the list of its members."""
    value = unpack(data)
    return _restored(value[1], made) if _is_marked(value) else value


def _marked(value: Any) -> Any:
    if isinstance(value, Set | Members):
        return (_MARK, sorted(value))
    return _with_each(_marked, value)


def _restored(value: Any, made: Callable[[list[Any]], Any]) -> Any:
    if _is_marked(value):
        return made(value[1])
    return _with_each(lambda one: _restored(one, made), value)


def _with_each(change: Callable[[Any], Any], value: Any) -> Any:
    """Apply ``change`` to each value of a dictionary, list or tuple. Return anything else unchanged."""
    if isinstance(value, dict):
        return {key: change(item) for key, item in value.items()}
    return type(value)(map(change, value)) if type(value) in (list, tuple) else value


def _is_marked(value: Any) -> bool:
    return isinstance(value, tuple) and len(value) == 2 and value[0] == _MARK
