"""Decides which classes the nodes in this process take from the user's program instead of copying them.

Each simulated node loads its own copy of the user's code. With a copy of an enum, an invariant such as
``node.role is Role.LEADER`` would never be true. A class is therefore shared if a node cannot tell it from a copy: it
has no mutable attribute, no code assigns to it, and its methods use only constants, the deterministic parts of
libraries, and functions and classes of which the same is true. Sharing also saves the millisecond that creating a
dataclass takes at each start of a node.

:mod:`gostore.common.usercode.copied_names` refuses an invariant that names any other class.
"""

from __future__ import annotations

import builtins
import dataclasses
import dis
import enum
import functools
import types
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from gostore.common.system.bytecode_self_tests import self_test
from gostore.common.usercode.assigned_names import AssignedNames, assigned_in_module, assigned_in_source
from gostore.common.usercode.free_names import codes_in, names_in
from gostore.common.usercode.literals import ATOMS
from gostore.common.usercode.module_origin import home_of, is_replaced_on_node
from gostore.common.usercode.protocol_code import is_foreign, is_protocol_class, is_protocol_code
from gostore.common.usercode.runtime.original_classes import share_sentinel
from gostore.common.usercode.value_kinds import (
    CACHED,
    frozen_parts,
    is_fixed,
    is_mutable_data,
    is_scalar,
    is_sentinel,
    member_attributes,
    resolve_lazy_imports,
)

_REPLACED_BUILTINS: Final = frozenset(
    {"print", "display", "open", "input", "breakpoint", "help", "globals", "eval", "exec"}
)
_WRAPPED: Final = ("__self__", "__func__", "__wrapped__", "func", "fget", "fset", "fdel")
_FIELD_ACCESSORS: Final = ("member_descriptor", "getset_descriptor", "_tuplegetter")
_NESTING_MAX: Final = 10
_OF_PYTHON: Final = ("_field_defaults", "_abc_impl", "_fields", "_is_protocol", "_is_runtime_protocol")
"""The attributes without a dunder name that Python adds to classes and never changes."""


class _NotShareable(Exception):
    """Raised for a part of a class that may differ between nodes."""


def shared_in_source(definitions: Mapping[str, object], protocol: type, source: str) -> dict[str, object]:
    """Return the classes and sentinels that nodes share, by their dotted path in ``source``.

    ``definitions`` has the objects that ``source`` defines at its top level, by name. Only classes of values are
    candidates, with the classes that they need: the methods of a shared class run without the step limit.
    """
    found = dict(with_nested(definitions.items()))
    classes = {cls: path for path, cls in found.items() if isinstance(cls, type) and cls not in protocol.__mro__}
    shared: set[object] = set()
    for path, value in found.items():
        if is_sentinel(value):
            share_sentinel(value, path)
            shared.add(value)
    for cls in filter(_is_class_of_values, classes):
        needed = _needed_classes(cls, assigned_in_source(source), found.values())
        if needed is not None and needed.isdisjoint(protocol.__mro__):
            shared |= needed
    return {path: value for path, value in found.items() if value in shared}


def is_shared_in_module(cls: type, rebound: AssignedNames) -> bool:
    """Return whether nodes share a class that a module of protocol code defines.

    The methods of a shared class run without the step limit, and the model checker does not see their sets. So no
    protocol class is shared, and no helper class that creates a set. Neither is a class that reads one of the globals
    that are ``rebound`` on a node, because it would see the program's value.
    """
    needed = _needed_classes(cls, rebound, ())
    if needed is None or any(map(is_protocol_class, needed)):
        return False
    return _is_class_of_values(cls) or not any(map(_creates_sets, needed))


def _creates_sets(cls: type) -> bool:
    methods = [getattr(value, "__func__", getattr(value, "fget", value)) for value in vars(cls).values()]
    codes = [code for method in methods if type(method) is types.FunctionType for code in codes_in(method.__code__)]
    if any(not {"set", "frozenset"}.isdisjoint(code.co_names) for code in codes):
        return True
    return any(operation == "BUILD_SET" for code in codes for operation, _ in _instructions(code))


@functools.lru_cache(maxsize=5_000)
def _instructions(code: types.CodeType) -> tuple[tuple[str, Any], ...]:
    """Return the operation and the argument of each instruction."""
    return tuple((instruction.opname, instruction.argval) for instruction in dis.get_instructions(code))


def reusable_classes(module: types.ModuleType, rebound: AssignedNames) -> dict[str, object]:
    """Return the shared classes of values in ``module`` whose definition a node can skip, by their dotted path."""
    return {
        path: cls
        for path, cls in with_nested(vars(module).items())
        if isinstance(cls, type) and (cls.__module__, cls.__qualname__) == (module.__name__, path)
        if _is_class_of_values(cls) and _is_defined_without_hooks(cls) and is_shared_in_module(cls, rebound)
    }


