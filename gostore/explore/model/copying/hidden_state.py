"""Finds the variables outside a protocol object in which a node can keep state, so that a search can copy them too.

These are global variables and class attributes in the protocol's module and in the user's other modules, and the
default arguments, attributes and closure variables of their functions. If the search did not restore them with each
state, a change in one branch would leak into the others. Only variables that the protocol's code can reach are listed.
"""

from __future__ import annotations

import functools
import sys
import types
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import Any, Final, NamedTuple

from gostore.common.usercode.free_names import names_in
from gostore.common.usercode.protocol_code import is_protocol_code, is_protocol_library
from gostore.common.usercode.runtime.original_classes import sentinel_name
from gostore.common.usercode.runtime.virtual_time import SymbolicTime
from gostore.common.usercode.shared_classes import is_constant_table
from gostore.common.usercode.value_kinds import (
    DICTS,
    LAZY_IMPORT,
    SENTINEL,
    frozen_parts,
    is_mutable_data,
    is_scalar,
    member_attributes,
    resolve_lazy_imports,
)

DEFINITIONS: Final = (type, types.FunctionType, types.ModuleType, property, classmethod, staticmethod,
                      functools.cached_property, functools.partialmethod, functools._lru_cache_wrapper,
                      types.MemberDescriptorType, types.GetSetDescriptorType)  # fmt: skip
"""The types of values that are code. A variable that holds one changes only if it is assigned again."""

_LIBRARIES: Final = frozenset({"gostore", "typing", "types", "__future__", "re", "logging", "struct", "_struct"})
"""Objects whose types come from these packages are assumed to hold no state of the protocol."""

_ANY_GLOBAL: Final = frozenset({"globals", "eval", "exec"})
"""Code that uses one of these names can reach a global variable without naming it."""
_ANY_ATTRIBUTE: Final = frozenset({"getattr", "setattr", "vars", "__dict__"})
"""Code that uses one of these names can reach an attribute of a module without naming it."""


class Unset:
    """The value of a variable that does not exist. The class itself is the value, so that copies keep its identity."""


