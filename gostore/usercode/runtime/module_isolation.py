"""Give each node private copies of the user's own modules, reloaded every time the node starts.

If simulated nodes used the modules that the program has imported, they would share their globals, and a second run
would begin with the state left by the first. The standard library, installed packages and GoStore are not reloaded.

Two things are taken over from the user's program, because it sets or compares them: the literal values, functions and
classes that it has assigned (``settings.TIMEOUT_S = 2``), and stateless classes (``app.role is Role.LEADER``).
"""

from __future__ import annotations

import builtins
import copy
import dataclasses
import enum
import functools
import importlib
import importlib.util
import pickle
import sys
import types
from collections import UserDict
from collections.abc import Callable, Mapping
from typing import Any, Final, cast

from gostore.usercode.free_names import mangled, names_in
from gostore.usercode.literals import NOTHING, is_fixed, is_plain, refilled
from gostore.usercode.module_origin import GIVEN, home_of, imported, is_own, is_replaced_on_node
from gostore.usercode.runtime.cluster_start_guard import loading
from gostore.usercode.runtime.step_limit import UNCOUNTED
from gostore.usercode.syntax_trees import parse

on_shared: list[Callable[[Exception], None]] = []
"""Hooks called with the exception when a module cannot be reloaded.

A simulation may have stopped its run for that error.
"""