def _is_defined_without_hooks(cls: type) -> bool:
    """Return whether no metaclass or base of the user's can register ``cls`` somewhere while it is defined."""
    hooked = (base for base in cls.__mro__ if "__init_subclass__" in vars(base))
    return all(is_foreign(owner.__module__) for owner in (type(cls), *hooked))


def is_constant_table(scope: Mapping[str, Any], name: str, assigned: AssignedNames | None = None) -> bool:
    """Return whether a global variable holds a container of immutable values that its code only reads."""
    value = scope.get(name)
    assigned = (assigned or AssignedNames()) | assigned_in_module(scope.get("__name__"))
    if not isinstance(value, list | set | dict) or name in assigned.variables | assigned.escaping:
        return False
    return type(value) in (list, set, dict) and is_fixed(_items_of(value))


def _items_of(table: Any) -> tuple[Any, ...]:
    return tuple(table.items() if isinstance(table, dict) else table)


def with_nested(members: Iterable[tuple[str, Any]], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the classes and sentinels among ``members``, and those in the bodies of these classes, by dotted path."""
    for name, member in members:
        if is_sentinel(member) or isinstance(member, type):
            yield prefix + name, member
        if isinstance(member, type) and prefix.count(".") < _NESTING_MAX:
            inner = [(key, value) for key, value in vars(member).items() if _is_nested(member, key, value)]
            yield from with_nested(inner, f"{prefix}{name}.")


def _is_nested(cls: type, name: str, value: Any) -> bool:
    is_class = isinstance(value, type) and value is not cls
    return value.__qualname__ in (f"{cls.__qualname__}.{name}", name) if is_class else is_sentinel(value)


def _is_class_of_values(cls: type) -> bool:
    """Return whether ``cls`` is a dataclass, a named tuple or an enum."""
    return dataclasses.is_dataclass(cls) or issubclass(cls, enum.Enum) or hasattr(cls, "_fields")


def _needed_classes(cls: type, assigned: AssignedNames, in_source: Collection[object]) -> set[type] | None:
    """Return ``cls`` and the user's classes that it refers to, or None if one of them may differ between nodes."""
    traversal = _Traversal(assigned, in_source)
    try:
        traversal.value(cls)
    except _NotShareable:
        return None
    return {part for part in traversal.visited if isinstance(part, type)}


class _Traversal:
    """Visits everything that a class refers to. Its methods raise :class:`_NotShareable`.

    ``in_source`` has the classes that the protocol's source defines, and ``assigned`` all that this source assigns. Any
    other class belongs to a module, to which unseen code may assign; so only its upper-case attributes are constants.
    """

    def __init__(self, assigned: AssignedNames, in_source: Collection[object]) -> None:
        self.visited: set[Any] = set()
        self._assigned = assigned
        self._in_source = in_source

    def value(self, value: Any, names: Collection[str] = (), *, of_enum: bool = False) -> None:
        """Visit an immutable value or a definition. ``names`` are the attributes that may be looked up on it."""
        kind = type(value)
        if kind in ATOMS:
            return
        if isinstance(value, type) and not is_foreign(value.__module__):
            self._class(value)
        elif isinstance(value, types.FunctionType):
            self._function(value, of_enum=of_enum)
        elif isinstance(value, type | types.ModuleType | types.BuiltinFunctionType | types.WrapperDescriptorType):
            owner = getattr(value, "__self__", None)
            home = home_of(owner if isinstance(owner, type) else value)
            if not is_foreign(home) or is_replaced_on_node(home.lstrip("_"), {*names, value.__name__}):
                raise _NotShareable
        elif kind.__module__ in ("builtins", "enum", "functools") and hasattr(kind, "__get__") and kind is not CACHED:
            for part in _WRAPPED:
                self.value(getattr(value, part, None), of_enum=of_enum)
        else:
            self._data(value)

    def _data(self, value: Any) -> None:
        kind = type(value)
        if is_sentinel(value):
            share_sentinel(value, "constant")
        elif isinstance(value, enum.Enum):
            attributes = member_attributes(value)
            if any(map(is_mutable_data, attributes.values())) or not self._assigned.variables.isdisjoint(attributes):
                raise _NotShareable
            self.value(kind)
        elif (parts := frozen_parts(value)) is not None:
            for part in (kind, *parts):
                self.value(part)
        elif getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
            self.value((kind, *(getattr(value, field.name, None) for field in dataclasses.fields(value))))
        elif not is_scalar(value):
            raise _NotShareable

    def _class(self, cls: type) -> None:
        if cls in self.visited:
            return
        self.visited.add(cls)
        is_enum = issubclass(cls, enum.Enum)
        is_in_source = cls in self._in_source
        owners = self._assigned.owners if is_in_source else assigned_in_module(cls.__module__).owners - {""}
        is_known = is_in_source or (is_protocol_code(cls.__module__) and "<locals>" not in cls.__qualname__)
        if not is_known or cls.__name__ in owners or ("" in owners and not is_enum):
            raise _NotShareable
        self.value((*cls.__bases__, type(cls)))
        fields = {field.name: field for field in dataclasses.fields(cls)} if dataclasses.is_dataclass(cls) else {}
        for name, value in vars(cls).items():
            is_internal = name.startswith("__") or name in _OF_PYTHON or (is_enum and name.startswith("_"))
            is_annotations = name.startswith("__annotate")  # a function that Python 3.14 generates
            if type(value).__name__ in _FIELD_ACCESSORS or is_annotations or (is_internal and not _is_code(value)):
                continue
            if not (is_in_source or is_enum or name.isupper() or name in fields or _is_code(value)):
                raise _NotShareable
            self.value(value, of_enum=is_enum)
        if issubclass(cls, enum.Enum) and is_in_source:
            self.value(tuple(member.value for member in cls))
        for field in fields.values():
            defaults = (field.default, field.default_factory)
            self.value(tuple(default for default in defaults if default is not dataclasses.MISSING))
        self.value(tuple(getattr(cls, "_field_defaults", {}).values()))

    def _function(self, function: types.FunctionType, *, of_enum: bool) -> None:
        if function in self.visited:
            return
        self.visited.add(function)
        code = function.__code__
        scope = function.__globals__
        if code.co_filename == "<string>" or is_foreign(scope.get("__name__")):
            if is_replaced_on_node(home_of(function), (function.__name__,)):
                raise _NotShareable
            # Python has generated it, or a library's decorator has wrapped the user's function.
            self.value(getattr(function, "__wrapped__", None), of_enum=of_enum)
            return
        assigned = self._assigned | assigned_in_module(scope.get("__name__"))
        if function.__name__ in assigned.owners or any(not name.startswith("__") for name in vars(function)):
            raise _NotShareable
        self.value((*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()))
        names = set(names_in(code))
        for name, value in _variables_of(function):
            # The members of an enum are compared by identity, so a copy of it would serve no invariant at all.
            if of_enum and value is scope.get(name) and is_constant_table(scope, name, assigned):
                self.value(_items_of(value))
            elif name not in assigned.variables and (of_enum or name.isupper() or _is_code(value)):
                self.value(value, names, of_enum=of_enum)
            else:
                raise _NotShareable


def _variables_of(function: types.FunctionType) -> Iterator[tuple[str, Any]]:
    """Yield the closure variables and globals that a function reads. Raises :class:`_NotShareable`."""
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        try:
            yield name, cell.cell_contents
        except ValueError:
            raise _NotShareable from None
    for operation, name in _global_accesses(function.__code__):
        if operation in ("STORE_GLOBAL", "DELETE_GLOBAL", "IMPORT_NAME"):
            raise _NotShareable
        if operation in ("LOAD_GLOBAL", "LOAD_NAME"):
            if name in function.__globals__:
                resolve_lazy_imports(function.__globals__, [name])
                yield name, function.__globals__[name]
            elif name in _REPLACED_BUILTINS or not hasattr(builtins, name):
                raise _NotShareable


@functools.lru_cache(maxsize=5_000)
def _global_accesses(code: types.CodeType) -> tuple[tuple[str, str], ...]:
    """Return the distinct instructions in and below ``code`` that import a module or use a global name."""
    instructions = (each for inner in codes_in(code) for each in _instructions(inner))
    return tuple(dict.fromkeys(each for each in instructions if each[0].endswith(("_GLOBAL", "_NAME"))))


def _is_code(value: Any) -> bool:
    return callable(value) or isinstance(value, types.ModuleType | property | classmethod | functools.cached_property)


@self_test("tell which classes the nodes may share")
def _finds_globals_and_sets() -> bool:
    sample = compile("global a, b; import a; del a; {b, c}", "<sample>", "exec")
    operations = [operation for operation, _ in _global_accesses(sample)]
    expected = ["IMPORT_NAME", "STORE_GLOBAL", "DELETE_GLOBAL", "LOAD_GLOBAL", "LOAD_NAME"]
    return operations == expected and ("BUILD_SET", 2) in _instructions(sample)