class _Attributes(Mapping[str, Any]):
    """The attributes ``names`` of a function or closure cell, as a mapping."""

    def __init__(self, holder: Any, *names: str) -> None:
        self._holder = holder
        self._names = names

    def __getitem__(self, name: str) -> Any:
        try:
            return getattr(self._holder, name)
        except ValueError:  # an empty cell
            raise KeyError(name) from None

    def __iter__(self) -> Iterator[str]:
        return (name for name in self._names if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    @property
    def is_complete(self) -> bool:
        """Whether all attributes exist. Only a cell can lack its attribute."""
        return len(self) == len(self._names)


class Namespace(NamedTuple):
    """A module's globals, a class, or a part of a function.

    ``label`` identifies it in every load of the protocol. ``values`` is a live view of its variables. ``is_shared`` is
    true for a module that could not be loaded separately for each node.
    """

    label: str
    holder: Any
    values: Mapping[str, Any]
    is_shared: bool = False

    @property
    def can_grow(self) -> bool:
        """Whether a callback can add a variable."""
        return not (type(self.values) is _Attributes and self.values.is_complete)

    def assign(self, name: str, value: Any) -> None:
        """Set a variable, or delete it if ``value`` is :class:`Unset`."""
        if isinstance(self.holder, dict):  # globals, or the attributes of a function
            if value is Unset:
                self.holder.pop(name, None)
            else:
                self.holder[name] = value
        elif value is not Unset:
            setattr(self.holder, name, value)
        elif name in self.values:
            delattr(self.holder, name)


def is_immutable(value: Any) -> bool:
    """Return whether a value cannot change in place, so that only an assignment to its variable changes the state."""
    if type(value) is types.FunctionType:  # the most frequent value of a variable
        return True
    if (parts := frozen_parts(value)) is not None:  # An instance of a subclass may also have attributes.
        return all(map(is_immutable, parts)) and not hasattr(value, "__dict__")
    if isinstance(value, types.MethodType | types.BuiltinMethodType):
        return is_immutable(value.__self__)
    if isinstance(value, functools.partial):
        return is_immutable((value.func, *value.args, *value.keywords.values()))
    # These can change, although their classes may come from one of the trusted libraries below.
    if isinstance(value, Iterator | types.SimpleNamespace | SymbolicTime):
        return False
    if type(value) is object:  # Unless the nodes share it, it is copied with the state that refers to it.
        return bool(sentinel_name(value))
    if is_scalar(value) or isinstance(value, DEFINITIONS) or type(value) is LAZY_IMPORT:
        return True
    module = type(value).__module__
    package = module.partition(".")[0]
    return package in _LIBRARIES and not is_protocol_library(module)


class ReachableVariables:
    """The variables that the code of one loaded protocol class can reach.

    ``variables`` lists them as (namespace, name). ``namespaces`` lists the namespaces, which may gain variables later.
    ``definitions`` holds the classes, functions and modules among their values, by a label that is the same in every
    load. ``changing`` names the variables, as (label, name), that are known to be assigned while the node runs.
    """

    def __init__(self, cls: type, modules: Iterable[types.ModuleType], changing: set[tuple[str, str]]) -> None:
        """Visit everything that the class ``cls`` and the node's ``modules`` lead to."""
        self.variables: list[tuple[Namespace, str]] = []
        self.namespaces: dict[int, Namespace] = {}
        self.definitions: dict[str, Any] = {}
        self._main = cls.__module__
        """The name of the module that defines the protocol class."""
        self._changing = changing
        self._changing_names = {name for _, name in changing}
        self._is_protocol_code = functools.cache(is_protocol_code)
        self._labels: Counter[str] = Counter()
        """How often each name has been used as a label."""
        self._listed: set[tuple[int, str]] = set()
        """The variables that have been considered, as (``id`` of their namespace's holder, name)."""
        self._visited: dict[int, Any] = {}
        """The visited values by ``id``. This ends cycles, and the references keep the ids from being reused."""
        self._names: dict[str, None] = {}
        """Every name that the reachable code uses, as a global or as an attribute."""
        self._modules: list[Namespace] = []
        """The user's modules that were reached as values, so that code can read their attributes."""
        self._waiting: list[tuple[Any, bool]] = [(value, True) for value in (*modules, cls)]
        """Values to visit. The flag is true for a definition, and false for a value that is copied with the state."""
        while self._waiting:
            while self._waiting:  # A visit may queue further values.
                self._visit(*self._waiting.pop())
            # The code may read any name that it uses from any module. New variables lead to more code, and so to more
            # names, until nothing is left to visit.
            for module in self._modules:
                is_dynamic = not _ANY_ATTRIBUTE.isdisjoint(self._names)
                self._add(module, [name for name in module.values if is_dynamic or name in self._names])
        # Add the variables that a callback is known to create.
        for namespace in self.namespaces.values():
            self._add(namespace, sorted(name for label, name in changing if label == namespace.label))

    def _is_users(self, module: Any) -> bool:
        """Return whether ``module`` is the name of a module with the protocol's code."""
        return isinstance(module, str) and (module == self._main or self._is_protocol_code(module))

    def _label(self, name: str) -> str:
        """Return a new label for a definition. A repeated ``name`` gets a number, as in ``name#2``."""
        self._labels[name] += 1
        return name if self._labels[name] == 1 else f"{name}#{self._labels[name]}"

    def _add(self, namespace: Namespace, names: Iterable[str]) -> None:
        """List the variables ``names`` of a namespace, and queue their values for a visit."""
        self.namespaces.setdefault(id(namespace.holder), namespace)
        for name in names:
            if (id(namespace.holder), name) in self._listed:
                continue
            self._listed.add((id(namespace.holder), name))
            if isinstance(namespace.holder, dict):
                resolve_lazy_imports(namespace.holder, [name])
            is_changing = (namespace.label, name) in self._changing
            is_table = isinstance(namespace.values.get(name), list | set | dict)
            if namespace.is_shared and is_table and is_constant_table(namespace.values, name):
                continue  # A shared enum reads it.
            if name in namespace.values or is_changing:
                is_definition = not is_changing  # The value of a changing variable is copied with the state.
                self._waiting.append((namespace.values.get(name), is_definition))
                # Python's own names are no state, except those that hold a function's defaults.
                if not is_special(name) or isinstance(namespace.values, _Attributes):
                    self.variables.append((namespace, name))

    def _globals(self, scope: dict[str, Any]) -> Namespace:
        """Return the namespace of the module whose globals are ``scope``."""
        if id(scope) not in self.namespaces:
            name = scope["__name__"]
            # A module that is in `sys.modules` is not a node's own copy.
            is_shared = name != self._main and scope is getattr(sys.modules.get(name), "__dict__", None)
            self.namespaces[id(scope)] = Namespace(self._label(name), scope, scope, is_shared)
        return self.namespaces[id(scope)]

    def _visit(self, value: Any, is_definition: bool) -> None:
        """List the variables that belong to ``value``, and queue the values that it refers to.

        ``is_definition`` is true if all states share the value, and false if it is copied with each state.
        """
        if id(value) in self._visited or (
            is_scalar(value) and type(value) is not SENTINEL and not isinstance(value, Enum)
        ):
            return
        self._visited[id(value)] = value
        if isinstance(value, types.FunctionType):
            self._visit_function(value, is_definition)
        elif isinstance(value, type):
            self._visit_class(value)
        elif isinstance(value, types.ModuleType):
            if self._is_users(value.__name__):
                namespace = self._globals(vars(value))
                self._modules.append(namespace)
                self.definitions[namespace.label] = value
        elif type(value) is SENTINEL:
            self.definitions[self._label(value.__name__)] = value
        elif isinstance(value, DEFINITIONS):  # a wrapper around functions, such as a property
            parts = ("__func__", "__wrapped__", "func", "fget", "fset", "fdel")
            self._waiting += [(getattr(value, part, None), is_definition) for part in parts]
        else:
            self._waiting += [(part, False) for part in self._parts_of(value)]

    def _parts_of(self, value: Any) -> Iterable[Any]:
        """Return the values inside a piece of data, which may lead to more of the user's code."""
        if isinstance(value, types.MethodType):
            return value.__func__, value.__self__
        if isinstance(value, functools.partial):
            return value.func, value.args, value.keywords
        items: Iterable[Any] = ()
        if isinstance(value, DICTS):
            items = value.values()
        elif isinstance(value, list | tuple):
            items = value
        # An instance of one of the user's classes also leads to that class and to its attributes.
        if self._is_users(type(value).__module__):
            return type(value), *items, *getattr(value, "__dict__", {}).values()
        return items

    def _visit_class(self, cls: type) -> None:
        """List the attributes of one of the user's classes, and queue its bases."""
        if self._is_users(cls.__module__):
            label = self._label(cls.__qualname__)
            self.definitions[label] = cls
            self._waiting += [(base, True) for base in cls.__bases__]
            if issubclass(cls, Enum):  # Its own attributes are constants, unlike those of its members.
                self._waiting += [(value, True) for value in vars(cls).values() if isinstance(value, DEFINITIONS)]
                for member in cls:
                    self._visit_member(member, f"{label}.{member.name}")
            else:
                self._add(Namespace(label, cls, vars(cls)), list(vars(cls)))

    def _visit_member(self, member: Enum, label: str) -> None:
        """List the attributes of an enum's member. Its value counts too, unless the nodes share the enum's module."""
        names = list(member_attributes(member))
        if type(member).__module__ == self._main and is_mutable_data(member.value):
            names.append("_value_")
        if names:
            self._add(Namespace(label, vars(member), vars(member)), names)

    def _visit_function(self, function: types.FunctionType, is_definition: bool) -> None:
        """List the globals that a function uses and, for a definition, its attributes, defaults and closure."""
        if not self._is_users(function.__globals__.get("__name__")):
            # A library's decorator may wrap a function of the user.
            self._waiting.append((getattr(function, "__wrapped__", None), is_definition))
            return
        names = dict.fromkeys(names_in(function.__code__))
        self._names |= names
        scope = function.__globals__
        # Code that calls `globals`, `eval` or `exec` may use every global.
        used = names if _ANY_GLOBAL.isdisjoint(names) else scope
        self._add(self._globals(scope), [name for name in used if name in scope or name in self._changing_names])
        cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
        cells.pop("__classdict__", None)  # Since Python 3.14, annotations refer to their class's attributes with it.
        if not is_definition:  # Its defaults and its closure are copied with it.
            # An empty cell gives None.
            contents = [_Attributes(cell, "cell_contents").get("cell_contents") for cell in cells.values()]
            self._waiting.append(((function.__defaults__, function.__kwdefaults__, contents), False))
            return
        # All states share a definition, so its attributes, mutable defaults and closure cells are variables.
        label = self._label(function.__qualname__)
        self.definitions[label] = function
        self._add(Namespace(label, vars(function), vars(function)), list(vars(function)))
        if function.__defaults__ or function.__kwdefaults__:
            self._visit_defaults(function, label)
        for name, cell in cells.items():
            if id(cell) not in self.namespaces:  # Several functions may share a cell.
                self._add(Namespace(f"{label}.{name}", cell, _Attributes(cell, "cell_contents")), ["cell_contents"])

    def _visit_defaults(self, function: types.FunctionType, label: str) -> None:
        """Queue the default arguments of a definition, and list them as variables if one is mutable."""
        attributes = [part for part in ("__defaults__", "__kwdefaults__") if getattr(function, part)]
        values = (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
        self._waiting += [(value, isinstance(value, DEFINITIONS)) for value in values]
        if not is_immutable(values):
            self._add(Namespace(f"{label}()", function, _Attributes(function, *attributes)), attributes)


def is_special(name: str) -> bool:
    """Return whether a name is one of those that Python itself maintains, such as ``__annotations__``."""
    return name.startswith("__") and name.endswith("__")
