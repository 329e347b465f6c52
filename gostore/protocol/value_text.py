"""Formats values like ``repr``, but the same in every process, and at any depth of nesting."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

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
    try:
        text = repr(value)
    except (RecursionError, ValueError):  # Python refuses the decimal digits of a huge integer
        return format_value(value, characters)
    return format_value(value, characters) if _DIFFERS.search(text, 0, characters) else text


def format_value(value: Any, characters: int) -> str:
    """Return the ``repr`` of a value with its sets sorted. The text may end anywhere after ``characters``."""
    return _format(value, characters, 0)


def _format(value: Any, characters: int, sets: int) -> str:
    pieces: list[str] = []
    length = 0
    stack: list[Iterator[str | list[Any]]] = [iter([[value]])]
    while stack and length <= characters:
        piece = next(stack[-1], None)
        if piece is None:
            stack.pop()
        elif isinstance(piece, str):
            pieces.append(piece)
            length += len(piece)
        else:
            stack.append(_pieces(piece[0], characters, sets))
    return "".join(pieces)


def _pieces(value: Any, characters: int, sets: int) -> Iterator[str | list[Any]]:
    """Yield the text of a value in pieces. A part that remains to be formatted is wrapped in a list."""
    kind = type(value)
    if kind is dict:
        yield "{"
        for index, (key, item) in enumerate(value.items()):
            yield from (", " if index else "", [key], ": ", [item])
        yield "}"
    elif kind in _BRACKETS and value:
        yield _BRACKETS[kind][0]
        if kind in (set, frozenset):
            yield ", ".join(islice(_sorted_members(value, characters, sets), characters))
        else:
            for index, item in enumerate(value):
                yield from (", " if index else "", [item])
        yield ",)" if kind is tuple and len(value) == 1 else _BRACKETS[kind][1]
    elif (fields := fields_of(value)) is not None and _has_generated_repr(kind):
        declared = getattr(kind, "__dataclass_fields__", {})
        yield f"{kind.__name__ if issubclass(kind, StandIn | tuple) else name_of(kind)}("
        for index, name in enumerate(name for name in fields if name not in declared or declared[name].repr):
            yield from (f"{', ' if index else ''}{name}=", [fields[name]])
        yield ")"
    elif kind is int and not has_decimal_text(value):
        yield hex(value)
    else:
        yield repr(value)


def _sorted_members(members: Any, characters: int, sets: int) -> list[str]:
    if sets >= _SETS_DEEP_MAX:
        return ["…"]
    numbers = sorted(member for member in members if type(member) in (int, float) and member == member)  # noqa: PLR0124
    others = (member for member in members if type(member) not in (int, float) or member != member)  # noqa: PLR0124
    texts = [_format(number, characters, sets) for number in numbers]
    return texts + sorted(_format(member, characters, sets + 1) for member in others)


def _has_generated_repr(cls: type) -> bool:
    """Return whether a dataclass or named tuple has the ``__repr__`` that Python has written for it."""
    function = cls.__repr__
    module = getattr(function, "__globals__", {}).get("__name__")
    return issubclass(cls, StandIn) or module in ("dataclasses", "reprlib", "collections")
