"""Gives a process whose program is a function its own copy of each variable that the program can reach.

The functions and classes stay those of the surrounding program, so that ``isinstance`` and ``pickle`` work as usual.
Only the values of their variables are exchanged whenever another process runs: globals, class attributes, closure
variables, default arguments and attributes of functions. The arguments of a ``partial`` and the object of a bound
method are copied too. A module that the process imports anew needs none of this (:mod:`gostore.sim.hosts.modules`).

An object of a library is copied if it only holds data, as a graph does. A web application also holds the
user's functions, which cannot be copied, so all processes use the one object. Those of its attributes that the user's
code names, such as ``app.state``, are then variables like any other.
"""

from __future__ import annotations

import argparse
import asyncio
import copy
import enum
import functools
import gc
import importlib.util
import io
import queue
import random
import sys
import threading
import types
from collections.abc import Callable, Iterable, MutableMapping
from typing import Any, Final

from gostore.check.reachable_code import UNSET, Variable, assigned_in
from gostore.common.errors import ConfigError
from gostore.common.usercode.endless_iterators import REDUCERS, copy_iterator
from gostore.common.usercode.free_names import codes_in, names_in
from gostore.common.usercode.literals import ATOMS
from gostore.common.usercode.module_origin import is_library, is_standard_library, is_third_party
from gostore.common.usercode.value_kinds import CACHED, CONTAINERS, HOLDERS, SCALARS, is_sentinel, resolve_lazy_imports
from gostore.sim.hosts.large_values import LargeValues

_DATA: Final = (
    *CONTAINERS, *HOLDERS, argparse.Namespace, io.StringIO, io.BytesIO,
    functools.partial, types.MethodType, asyncio.Queue, asyncio.Lock, asyncio.Event, asyncio.Semaphore,
)  # fmt: skip
"""The types of the standard library whose values ``copy.deepcopy`` copies, together with their parts."""

_CONSTANTS: Final = (*SCALARS, type, enum.Enum, types.FunctionType, types.BuiltinFunctionType, types.ModuleType)

_MAKERS: Final[dict[type, Callable[[Any], object]]] = {
    **dict.fromkeys(REDUCERS, copy_iterator),
    random.Random: copy.copy,
    type(threading.Lock()): lambda lock: threading.Lock(),
    type(threading.RLock()): lambda lock: threading.RLock(),
    threading.Event: lambda event: threading.Event(),
    threading.Condition: lambda condition: threading.Condition(),
    asyncio.Condition: lambda condition: asyncio.Condition(),
    **dict.fromkeys(
        (queue.Queue, queue.LifoQueue, queue.PriorityQueue),
        lambda waiting: _filled(type(waiting)(waiting.maxsize), waiting.queue),
    ),
}
"""How a process gets its own value of the types that ``copy.deepcopy`` cannot copy, or copies slowly."""

_BY_STRING: Final = frozenset({"getattr", "setattr", "globals", "vars"})
"""The functions through which code reaches a variable whose name is one of its strings."""

_GLOBAL_GENERATOR: Final = vars(random)["_inst"]
"""The object behind the functions of ``random``, which already draw from the running process."""

_OPAQUE: Final = (types.ModuleType, types.FrameType, types.BuiltinFunctionType, asyncio.AbstractEventLoop)
_OPAQUE_PACKAGES: Final = ("gostore", "logging", "_pytest")
"""The search for the user's code does not enter their objects, which lead to the whole surrounding program."""

PARTS_MAX: Final = 5_000
"""How many parts of a library's object are searched for the user's code."""

_names_in: Final = functools.lru_cache(maxsize=4096)(lambda code: tuple(dict.fromkeys(names_in(code))))


