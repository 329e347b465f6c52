"""Formats values like ``repr``, but the same in every process, and at any depth of nesting."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from gostore.common.usercode.value_kinds import FROZEN_DICTS
from gostore.protocol.stand_ins import StandIn
from gostore.protocol.value_classes import fields_of
from gostore.protocol.value_headers import name_of
from gostore.protocol.value_numbers import has_decimal_text

_DIFFERS: Final = re.compile(r"""\{(?!\}|(?:'[^'\\]*'|-?\d+): )|<locals>""")
"""Finds the signs of a ``repr`` that depends on the process: a brace that may open a set, or a local class."""

_BRACKETS: Final[dict[type, tuple[str, str]]] = {
    list: ("[", "]"), tuple: ("(", ")"), set: ("{", "}"), frozenset: ("frozenset({", "})")
}  # fmt: skip

_SETS_DEEP_MAX: Final = 20
"""Sets that are enclosed by more sets than this are abbreviated, because sorting their members is recursive."""


def stable_repr(value: Any, characters: int) -> str:
    """Return a text that begins like :func:`format_value`. It is faster, because most values need only ``repr``."""
    if type(value) in (list, dict) and len(value) > characters:  # such as a log, most of which is never shown
        return format_value(value, characters)
    try:
        text = repr(value)
    except RecursionError, ValueError:  # Python refuses the decimal digits of a huge integer
        return format_value(value, characters)
    if "{" not in text and "<" not in text:  # much faster than the search
        return text
    return format_value(value, characters) if _DIFFERS.search(text, 0, characters) else text


def format_value(value: Any, characters: int) -> str:
    """Return the ``repr`` of a value with its sets sorted. The text may end anywhere after ``characters``."""
    return _format(value, characters, 0)


def _format(value: Any, characters: int, sets: int) -> str:
    """Implement :func:`format_value` for a value that ``sets`` sets enclose.

    Instead of recursion, a stack holds the unfinished :func:`_pieces` of each container that has been opened.
    """
    pieces: list[str] = []
    length = 0
    stack: list[Iterator[str | list[Any]]] = [iter([[value]])]
    while stack and length <= characters:
        piece = next(stack[-1], None)
        if piece is None:  # the innermost container is complete
            stack.pop()
        elif isinstance(piece, str):
            pieces.append(piece)
            length += len(piece)
        else:
            (part,) = piece
            stack.append(_pieces(part, characters, sets))
    return "".join(pieces)


def _pieces(value: Any, characters: int, sets: int) -> Iterator[str | list[Any]]:
    """Yield the text of a value in pieces. A part that remains to be formatted is wrapped in a list."""
    kind = type(value)
    if kind is dict:
        yield "{"
        for index, (key, item) in enumerate(value.items()):
            yield from (", " if index else "", [key], ": ", [item])
        yield "}"
    elif kind in FROZEN_DICTS and value:
        yield from ("frozendict(", [dict(value)], ")")
    elif kind in _BRACKETS and value:
        opening, closing = _BRACKETS[kind]
        yield opening
        if kind in (set, frozenset):
            # Each member takes at least one character, so no more members than characters can be shown.
            yield ", ".join(islice(_sorted_members(value, characters, sets), characters))
        else:
            for index, item in enumerate(value):
                yield from (", " if index else "", [item])
        yield ",)" if kind is tuple and len(value) == 1 else closing
    elif (fields := fields_of(value)) is not None and _has_generated_repr(kind):
        declared = getattr(kind, "__dataclass_fields__", {})
        class_name = kind.__name__ if issubclass(kind, StandIn | tuple) else name_of(kind)
        yield f"{class_name}("
        # A field that is declared with repr=False is left out.
        shown = (name for name in fields if name not in declared or declared[name].repr)
        for index, name in enumerate(shown):
            separator = ", " if index else ""
            yield from (f"{separator}{name}=", [fields[name]])
        yield ")"
    elif kind is int and not has_decimal_text(value):
        yield hex(value)
    else:
        yield repr(value)


def _sorted_members(members: Any, characters: int, sets: int) -> list[str]:
    """Return the texts of a set's members: first the numbers by their value, then the others by their text."""
    if sets >= _SETS_DEEP_MAX:
        return ["…"]
    numbers = sorted(filter(_is_ordered_number, members))
    others = (member for member in members if not _is_ordered_number(member))
    texts = [_format(number, characters, sets) for number in numbers]
    return texts + sorted(_format(member, characters, sets + 1) for member in others)


def _is_ordered_number(value: Any) -> bool:
    """Return whether a value is an integer or a float other than NaN, which has no place in the order."""
    return type(value) is int or (type(value) is float and not math.isnan(value))


def _has_generated_repr(cls: type) -> bool:
    """Return whether a dataclass or named tuple has the ``__repr__`` that Python has written for it."""
    # A generated method has the globals of the standard module that has created or wrapped it.
    function = cls.__repr__
    module = getattr(function, "__globals__", {}).get("__name__")
    return issubclass(cls, StandIn) or module in ("dataclasses", "reprlib", "collections")