class IsolatedModules:
    """The private copies of the user's modules for one incarnation of one node.

    ``given`` returns the node's replacement for a module such as ``time`` or ``random``, by name. ``note`` replaces
    ``print``. ``steps`` holds the builtins with which the modules' code counts its loop iterations and calls.
    """

    def __init__(self, given: Callable[[str], Any], note: Callable[..., None], steps: Mapping[str, Any]) -> None:
        self._steps = steps
        self._given = given
        self._note = note
        self.known: dict[str, tuple[types.CodeType, Mapping[str, Any]]] = {}
        """Maps a module name to its compiled code and to the attributes that the program has assigned or changed.

        Nodes of the same class share this cache, because computing an entry takes longer than executing it.
        """
        self._assigned: set[str] | None = None
        """The attribute names that the program's source assigns, computed when the first module needs them."""
        self.loaded: dict[str, types.ModuleType] = {}
        """The node's copies of the user's modules, by name, in the order in which it imported them."""
        self._loading = 0
        """The nesting depth of the module loads in progress."""

    def is_loading(self) -> bool:
        """Return whether one of the user's modules is being loaded."""
        return self._loading > 0

    def find(self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:
        """Import a module like ``__import__``, but return the node's private copy or replacement if it has one."""
        if not level:
            imported(name)
        module = __import__(name, globals, locals, fromlist, level)
        if not level and (top := name.partition(".")[0]) in GIVEN:
            if name.startswith("numpy.random") and fromlist:
                return self._given(top).random
            return module if top != name and fromlist else self._given(top)
        full = importlib.util.resolve_name("." * level + name, globals["__package__"]) if level else name
        return self._load(full if fromlist else module.__name__) if is_own(full) else module

    def _load(self, name: str) -> types.ModuleType:
        if name in self.loaded:
            return self.loaded[name]
        original = sys.modules[name]
        module = self.loaded[name] = types.ModuleType(name)
        scope = vars(module)
        scope.update({key: value for key, value in vars(original).items() if key in _ABOUT})
        around = {**vars(builtins), **UNCOUNTED, "print": self._note, "__import__": self.find}
        scope["__builtins__"] = around
        scope["__getattr__"] = lambda item: self._below(name, item)
        if not getattr(original, "__file__", None):
            return module  # a namespace package, without __init__.py
        self._loading += 1
        try:
            from gostore.usercode.capture.module_assignments import assigned_by_program, assigned_in_module
            from gostore.usercode.capture.source_lookup import module_code

            if name not in self.known:
                self._assigned = assigned_by_program() if self._assigned is None else self._assigned
                code, changes = module_code(original)
                within = {path: value for path, value in changes.values.items() if "." in path}
                self.known[name] = code, within | assigned_in_module(original, self._assigned)
            code, overrides = self.known[name]
            with loading(name):
                exec(code, scope, _Names(scope, original))
        except Exception as error:  # user code may raise anything, even though the program's own import succeeded
            self._note(f"{name} cannot be loaded twice, so all nodes share it: {type(error).__name__}: {error}")
            self.loaded[name] = original
            for forgive in on_shared:
                forgive(error)
            return original
        finally:
            self._loading -= 1
        around.update(self._steps)
        copied: dict[int, Any] = {}
        assigned = [key for key, value in vars(original).items() if _is_assigned(value, scope.get(key, NOTHING))]
        times = _times_of(original) if assigned else ()
        for key in assigned:
            if key not in _ABOUT and key not in times:
                value = copy.deepcopy(vars(original)[key], copied)  # classes and functions are not copied
                is_changed = isinstance(value, list | dict | set) and key not in overrides
                scope[key] = refilled(scope.get(key), value) if is_changed else value
        self._assign_inside(scope, overrides)
        return module

    def _assign_inside(self, scope: dict[str, Any], given: Mapping[str, Any]) -> None:
        """Repeat the program's assignments, such as ``settings.Limits.size = 2``, in the module namespace ``scope``.

        Assigned objects are copied.
        """
        for name, value in given.items():
            first, *path = mangled(name).split(".")
            owner = functools.reduce(getattr, path[:-1], scope.get(first))
            if value is NOTHING:
                if not path:
                    scope.pop(first, None)
                elif path[-1] in vars(owner):
                    delattr(owner, path[-1])
            elif not path and not is_plain(value) and not callable(value):
                scope[first] = self._copied(value)
            elif path and getattr(owner, path[-1], NOTHING) is not value:
                setattr(owner, path[-1], self._copied(value))

    def _copied(self, value: Any) -> Any:
        """Return a copy of ``value`` that uses the classes of a node's private modules.

        Callables are returned unchanged.
        """
        if callable(value):
            return value
        try:
            return self.applied(pickle.loads)(pickle.dumps(value))
        except Exception:  # pickling runs user code, which may raise anything
            return copy.deepcopy(value)

    def _below(self, name: str, item: str) -> types.ModuleType:
        if is_own(f"{name}.{item}"):
            return self._load(f"{name}.{item}")
        raise AttributeError(f"module {name!r} has no attribute {item!r}")

    def applied(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap ``function`` to run with the node's modules in ``sys.modules``, where pickle looks for classes."""

        def call(*args: Any, **options: Any) -> Any:
            before = {name: sys.modules[name] for name in self.loaded}
            sys.modules.update(self.loaded)
            try:
                return function(*args, **options)
            finally:
                sys.modules.update(before)

        return call


class Pickle:
    """A node's replacement for the ``pickle`` module, which resolves classes in the node's private modules."""

    def __init__(self, modules: IsolatedModules) -> None:
        self._modules = modules

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(pickle, name)
        return self._modules.applied(attribute) if name in ("dump", "dumps", "load", "loads") else attribute


_ABOUT: Final = ("__file__", "__path__", "__package__", "__spec__", "__loader__", "__cached__")


class _Names(UserDict[str, Any]):
    """The namespace in which a module is reloaded.

    It keeps the original of each stateless class instead of the new copy.
    """

    def __init__(self, scope: dict[str, Any], original: types.ModuleType) -> None:
        self.data = scope
        self._original = original

    def __setitem__(self, name: str, value: Any) -> None:
        first = vars(self._original).get(name)
        same = isinstance(value, type) and isinstance(first, type) and first.__module__ == self._original.__name__
        self.data[name] = first if same and _is_stateless(cast("type", first)) else value


def _is_assigned(value: object, loaded: object) -> bool:
    """Return whether the user's program seems to have assigned a module attribute after the module's import.

    ``value`` is the attribute in the program, and ``loaded`` is its value in a fresh copy of the module.
    """
    if is_plain(value):
        return loaded is NOTHING or (is_plain(loaded) and loaded != value)
    if not isinstance(value, type | types.FunctionType):
        return False
    home = value.__module__
    if home in sys.modules and home != "__main__" and not is_own(home):
        return False  # a library object, for which the node may have a replacement
    return (home, value.__qualname__) != (getattr(loaded, "__module__", None), getattr(loaded, "__qualname__", None))


def _times_of(module: types.ModuleType) -> set[str]:
    """Return the names that a module binds to its load time, as in ``START = time.time()``.

    These differ on each node.
    """
    from gostore.usercode.capture.clock_readings import is_clock_reading
    from gostore.usercode.capture.source_lookup import module_text
    from gostore.usercode.capture.source_match import assignments_in

    text_and_changes = module_text(module)
    assignments = assignments_in(parse(text_and_changes[0]).body) if text_and_changes is not None else {}
    return {name for name, expression in assignments.items() if is_clock_reading(expression, vars(module))}


def _is_stateless(cls: type) -> bool:
    """Return whether nodes can share a class, because neither it nor any of its dependencies has mutable state."""
    seen: dict[int, object] = {}
    waiting: list[Any] = [cls]
    while waiting:
        thing = waiting.pop()
        if id(thing) in seen:
            continue
        seen[id(thing)] = thing
        used = _used_by_class(thing) if isinstance(thing, type) else _used_by_function(thing)
        if used is None:
            return False
        waiting += used
    return True


def _used_by_class(cls: Any) -> list[Any] | None:
    """Return the classes and functions that ``cls`` depends on, or None if it has mutable state.

    An enum always counts as stateless, because its members are compared by identity.
    """
    if not is_own(cls.__module__):
        return []
    if issubclass(cls, enum.Enum):
        return []
    fields = {field.name: field for field in dataclasses.fields(cls)} if dataclasses.is_dataclass(cls) else {}
    if not all(field.default_factory in (dataclasses.MISSING, list, dict, set) for field in fields.values()):
        return None
    used: list[Any] = [base for base in cls.__bases__ if is_own(base.__module__)]
    for name, value in vars(cls).items():
        inner = getattr(value, "__func__", None) or getattr(value, "fget", None) or value
        if isinstance(inner, types.FunctionType):
            used.append(inner)
        elif not (
            name in fields
            or name.startswith("__")
            or name == "_abc_impl"
            or hasattr(cls, "_fields")
            or isinstance(value, types.MemberDescriptorType)
            or _is_constant(name, value)
        ):
            return None
    return used


def _used_by_function(function: types.FunctionType) -> list[Any] | None:
    """Return the classes and functions that ``function`` uses, or None if it has state or uses a mutable global."""
    code, scope = function.__code__, function.__globals__
    home = scope.get("__name__", "")
    if not is_own(home):
        return None if is_replaced_on_node(home, ()) else []  # defined by a library
    closed = set(code.co_freevars) - {"__class__", "__classdict__"}
    defaults = (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
    if (closed and code.co_filename != "<string>") or any(isinstance(value, list | dict | set) for value in defaults):
        return None
    used: list[Any] = []
    names = {name: scope.get(name, NOTHING) for name in names_in(code)}
    for name, value in names.items():
        if is_replaced_on_node(home_of(value), names):
            return None
        if isinstance(value, type | types.FunctionType):
            used.append(value)
        elif not (value is NOTHING or _is_constant(name, value) or _is_of_library(value)):
            return None
    return used


def _is_constant(name: str, value: object) -> bool:
    """Return whether ``name`` is in upper case and ``value`` is immutable."""
    return name.isupper() and is_fixed(value)


def _is_of_library(value: object) -> bool:
    """Return whether ``value`` is a library module or a C function, which all nodes can share."""
    return isinstance(value, types.ModuleType | types.BuiltinFunctionType) and not is_own(home_of(value))
