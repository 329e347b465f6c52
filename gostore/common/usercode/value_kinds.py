"""Classifies the values of a user's program, for every walk that shares, copies or compares them.

The lists name only what is known. A walk must treat a value that is in none of them as state that may change.
"""

from __future__ import annotations

import array
import builtins
import collections
import contextlib
import dataclasses
import datetime
import enum
import functools
import numbers
import pathlib
import re
import sys
import types
from collections.abc import Iterable
from typing import Any, Final

from gostore.common.usercode.literals import ATOMS

# The browser's Python 3.14 lacks these three types.
SENTINEL: Final[Any] = vars(builtins).get("sentinel")
FROZEN_DICTS: Final[tuple[Any, ...]] = tuple(filter(None, [vars(builtins).get("frozendict")]))
LAZY_IMPORT: Final[Any] = vars(types).get("LazyImportType")

CACHED: Final = type(functools.cache(len))
"""The type of the wrappers that ``functools.cache`` and ``functools.lru_cache`` return."""

DICTS: Final[tuple[Any, ...]] = (dict, *FROZEN_DICTS)
CONTAINERS: Final = (*DICTS, list, tuple, collections.deque, set, frozenset, bytearray)
"""The built-in containers."""

HOLDERS: Final = (
    collections.ChainMap, collections.UserDict, collections.UserList, collections.UserString, array.array,
    types.SimpleNamespace,
)  # fmt: skip
"""The other types of the standard library that only hold a program's data."""

SCALARS: Final = (
    *ATOMS, range, slice, re.Pattern, type(datetime.date.min), datetime.time, datetime.timedelta,
    datetime.tzinfo, numbers.Number, pathlib.PurePath,
)  # fmt: skip
"""The types whose values cannot change, and are equal to their copies. A simulation replaces ``datetime.date``."""

_CODE: Final = (type, types.ModuleType, types.MethodType, types.BuiltinFunctionType, types.GenericAlias)
_STATELESS: Final = frozenset({"__future__", "_abc", "_struct", "logging", "typing"})
"""The modules whose objects describe or serve a program, and hold none of its data."""


def is_sentinel(value: object) -> bool:
    """Return whether a value has only its identity: a bare ``object()``, or a ``sentinel("NAME")``."""
    return type(value) is object or type(value) is SENTINEL


def is_scalar(value: object) -> bool:
    """Return whether a value is a sentinel, an enum member, or of one of the standard library's immutable types."""
    kind = type(value)
    if issubclass(kind, SCALARS):  # A subclass from elsewhere may add state.
        return kind.__module__.partition(".")[0] in sys.stdlib_module_names or issubclass(kind, enum.Enum)
    return is_sentinel(value) or issubclass(kind, enum.Enum)


def frozen_parts(value: Any) -> Iterable[Any] | None:
    """Return the members, or the keys and values, of an immutable container. Return None for any other value."""
    if issubclass(type(value), FROZEN_DICTS):
        return *value, *value.values()
    return value if issubclass(type(value), tuple | frozenset) else None


def is_fixed(value: object) -> bool:
    """Return whether a value is deeply immutable: a scalar, or an immutable container of such values."""
    if type(value) in ATOMS:
        return True
    parts = frozen_parts(value)
    return is_scalar(value) if parts is None else all(map(is_fixed, parts))


def is_mutable_data(value: object) -> bool:
    """Return whether a value is data that may change, as every object of an unknown type is. Code is no data."""
    if (parts := frozen_parts(value)) is not None:
        return any(map(is_mutable_data, parts))
    kind: Any = type(value)
    if issubclass(kind, _CODE) or hasattr(kind, "__get__") or kind is LAZY_IMPORT or kind.__module__ in _STATELESS:
        return False
    if getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
        return any(is_mutable_data(getattr(value, field.name, None)) for field in dataclasses.fields(kind))
    return not is_scalar(value)


def member_attributes(member: enum.Enum) -> dict[str, Any]:
    """Return the attributes that a user has given to an enum's member. Those of Python end with an underscore."""
    return {name: value for name, value in vars(member).items() if not name.endswith("_")}


def lazy_module(placeholder: object) -> str:
    """Return the dotted name that the placeholder of a lazy import stands for. Only its representation has it."""
    return repr(placeholder).split("'")[1]


def resolve_lazy_imports(scope: dict[str, Any], names: Iterable[str]) -> None:
    """Perform the lazy imports (PEP 810) among these globals, as their first use would.

    Until then, such a global is a placeholder, which tells a walk nothing. It stays one if its import fails.
    """
    for name in names:
        if type(scope.get(name)) is LAZY_IMPORT:
            with contextlib.suppress(Exception):  # The code that uses the name gets the module's error.
                scope[name] = scope[name].resolve()
