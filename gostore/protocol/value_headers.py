"""The headers that describe dataclasses, named tuples and enums on the wire.

Such a *typed value* travels as a MessagePack extension whose content is a list: a header, then the values of its
fields. The header is text, for example ``"Prepare ballot slot"`` or ``"Color RED"``, so a reader without the class can
still show and compare the value.

The first word is the name of the class, followed by ``@module`` if the protocol has two classes of that name. The field
names follow. ``~`` marks a field that is left out of comparisons, and ``+`` an attribute that is not a field, such as
one that ``__post_init__`` sets. The header of an enum member has the member's name instead of field names.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import re
from typing import Any, Final, NamedTuple

TUPLE: Final = 1
EMBEDDED: Final = 2
SET: Final = 3
FROZENSET: Final = 4
DATACLASS: Final = 5
NAMED_TUPLE: Final = 6
ENUM: Final = 7
SYMBOL: Final = 64
"""A symbolic number of the model checker. It is never stored, and never leaves the process of a search."""
MIXED_ENUM: Final = 8
"""The extension code for members that equal a plain value, as those of an ``IntEnum`` do."""
WIDE_INTEGER: Final = 9
ARRAY: Final = 10
FROZENDICT: Final = 11

ENUM_BASES: Final = (int, str, float, bytes, tuple)

UNCOMPARED: Final = "~"
EXTRA: Final = "+"

HEADERS_CACHED: Final = 4096

_RESERVED: Final = re.compile(r"[\s@]")
"""Matches the characters that separate the parts of a header, and so cannot occur in a class's name."""


class Header(NamedTuple):
    """A parsed header. ``module`` is "" if the name is enough. ``marks`` has "", "~" or "+" for each of ``fields``."""

    name: str
    module: str
    fields: tuple[str, ...]
    marks: tuple[str, ...]
    member: str


@functools.lru_cache(maxsize=HEADERS_CACHED)
def parse_header(code: int, text: str) -> Header:
    """Parse the header of a value with the extension code ``code``. Raises ``ValueError`` if it is malformed."""
    first_word, _, other_words = text.partition(" ")
    name, _, module = first_word.partition("@")
    if code in (ENUM, MIXED_ENUM):
        return Header(name, module, fields=(), marks=(), member=other_words)
    words = other_words.split()
    marks = tuple(word[0] if word[0] in (UNCOMPARED, EXTRA) else "" for word in words)
    fields = tuple(word.removeprefix(mark) for word, mark in zip(words, marks, strict=True))
    if len(set(fields)) < len(fields) or not all(map(is_field_name, fields)):
        raise ValueError(f"{text!r:.100} is not the header of a typed value")
    return Header(name, module, fields, marks, member="")


def is_field_name(name: object) -> bool:
    """Return whether an attribute of this name travels with its object. Python's own ``__names__`` do not."""
    return isinstance(name, str) and name.isidentifier() and not (name.startswith("__") and name.endswith("__"))


def name_of(cls: type) -> str:
    """Return the name of a class in headers, such as ``Get`` or ``Server.Get``, without any enclosing function."""
    return _RESERVED.sub("_", cls.__qualname__.rpartition("<locals>.")[2])


def code_of(cls: Any) -> int | None:
    """Return the extension code for the instances of a dataclass, named tuple or enum; None for any other class."""
    # A subclass of these travels as the equal plain value, even if it is a dataclass.
    if issubclass(cls, dict | list):
        return None
    if issubclass(cls, enum.Enum):
        return MIXED_ENUM if issubclass(cls, ENUM_BASES) else ENUM
    if issubclass(cls, tuple):
        return NAMED_TUPLE if isinstance(getattr(cls, "_fields", None), tuple) else None
    if issubclass(cls, (*ENUM_BASES, set, frozenset)):  # it travels as the equal plain value, even if it is a dataclass
        return None
    return DATACLASS if dataclasses.is_dataclass(cls) else None


def declared_fields(cls: Any) -> dict[str, str]:
    """Map each field of a dataclass or named tuple to its word in a header."""
    if issubclass(cls, tuple):
        return {name: name for name in cls._fields}
    return {field.name: field.name if field.compare else UNCOMPARED + field.name for field in dataclasses.fields(cls)}
