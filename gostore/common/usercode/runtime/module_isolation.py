"""Give each node private copies of the modules of protocol code, reloaded every time the node starts.

If simulated nodes used the modules that the program has imported, they would share their globals, and a second run
would begin with the state left by the first. :mod:`gostore.common.usercode.protocol_code` says which modules are
reloaded.

Two things are taken over from the user's program, because it sets or compares them: the literal values, functions and
classes that it has assigned (``settings.TIMEOUT_S = 2``), and sentinels and stateless classes
(``app.role is Role.LEADER``; see :mod:`gostore.common.usercode.shared_classes`).
"""

from __future__ import annotations

import builtins
import copy
import functools
import importlib.util
import pickle
import sys
import types
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.common.usercode.endless_iterators import dumps
from gostore.common.usercode.free_names import mangled
from gostore.common.usercode.literals import NOTHING, is_plain, refilled
from gostore.common.usercode.module_origin import GIVEN, SYNCHRONIZATION, imported, is_installed_source
from gostore.common.usercode.protocol_code import is_protocol_code, is_protocol_library, leads_to_protocol_library
from gostore.common.usercode.runtime.class_links import build_class
from gostore.common.usercode.runtime.cluster_start_guard import loading
from gostore.common.usercode.runtime.file_access import (
    FILE_MODULES,
    INDIRECT_MODULES,
    ON_FILE,
    watch_files,
    watched_open,
)
from gostore.common.usercode.runtime.line_probes import PROBE
from gostore.common.usercode.runtime.original_classes import BOUND, ORIGINALS, compare_across_copies, share_sentinel
from gostore.common.usercode.runtime.output_interface import display
from gostore.common.usercode.runtime.proxies import ProxyModule
from gostore.common.usercode.runtime.step_limit import UNCOUNTED
from gostore.common.usercode.value_kinds import LAZY_IMPORT, is_sentinel

if TYPE_CHECKING:
    from gostore.common.usercode.runtime.module_template import ModuleTemplate

on_shared: list[Callable[[Exception], None]] = []
"""Hooks called with the exception when a module cannot be reloaded.

A simulation may have stopped its run for that error.
"""

LAZY_PREFIX: Final = "lazy "
"""Precedes the name of the module in ``lazy from ... import``; see :func:`import_lazily`."""

_UNKNOWN_TEXT: Final = "eval(source)"
"""Stands for a module whose source is lost. An analysis concludes from it that the code may do anything."""


