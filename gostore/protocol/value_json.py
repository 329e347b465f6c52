"""Stores the values that JSON lacks, such as dataclasses, sets and bytes, in JSON files: journals and histories.

Such a value becomes ``{"$value": "Set(value=3)", "$packed": "c70c05..."}``: a text for people, and the serialized value
in hexadecimal digits. Reading it constructs no class: dataclasses and enum members come back as stand-ins.
"""

from __future__ import annotations

import math
from itertools import chain
from typing import Any, Final

from gostore.common.usercode.value_kinds import FROZEN_DICTS
from gostore.protocol.stand_ins import EnumStandIn
from gostore.protocol.value_classes import fields_of
from gostore.protocol.value_numbers import has_decimal_text, is_array
from gostore.protocol.value_walk import DEPTH_MAX, Opened, expand_collection, fold, is_plain_value
from gostore.protocol.values import pack, short, unpack

_TEXT: Final = "$value"
_PACKED: Final = "$packed"
_CHARACTERS: Final = 500
_JSON_ATOMS: Final = frozenset({str, bool, type(None)})


def to_json_field(value: Any, *, keeps_tuples: bool = True) -> Any:
    """Return the JSON form of a value that JSON would refuse or change. Return any other value unchanged.

    Without ``keeps_tuples``, a tuple alone is no reason for this form, so it comes back as a list.
    """
    if _survives_json(value, keeps_tuples):
        return value
    try:
        data = pack(value)
    except TypeError, ValueError:  # nodes cannot send it either, so the JSON encoder decides
        return value
    copy = unpack(data)
    if _survives_json(copy, keeps_tuples):  # such as a Counter, whose copy is a dictionary
        return copy
    return {_TEXT: short(copy, _CHARACTERS), _PACKED: data.hex()}


def _survives_json(value: Any, keeps_tuples: bool) -> bool:
    """Return whether a value has only the types of JSON, finite numbers, and text keys other than ``$packed``."""
    # The value is examined level by level, without recursion. One that is too deep or contains itself fails.
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        inner: dict[int, Any] = {}  # by id, because a value may repeat its parts
        for part in level:
            kind = type(part)
            if kind is dict and _PACKED not in part and all(type(key) is str for key in part):
                inner[id(part)] = part.values()
            elif kind is list or (kind is tuple and not keeps_tuples):
                inner[id(part)] = part
            elif kind not in _JSON_ATOMS and not _is_json_number(part):
                return False
        if not inner:
            return True
        level = list(chain.from_iterable(inner.values()))
    return False


def _is_json_number(value: object) -> bool:
    """Return whether a value is a number that JSON can write and read back."""
    if type(value) is int:
        return has_decimal_text(value)
    return type(value) is float and math.isfinite(value)


def as_plain_json(value: Any) -> Any:
    """Convert a serializable value for a reader that knows only JSON, such as a Maelstrom client.

    A dataclass becomes a dictionary of its fields, an enum member its value, an array nested lists, and a set a
    list in the order of its serialized members.
    """

    def expand(part: Any) -> Opened | None:
        if isinstance(part, EnumStandIn):
            # A member counts as an empty container. Its name stands in for a value that has not travelled with it.
            return lambda _: part.name if part.value is None else part.value, []
        if isinstance(part, set | frozenset):
            return list, sorted(part, key=pack)
        if is_array(part):
            return list, part.tolist()
        if isinstance(part, tuple):
            return tuple, list(part)
        fields = dict(part) if isinstance(part, FROZEN_DICTS) else fields_of(part)
        return expand_collection(part if fields is None else fields)

    if is_plain_value(value):
        return value
    with_stand_ins = unpack(pack(value))
    return fold(with_stand_ins, expand)


def from_json_field(value: Any) -> Any:
    """Undo :func:`to_json_field`. Raises ``ValueError`` if the serialized value is damaged."""
    if type(value) is not dict or _PACKED not in value or value.keys() != {_TEXT, _PACKED}:
        return value
    try:
        return unpack(bytes.fromhex(value[_PACKED]))
    except TypeError as error:
        raise ValueError(str(error)) from None