def _new_copier() -> Any:
    """Return a second instance of the module ``copy``, which binds a method such as ``items.append`` to the copy.

    ``copy.deepcopy`` leaves a built-in method bound to the original object, whatever its memo says.
    """
    spec: Any = importlib.util.find_spec("copy")
    module: Any = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)

    def rebound(method: types.BuiltinMethodType, memo: dict[int, Any]) -> object:
        owner = method.__self__
        return getattr(module.deepcopy(owner, memo), method.__name__) if _is_data(type(owner)) else method

    module._atomic_types = module._atomic_types.difference([types.BuiltinMethodType])
    module._deepcopy_dispatch[types.BuiltinMethodType] = rebound
    return module


_COPIER: Final = _new_copier()


def _filled(empty: queue.Queue[Any], items: Iterable[Any]) -> queue.Queue[Any]:
    for item in items:
        empty.put(copy.deepcopy(item))
    return empty


class OwnVariables:
    """The variables of one process that runs ``program``. The objects in ``shared`` are not copied.

    Raises :class:`ConfigError` if a value cannot be copied.
    """

    def __init__(self, program: Callable[[], Any], shared: Iterable[object], large_values: LargeValues) -> None:
        self._large_values = large_values
        self._large: list[object] = []
        """The large containers, which are visited only if the program also reaches a part of them in another way."""
        self._copies: dict[int, Any] = {id(value): value for value in (*shared, _GLOBAL_GENERATOR)}
        """The memo of ``copy.deepcopy``. A value that is its own copy is shared."""
        self._seen: dict[int, object] = dict(self._copies)
        self._waiting: list[object] = [program]
        self._names: dict[str, None] = {}
        self._assigned: set[str] = set()
        self._namespaces: list[Any] = []
        """The user's classes and modules, and the libraries' shared objects, of which code may use any attribute."""
        self._variables: dict[tuple[int, str], Variable] = {}
        self._shared_objects: set[int] = set()
        """The ``id`` of each object of a library whose attributes are variables."""
        self._unfilled: list[object] = []
        """The objects whose copies exist, but have no attributes yet."""
        self._held: list[Any] = []
        """The functions with a cache that objects of libraries refer to."""
        while self._waiting:
            while self._waiting:
                self._visit(self._waiting.pop())
            for home in self._namespaces:
                names = vars(home) if isinstance(home, type) else home
                self._add(home, [name for name in self._names if name in names and not name.startswith("__")])
            if not self._waiting:
                self._visit_overlapping_large_values()
        self._copies |= {id(value): large_values.copy(value) for value in self._large}
        for value in self._seen.values():
            # A cache cannot be exchanged, so the process gets another function, unless a library has this one.
            if type(value) is CACHED and not is_library(value.__module__) and value not in self._held:
                self._copies[id(value)] = functools.lru_cache(**value.cache_parameters())(value.__wrapped__)
        for value in self._unfilled:
            vars(self._copies[id(value)]).update(self._copy(vars(value), type(value).__name__))
        self.program: Callable[[], Any] = self._copy(program, "the program")
        self._values = {key: self._copy(one.get(), one.name) for key, one in self._variables.items()}
        """The values that are not in place: the process's own, or while it runs those of the surrounding program."""
        for key, variable in self._variables.items():
            if self._values[key] is variable.get() and variable.name not in self._assigned:
                del self._values[key]  # a constant

    def swap(self) -> None:
        """Exchange the process's values with those of the surrounding program."""
        for key, value in self._values.items():
            variable = self._variables[key]
            if (outer := variable.get()) is not value:
                self._values[key] = outer
                variable.set(value)

    def value_of(self, variable: Variable) -> object:
        """Return the process's value of a variable of the surrounding program, while the process does not run."""
        return self._values.get((id(variable.home), variable.name), self.copy_of(variable.get()))

    def copy_of(self, value: object) -> object:
        """Return the process's copy of an object, or the object if it has none.

        A shared object of a library is shown with the process's own values of its attributes.
        """
        if id(value) not in self._shared_objects:
            return self._copies.get(id(value), value)
        attributes = vars(value)
        view: object = object.__new__(type(value))
        vars(view).update({name: self.value_of(Variable(attributes, name)) for name in attributes})
        return view

    def find(self, given: object) -> object:
        """Return the process's copy of an object, or its value of the variable of this name; or else ``UNSET``."""
        if type(given) is str:
            return next((self.value_of(one) for one in self._variables.values() if one.name == given), UNSET)
        return self.copy_of(given) if id(given) in self._seen else UNSET

    def _copy(self, value: Any, name: str) -> Any:
        try:
            return _COPIER.deepcopy(value, self._copies)
        except Exception as error:  # A class may define how it is copied.
            raise ConfigError(
                f"each host needs its own copy of {name}, which cannot be copied ({error}); create the value inside "
                "the host's function, or pass gs.Host('module:function')"
            ) from error

    def _add(self, home: Any, names: Iterable[str]) -> None:
        for name in names:
            if type(home) is dict:
                resolve_lazy_imports(home, [name])
            if (id(home), name) not in self._variables:
                variable = self._variables[id(home), name] = Variable(home, name)
                self._waiting.append(variable.get())

    def _visit(self, value: Any) -> None:
        """List the variables of a value, decide whether it is copied, and queue the values that it refers to."""
        kind = type(value)
        if kind in ATOMS or id(value) in self._seen:
            return
        self._seen[id(value)] = value
        if kind in _MAKERS:
            self._copies[id(value)] = _MAKERS[kind](value)
        elif kind is types.BuiltinMethodType and _is_data(type(value.__self__)):
            self._waiting.append(value.__self__)
        elif self._large_values.includes(value):
            self._large.append(value)
        elif _is_data(kind) or self._is_data_of_library(value):
            self._waiting += [kind, *gc.get_referents(value)]
            if kind not in _DATA and _answers_any_name(kind):
                self._copies[id(value)] = object.__new__(kind)
                self._unfilled.append(value)
        else:
            self._copies[id(value)] = value
            self._visit_shared(value)

    def _visit_shared(self, value: Any) -> None:
        kind = type(value)
        if kind is types.FunctionType and not is_library(value.__globals__.get("__name__")):
            self._visit_function(value)
        elif issubclass(kind, types.ModuleType):
            if kind is types.ModuleType and not is_library(value.__name__):
                self._namespaces.append(vars(value))
        elif issubclass(kind, type):
            if not is_library(value.__module__):
                self._waiting += [*value.__bases__, *filter(_is_code, vars(value).values())]
                self._namespaces += [] if issubclass(value, enum.Enum) else [value]
        elif value is not UNSET:
            held = _user_code_in(value)
            self._waiting += held
            self._held += [code for code in held if type(code) is CACHED]
            if _has_own_state(value):
                self._shared_objects.add(id(value))
                self._namespaces.append(vars(value))
                if issubclass(kind, MutableMapping):  # as in `app["data"]`
                    self._add(vars(value), [name for name, one in vars(value).items() if type(one) is dict])

    def _is_data_of_library(self, value: object) -> bool:
        """Return whether an object of a library holds nothing but data, such as a graph or a DataFrame."""
        if not (_has_own_state(value) or _is_standard_data(value)):
            return False
        parts = [value]
        seen = {id(value)}
        for part in parts:  # The list grows.
            kind = type(part)
            if kind is types.FunctionType and not is_library(part.__globals__.get("__name__")):  # type: ignore[attr-defined]
                return False
            if _is_constant(part) or kind in _MAKERS or self._large_values.includes(part):
                continue
            if not (_is_data(kind) or is_third_party(kind.__module__) or _is_standard_data(part)):
                return False
            new = {id(one): one for one in gc.get_referents(part) if type(one) not in ATOMS and id(one) not in seen}
            seen |= new.keys()
            parts += new.values()
        return True

    def _visit_overlapping_large_values(self) -> None:
        """Copy a large value part by part if it shares one with another variable, so that they still share it."""
        for value in self._large_values.overlapping(self._large, self._seen.keys()):
            self._large = [other for other in self._large if other is not value]
            self._waiting += gc.get_referents(value)

    def _visit_function(self, function: types.FunctionType) -> None:
        code = function.__code__
        names = _names_in(code)
        assigned = assigned_in(code)
        if not _BY_STRING.isdisjoint(names):
            strings = [text for inner in codes_in(code) for text in inner.co_consts if type(text) is str]
            names = (*names, *filter(str.isidentifier, strings))
            assigned |= set(strings)
        self._names |= dict.fromkeys(names)
        self._assigned |= assigned
        scope = function.__globals__
        self._add(scope, [name for name in names if name in scope or name in assigned])
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            self._add(cell, [name])
        self._add(function, [name for name in ("__defaults__", "__kwdefaults__") if getattr(function, name)])
        self._add(vars(function), list(vars(function)))


