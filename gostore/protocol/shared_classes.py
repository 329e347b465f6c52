"""Selects the classes of typed values that nodes in this process take from the user's program instead of copying.

Each simulated node loads its own copy of the protocol's source. With a copy of an enum, an invariant such as
``node.role is Role.LEADER`` would never be true. A dataclass, named tuple or enum is therefore shared if a node cannot
tell it from a copy: it has no mutable attribute, the protocol assigns to none, and its methods use only built-ins, the
deterministic parts of the standard library and other shared classes. Sharing also saves the millisecond that creating a
dataclass takes at each start of a node.
"""

from __future__ import annotations

import ast
import builtins
import dataclasses
import dis
import enum
import functools
import types
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from gostore.protocol.value_classes import fields_of, is_standard
from gostore.protocol.value_headers import code_of
from gostore.protocol.value_walk import ATOMS
from gostore.usercode.module_origin import GIVEN, home_of
from gostore.usercode.syntax_trees import parse

_REPLACED_BUILTINS: Final = frozenset({"print", "open", "input", "breakpoint", "help", "globals", "eval", "exec"})
_WRAPPED: Final = ("__func__", "__wrapped__", "func", "fget", "fset", "fdel")
_FIELD_ACCESSORS: Final = ("member_descriptor", "getset_descriptor", "_tuplegetter")
_CACHE: Final = type(functools.cache(int))
_NESTING_MAX: Final = 10
_OF_PYTHON: Final = ("_field_defaults", "_abc_impl")
"""The attributes without a dunder name that Python adds to classes and never changes."""


class _NotShareable(Exception):
    """Raised for a part of a class that may differ between nodes."""


def shareable_classes(definitions: Mapping[str, type], protocol: type, source: str) -> dict[str, type]:
    """Return the classes that nodes may share, by their dotted path in ``source``.

    ``definitions`` has the classes that ``source`` defines at its top level, by name.
    """
    classes = dict(_with_nested(definitions.items(), ""))
    classes = {path: cls for path, cls in classes.items() if cls not in protocol.__mro__}
    if not any(map(code_of, classes.values())):
        return {}
    assigned = _assigned_owners(source)
    needs: dict[type, set[type]] = {}
    for path, cls in classes.items():
        if path.rpartition(".")[2] not in assigned and ("" not in assigned or issubclass(cls, enum.Enum)):
            try:
                needs[cls] = set(_needs_of_class(cls))
            except _NotShareable:
                continue
    while lacking := [cls for cls, needed in needs.items() if not needed <= needs.keys()]:
        for cls in lacking:
            del needs[cls]
    wanted = {cls for cls in needs if code_of(cls)}
    while more := {needed for cls in wanted for needed in needs[cls]} - wanted:
        wanted |= more
    return {path: cls for path, cls in classes.items() if cls in wanted}


def _with_nested(members: Iterable[tuple[str, Any]], prefix: str) -> Iterator[tuple[str, type]]:
    for name, cls in members:
        yield prefix + name, cls
        inner = [
            (key, value)
            for key, value in vars(cls).items()
            if isinstance(value, type) and value.__qualname__ in (f"{cls.__qualname__}.{key}", key) and value is not cls
        ]
        yield from _with_nested(inner if prefix.count(".") < _NESTING_MAX else (), f"{prefix}{name}.")


def _assigned_owners(source: str) -> set[str]:
    """Return the names ``x`` in all assignments to ``x.attribute``, and "" if any class may be assigned to."""
    owners = set()
    for node in ast.walk(parse(source)):
        match node:
            case ast.Attribute(ctx=ast.Store() | ast.Del(), value=ast.Name(id=name) | ast.Attribute(attr=name)):
                owners.add("" if name in ("cls", "__class__") else name)
            case ast.Attribute(ctx=ast.Store() | ast.Del(), value=ast.Call(func=ast.Name(id="type"))):
                owners.add("")
            case ast.Call(func=ast.Name(id="setattr" | "delattr"), args=[owner, *_]):
                owners.add("self" if getattr(owner, "id", "") == "self" else "")
    return owners


