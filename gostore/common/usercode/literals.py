"""Helpers for *plain* values: built-in scalars and collections of them, which can be written as Python literals."""

from __future__ import annotations

import math
from typing import Any, Final

_COLLECTIONS: Final = frozenset({list, tuple, set, frozenset})
ATOMS: Final = (bool, int, float, complex, str, bytes, type(None), type(Ellipsis))
_ATOM_SET: Final = frozenset(ATOMS)

NOTHING: Final = object()
"""A sentinel for a value that is missing or deleted, or that cannot be determined from the source."""


RECURSION: Final = "(lambda sys: sys.setrecursionlimit(max({}, sys.getrecursionlimit())))(__import__('sys'))\n"
"""A source template that raises the recursion limit, for a program that has set it above Python's default."""

RECURSION_LIMIT: Final = 1000


def is_plain(value: Any) -> bool:
    """Return whether a value has only built-in scalars and collections, so that it can be written as a literal."""
    kind = type(value)
    if type(kind) is not type:  # A class with a metaclass is not built in, and may not be hashable.
        return False
    if kind is dict:
        return all(map(is_plain, value)) and all(map(is_plain, value.values()))
    return all(map(is_plain, value)) if kind in _COLLECTIONS else kind in _ATOM_SET


def format_literal(value: Any) -> str:
    """Return a Python source expression for a built-in scalar, or a collection of them."""
    kind = type(value)
    if kind is float:
        return repr(value) if math.isfinite(value) else f"float({str(value)!r})"
    if kind is dict:
        return "{" + ", ".join(f"{format_literal(key)}: {format_literal(item)}" for key, item in value.items()) + "}"
    if kind is complex:
        return f"complex({format_literal(value.real)}, {format_literal(value.imag)})"
    if kind is tuple:
        return f"({', '.join(map(format_literal, value))},)" if value else "()"
    if kind is list:
        return f"[{', '.join(map(format_literal, value))}]"
    if kind in (set, frozenset):  # sort, because set order differs between processes
        return f"{kind.__name__}([{', '.join(sorted(map(format_literal, value)))}])"
    return repr(value)


def same_value(one: object, other: object) -> bool:
    """Return whether two literal values are equal and of the same types, so that 1, 1.0 and True all differ."""
    if type(one) is not type(other):
        return False
    if isinstance(one, list | tuple) and isinstance(other, list | tuple):
        return len(one) == len(other) and all(map(same_value, one, other))
    if isinstance(one, dict) and isinstance(other, dict):
        return same_value([*one.items()], [*other.items()])
    return one == other if isinstance(one, set | frozenset) else repr(one) == repr(other)


def refilled(old: Any, new: Any) -> Any:
    """Replace the contents of the collection ``old`` with those of ``new`` and return it, so that aliases see the
    change.

    Returns ``new`` if the types differ.
    """
    if type(old) is not type(new):
        return new
    old.clear()
    (old.extend if isinstance(old, list) else old.update)(new)
    return old