def _is_data(kind: type) -> bool:
    """Return whether each process gets a copy of the values of a type, whatever they hold."""
    if issubclass(kind, type | enum.Enum):
        return False
    numpy = sys.modules.get("numpy")
    if issubclass(kind, _DATA if numpy is None else (*_DATA, numpy.ndarray)):
        return is_standard_library(kind.__module__) or kind.__module__ == "numpy" or not is_library(kind.__module__)
    return not is_library(kind.__module__)


def _has_own_state(value: object) -> bool:
    """Return whether a value is an installed package's object with attributes, and none of the package's globals."""
    kind = type(value)
    if _is_constant(value) or not is_third_party(kind.__module__) or not kind.__dictoffset__ or not vars(value):
        return False
    return not any(one is value for one in vars(sys.modules[kind.__module__]).values())


def _is_standard_data(value: object) -> bool:
    """Return whether a value is an object of the standard library that can be copied, and none of its globals."""
    home = type(value).__module__
    if _is_constant(value) or not is_standard_library(home) or home.partition(".")[0] in _OPAQUE_PACKAGES:
        return False
    try:
        is_copyable = isinstance(value.__reduce_ex__(4), tuple)
    except Exception:  # Each type refuses in its own way.
        return False
    return is_copyable and not any(one is value for one in vars(sys.modules.get(home, sys)).values())