class IsolatedModules:
    """The private copies of the user's modules for one incarnation of one node.

    ``given`` returns the node's replacement for a module such as ``time`` or ``random``, by name. ``note`` replaces
    ``print``. ``steps`` holds the builtins with which the modules' code counts its loop iterations and calls, and
    ``hooks`` those of :mod:`gostore.common.usercode.runtime.operand_hooks`, if any.
    """

    clock_readings = 0
    """How often the node's code has read a clock through its modules ``time`` and ``datetime``."""

    def __init__(
        self, given: Callable[[str], Any], note: Callable[..., None], steps: Mapping[str, Any], hooks: Mapping[str, Any]
    ) -> None:
        self._steps = steps
        self._hooks = hooks
        self._given = given
        self._note = note
        self.known: dict[str, ModuleTemplate] = {}
        """The template of each module. Nodes of the same class share them, as making one takes longer than using it."""
        self.source = ""
        """The source of the node's class, which may assign to the globals of the modules that it imports."""
        self._gateways: dict[str, _Gateway] = {}
        self._assigned: set[str] | None = None
        """The attribute names that the program's source assigns, computed when the first module needs them."""
        self.loaded: dict[str, types.ModuleType] = {}
        """The node's copies of the user's modules, by name, in the order in which it imported them."""
        self.main: dict[str, types.ModuleType] = {}
        """The module in which the source of the node's class runs, by its name."""
        self.shared: dict[str, str] = {}
        """The error of each module that could not be loaded again."""
        self.watches_files = False
        self.files: dict[str, str] = {}
        """The first path that each module has used on the real disk, if the node ``watches_files``."""
        self.on_sharing: Callable[[], None] = lambda: None
        self.installed: dict[str, None] = {}
        """The installed packages that the user's code has imported, and of which the node has no copy."""
        self._loading = 0
        """The nesting depth of the module loads in progress."""

    def is_loading(self) -> bool:
        """Return whether one of the user's modules is being loaded."""
        return self._loading > 0

    def find(self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:
        """Import a module like ``__import__``, but return the node's private copy or replacement if it has one."""
        name = name.removeprefix(LAZY_PREFIX)
        if not level:
            imported(name)
        module = __import__(name, globals, locals, fromlist, level)
        if self.watches_files and self.loaded and name.partition(".")[0] in (*FILE_MODULES, *INDIRECT_MODULES):
            watch_files()
        if not level and (top := name.partition(".")[0]) in GIVEN:
            if name.startswith("numpy.random") and fromlist:
                return self._given(top).random
            return module if top != name and fromlist else self._given(top)
        if not level and name in SYNCHRONIZATION and not is_protocol_code(name):
            return self._given(name)
        if name in ("IPython.display", "IPython.core.display_functions") and fromlist:
            return ProxyModule(module, display=display)
        if not level and top != "gostore" and is_installed_source(name) and not is_protocol_code(name):
            self.installed[top] = None
        return self.own_module(module)

    def note_file(self, callers: list[str], path: str) -> None:
        """Attribute the use of a file to the innermost of the user's modules among ``callers``."""
        module = next((name for name in callers if name in self.loaded), None)
        if self.watches_files and module is not None and module not in self.files:
            self.files[module] = path
            self.on_sharing()

    def own_module(self, module: types.ModuleType) -> types.ModuleType:
        """Return what this node sees of an imported module: a private copy, a gateway, or the module itself."""
        name = getattr(module, "__name__", "")
        if name in self.loaded or is_protocol_code(name):
            return self._load(name)
        if name not in self._gateways and leads_to_protocol_library(name):
            self._gateways[name] = _Gateway(module, _modules=self)
        return self._gateways.get(name, module)

    def own_definition(self, value: Any) -> Any:
        """Return this node's copy of a module, class or function of a protocol library. Other values are unchanged."""
        if isinstance(value, types.ModuleType):
            return self.own_module(value)
        if isinstance(value, type | types.FunctionType) and is_protocol_library(value.__module__):
            return getattr(self._load(value.__module__), value.__qualname__, value)
        return value

    def texts(self) -> tuple[str, ...]:
        """Return the source code of the modules that this node has loaded."""
        files = [name for name, module in self.loaded.items() if getattr(module, "__file__", None)]
        return tuple(self.known[name].text if name in self.known else _UNKNOWN_TEXT for name in files)

    def _load(self, name: str) -> types.ModuleType:
        if name in self.loaded:
            return self.loaded[name]
        original = sys.modules[name]
        module = self.loaded[name] = types.ModuleType(name)
        scope = vars(module)
        scope.update({key: value for key, value in vars(original).items() if key in _ABOUT})
        around = {**vars(builtins), **UNCOUNTED, **self._hooks, "print": self._note, "__import__": self.find}
        if PROBE in self._steps:  # A module may call its own functions while it is loaded.
            around[PROBE] = self._steps[PROBE]
        if self.watches_files:
            around["open"] = watched_open
            around[ON_FILE] = self.note_file
        around["display"] = display
        around["__lazy_import__"] = import_lazily
        around["__build_class__"] = build_class
        scope["__builtins__"] = around
        scope["__getattr__"] = lambda item: self._missing_attribute(name, item)
        if not getattr(original, "__file__", None):
            return module  # a namespace package, without __init__.py
        self._loading += 1
        try:
            template = self._template(original)
            around[ORIGINALS] = template.reusable
            around[BOUND] = functools.partial(_keep_originals, scope, template)
            with loading(name):
                exec(template.code(has_hooks=bool(self._hooks)), scope)
        except Exception as error:  # user code may raise anything, even though the program's own import succeeded
            self._note(f"{name} cannot be loaded twice, so all nodes share it: {type(error).__name__}: {error}")
            self.loaded[name] = original
            self.shared[name] = f"{type(error).__name__}: {error}".splitlines()[0]
            self.on_sharing()
            for forgive in on_shared:
                forgive(error)
            return original
        finally:
            self._loading -= 1
        around.update(self._steps)
        del around[BOUND]
        copied: dict[int, Any] = {}
        for key, value in template.variables.items():
            loaded = scope.get(key, NOTHING)
            if value is loaded or key in _ABOUT or (type(loaded) is LAZY_IMPORT and key not in template.overrides):
                continue
            if _is_assigned(value, loaded) and key not in template.clock_readings:
                own = copy.deepcopy(value, copied)  # classes and functions are not copied
                is_changed = isinstance(own, list | dict | set) and key not in template.overrides
                scope[key] = refilled(loaded, own) if is_changed else own
        self._assign_inside(scope, template.overrides)
        return module

    def _template(self, original: types.ModuleType) -> ModuleTemplate:
        if original.__name__ not in self.known:
            # Nodes whose class imports no protocol code start faster without these modules.
            from gostore.common.usercode.capture.module_assignments import assigned_by_program
            from gostore.common.usercode.runtime.module_template import ModuleTemplate

            if self._assigned is None:
                self._assigned = assigned_by_program()
            self.known[original.__name__] = ModuleTemplate(original, self._assigned, self.source, self.known)
        return self.known[original.__name__]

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
            return self.applied(pickle.loads)(dumps(value))
        except Exception:  # pickling runs user code, which may raise anything
            return copy.deepcopy(value)

    def _missing_attribute(self, name: str, item: str) -> Any:
        """Return a submodule of the copied module ``name``."""
        if (below := sys.modules.get(f"{name}.{item}")) is not None:
            return self.own_module(below)
        raise AttributeError(f"module {name!r} has no attribute {item!r}")

    def applied(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap ``function`` to run with the node's modules in ``sys.modules``, where pickle looks for classes."""

        def call(*args: Any, **options: Any) -> Any:
            own = self.loaded | self.main
            before = {name: sys.modules[name] for name in own.keys() & sys.modules.keys()}
            sys.modules.update(own)
            try:
                return function(*args, **options)
            finally:
                sys.modules.update(before)

        return call


class _Gateway(ProxyModule):
    """A node's view of a foreign package, which leads to the node's own copies of the protocol code in it."""

    def __getattr__(self, name: str) -> Any:
        own = vars(self)
        own[name] = own["_modules"].own_definition(getattr(own["_original"], name))
        return own[name]


class Pickle:
    """A node's replacement for the ``pickle`` module, which resolves classes in the node's private modules."""

    def __init__(self, modules: IsolatedModules) -> None:
        self._modules = modules

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(pickle, name)
        return self._modules.applied(attribute) if name in ("dump", "dumps", "load", "loads") else attribute


_ABOUT: Final = ("__file__", "__path__", "__package__", "__spec__", "__loader__", "__cached__")


def _keep_originals(scope: dict[str, Any], template: ModuleTemplate, *names: str) -> None:
    """Replace the sentinels and shared classes that a module's copy has just bound to ``names`` with the program's."""
    for name in names:
        value = scope.get(name)
        first = template.variables.get(name)
        if is_sentinel(value) and type(first) is type(value):
            scope[name] = first
            share_sentinel(first, name)
        elif isinstance(value, type) and isinstance(first, type) and first.__module__ == scope["__name__"]:
            if value is first or template.is_shared(first):
                scope[name] = first
            elif value.__qualname__ == first.__qualname__ == name:
                compare_across_copies(value, first)


def import_lazily(name: str, scope: Any, local: Any, fromlist: Any, level: int) -> Any:
    """A node's ``__lazy_import__``, whose placeholders go through the node's ``__import__`` when they are used."""
    if fromlist:  # Python would take a member of a module in `sys.modules` at once, so ask for another name.
        name = LAZY_PREFIX + importlib.util.resolve_name("." * level + name, scope.get("__package__"))
    names = {"lazy": vars(builtins)["__lazy_import__"], "given": (name, scope, local, fromlist, 0)}
    return eval("lazy(*given)", {"__builtins__": scope["__builtins__"], **names})  # noqa: S307 - refused in a function


def modules_of(cls: type) -> IsolatedModules | None:
    """Return the private copies of the user's modules that were loaded with the protocol class ``cls``, or None.

    Each node has its own copies, so the result is None for a class that was not loaded for a node.
    """
    for base in cls.__mro__:
        for value in vars(base).values():
            if isinstance(value, types.FunctionType):
                importer = getattr(cast(Any, value).__builtins__.get("__import__"), "__self__", None)
                if isinstance(modules := getattr(importer, "modules", importer), IsolatedModules):
                    return modules
    return None


def _is_assigned(value: object, loaded: object) -> bool:
    """Return whether the user's program seems to have assigned a module attribute after the module's import.

    ``value`` is the attribute in the program, and ``loaded`` is its value in a fresh copy of the module.
    """
    if not isinstance(value, type | types.FunctionType):
        return is_plain(value) and (loaded is NOTHING or (is_plain(loaded) and loaded != value))
    home = value.__module__
    if (home, value.__qualname__) == (getattr(loaded, "__module__", None), getattr(loaded, "__qualname__", None)):
        return False
    # For an object of a foreign module, the node may have a replacement.
    return home not in sys.modules or home == "__main__" or is_protocol_code(home)