def _needs_of_class(cls: type) -> Iterator[type]:
    """Yield the user's classes that ``cls`` refers to. Raises :class:`_NotShareable`."""
    yield from (base for base in (*cls.__bases__, type(cls)) if not is_standard(base.__module__))
    is_enum = issubclass(cls, enum.Enum)
    for name, value in vars(cls).items():
        is_internal = name.startswith("__") or name in _OF_PYTHON or (is_enum and name.startswith("_"))
        if type(value).__name__ not in _FIELD_ACCESSORS and (_is_code(value) or not is_internal):
            yield from _needs_of(value)
    if issubclass(cls, enum.Enum):
        yield from _needs_of(tuple(member.value for member in cls))
    for field in dataclasses.fields(cls) if dataclasses.is_dataclass(cls) else ():
        defaults = (field.default, field.default_factory)
        yield from _needs_of(tuple(default for default in defaults if default is not dataclasses.MISSING))
    yield from _needs_of(tuple(getattr(cls, "_field_defaults", {}).values()))


def _needs_of(value: Any) -> Iterator[type]:
    """Yield the user's classes that an immutable value or a method refers to. Raises :class:`_NotShareable`."""
    kind = type(value)
    if kind in ATOMS:
        return
    if isinstance(value, type | types.ModuleType | types.BuiltinFunctionType | types.WrapperDescriptorType):
        home = "builtins" if kind is types.WrapperDescriptorType else home_of(value)
        if isinstance(value, type) and not is_standard(home):
            yield value
        elif not is_standard(home) or home.partition(".")[0].lstrip("_") in (*GIVEN, "gostore"):
            raise _NotShareable
    elif isinstance(value, types.FunctionType):
        yield from _needs_of_function(value)
    elif isinstance(value, enum.Enum):
        yield from _needs_of(kind)
    elif isinstance(value, tuple | frozenset) or getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
        for part in (kind, *(value if isinstance(value, tuple | frozenset) else (fields_of(value) or {}).values())):
            yield from _needs_of(part)
    elif kind.__module__ in ("builtins", "enum", "functools") and hasattr(kind, "__get__") and kind is not _CACHE:
        for part in _WRAPPED:
            yield from _needs_of(getattr(value, part, None))
    else:
        raise _NotShareable


def _needs_of_function(function: types.FunctionType) -> Iterator[type]:
    code, scope = function.__code__, function.__globals__
    if code.co_filename == "<string>" or is_standard(scope.get("__name__")):
        if home_of(function).partition(".")[0] in GIVEN:
            raise _NotShareable
        # Python has generated it, or a decorator of the standard library has wrapped the user's function.
        yield from _needs_of(getattr(function, "__wrapped__", None))
        return
    yield from _needs_of((*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()))
    used = [cell.cell_contents for cell in function.__closure__ or ()]
    for name in _global_names(code):
        if name in scope:
            used.append(scope[name])
        elif name in _REPLACED_BUILTINS or not hasattr(builtins, name):
            raise _NotShareable
    for value in used:
        # A node or the user may assign another value to a variable, and the copy of a function may have state.
        if not isinstance(value, type) and not (is_standard(home_of(value)) and _is_code(value)):
            raise _NotShareable
        yield from _needs_of(value)


def _is_code(value: Any) -> bool:
    return callable(value) or isinstance(value, types.ModuleType | property | classmethod | functools.cached_property)


def _global_names(code: types.CodeType) -> Iterator[str]:
    for instruction in dis.get_instructions(code):
        if instruction.opname in ("STORE_GLOBAL", "DELETE_GLOBAL", "IMPORT_NAME"):
            raise _NotShareable
        if instruction.opname in ("LOAD_GLOBAL", "LOAD_NAME"):
            yield instruction.argval
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _global_names(constant)
