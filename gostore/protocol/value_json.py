"""Stores typed values and sets in JSON files, such as journals and histories.

Such a value becomes ``{"$value": "Set(value=3)", "$packed": "c70c05..."}``: a text for people, and the serialized value
in hexadecimal digits. Reading it constructs no class: dataclasses and enum members come back as stand-ins.
"""

from __future__ import annotations

from typing import Any, Final

from gostore.protocol.stand_ins import EnumStandIn
from gostore.protocol.value_classes import fields_of
from gostore.protocol.value_walk import Opened, expand_collection, fold, is_plain_value
from gostore.protocol.values import pack, short, unpack

_TEXT: Final = "$value"
_PACKED: Final = "$packed"
_CHARACTERS: Final = 500


def to_json_field(value: Any) -> Any:
    """Return the JSON form of a value that contains typed values or sets. Return any other value unchanged."""
    if not isinstance(value, str | int | float | None) or type(value).__module__ != "builtins":
        try:
            data = pack(value)
        except (TypeError, ValueError):
            return value
        if not is_plain_value(copy := unpack(data)):
            return {_TEXT: short(copy, _CHARACTERS), _PACKED: data.hex()}
    return value


def as_plain_json(value: Any) -> Any:
    """Convert a serializable value for a reader that knows only JSON, such as a Maelstrom client.

    A dataclass becomes a dictionary of its fields, an enum member its value, and a set a list in the order of its
    serialized members.
    """

    def expand(part: Any) -> Opened | None:
        if isinstance(part, EnumStandIn):
            return lambda _: part.name if part.value is None else part.value, []
        if isinstance(part, set | frozenset):
            return list, sorted(part, key=pack)
        if isinstance(part, tuple):
            return tuple, list(part)
        return expand_collection(part if (fields := fields_of(part)) is None else fields)

    return value if is_plain_value(value) else fold(unpack(pack(value)), expand)


def from_json_field(value: Any) -> Any:
    """Undo :func:`to_json_field`. Raises ``ValueError`` if the serialized value is damaged."""
    if type(value) is not dict or _PACKED not in value or value.keys() != {_TEXT, _PACKED}:
        return value
    try:
        return unpack(bytes.fromhex(value[_PACKED]))
    except TypeError as error:
        raise ValueError(str(error)) from None