def _answers_any_name(kind: type) -> bool:
    """Return whether a plain class has ``__getattr__``, which ``copy.deepcopy`` would call on an empty object."""
    members = {name for cls in kind.__mro__[:-1] for name in vars(cls)}
    own_ways = {"__new__", "__slots__", "__deepcopy__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__"}
    return "__getattr__" in members and members.isdisjoint(own_ways)


def _is_constant(value: object) -> bool:
    """Return whether a value is code, or of one of the standard library's immutable types."""
    return issubclass(type(value), _CONSTANTS) or is_sentinel(value)


def _is_code(value: object) -> bool:
    return callable(value) or isinstance(value, property | classmethod | functools.cached_property)


def _user_code_in(holder: object) -> list[object]:
    """Return the user's functions and classes within an object of a library, such as the handlers of a web server."""
    found: list[object] = []
    parts = [holder]
    seen = {id(holder)}
    for part in parts:  # The list grows.
        kind = type(part)
        if kind is types.FunctionType and not is_library(part.__globals__.get("__name__")):  # type: ignore[attr-defined]
            found.append(part)
            continue
        if kind is types.FunctionType:  # A decorator keeps the user's function in its closure or in `__wrapped__`.
            inner = [*(part.__closure__ or ()), vars(part)]  # type: ignore[attr-defined]
        elif issubclass(kind, type) or (kind is CACHED and part is not holder):
            found.append(part)
            continue
        elif issubclass(kind, _OPAQUE) or kind.__module__.partition(".")[0] in _OPAQUE_PACKAGES:
            continue
        else:
            inner = gc.get_referents(part)
        new = {id(one): one for one in inner if type(one) not in ATOMS and id(one) not in seen}
        seen |= new.keys()
        parts += list(new.values())[: PARTS_MAX - len(parts)]
    return found
