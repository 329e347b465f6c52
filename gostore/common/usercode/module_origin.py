"""Classifies modules by origin: the user's own, installed ones, and those that a node replaces, such as ``time``.

This module answers the question "is this the user's code?" for an imported module (:func:`is_own`), for a module that
is about to be imported (:func:`is_own_spec`), and for a function or class (:func:`is_user_code`). :func:`is_library` is
not the negation of :func:`is_own`: ``__main__`` is neither, and nor is a module that the user has made without a file.
"""

from __future__ import annotations

import contextlib
import functools
import glob
import importlib
import importlib.util
import re
import sys
import sysconfig
import types
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from importlib.machinery import ModuleSpec
from pathlib import Path
from typing import Final

from gostore.common.system.package_root import PACKAGE_ROOT

_PYTHON: Final = (sysconfig.get_paths()["stdlib"], sysconfig.get_paths()["platstdlib"], Path(functools.__file__).parent)
"""The directories of the standard library. In Pyodide, most of it is in an archive."""

_FOREIGN: Final = tuple(Path(folder).resolve() for folder in (*_PYTHON, PACKAGE_ROOT))

INSTALLED: Final = tuple(
    str(Path(str(folder)).resolve())
    for folder in (
        *{sysconfig.get_paths()[name] for name in ("stdlib", "platstdlib", "purelib", "platlib")},
        PACKAGE_ROOT,
        Path(functools.__file__).parent,  # in Pyodide, the standard library is in an archive
    )
)
"""The directories of the standard library, installed packages and GoStore."""

_OS: Final = "nt" if "nt" in sys.builtin_module_names else "posix"
"""The built-in module that implements ``os``."""

GIVEN: Final = ("datetime", "itertools", "numpy", "os", _OS, "pickle", "random", "secrets", "time", "uuid")
"""The modules for which a node imports a replacement instead of the original."""

SYNCHRONIZATION: Final = ("queue", "threading")
"""The modules that are replaced only in virtual time. A class that uses one, or its part in C, is copied."""

_DIFFERENT: Final = {
    "datetime": {"now", "today", "utcnow"}, "numpy": {"random"}, "os": {"getrandom", "urandom"}, _OS: {"urandom"}
}  # fmt: skip
"""The names that behave differently on a node, for the replaced modules in which only a few names do."""

on_first_import: list[Callable[[], AbstractContextManager[None]]] = []
"""Context manager factories entered around the first import of a module.

A simulation uses one to lift its restrictions.
"""


def imported(name: str) -> types.ModuleType:
    """Return the real module ``name``, importing it if necessary, rather than a node's substitute (as for ``time``)."""
    if sys.modules.get(name) is None:  # An entry of None blocks a module, and its import raises ImportError.
        with contextlib.ExitStack() as stack:
            for enter in on_first_import:
                stack.enter_context(enter())
            importlib.import_module(name)
    return sys.modules[name]


def is_own(name: str) -> bool:
    """Return whether an imported module is the user's, rather than from Python, an installed package or GoStore."""
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None) or next(iter(getattr(module, "__path__", ())), None)
    if not isinstance(file, str) or name == "__main__" or not (file.endswith(".py") or hasattr(module, "__path__")):
        return False
    return not is_library_file(file)


def is_own_spec(spec: ModuleSpec | None) -> bool:
    """Return whether the module that an import has found is the user's. None stands for a module that was not found."""
    if spec is None:
        return False
    if spec.submodule_search_locations:
        return not is_library_file(next(iter(spec.submodule_search_locations)))
    return spec.origin is not None and spec.origin.endswith(".py") and not is_library_file(spec.origin)


def is_user_code(thing: object) -> bool:
    """Return whether a value is a function, class or module that is not from Python, GoStore or a package."""
    if isinstance(thing, types.FunctionType):
        return not is_library(thing.__globals__.get("__name__"))  # functools.wraps overwrites __module__
    if isinstance(thing, types.ModuleType):
        name = thing.__name__
        if hasattr(thing, "__path__"):
            return is_own(name)
        return name != "__main__" and not is_library(name) and not is_library(name.partition(".")[0])
    return isinstance(thing, type) and not is_library(thing.__module__) and not is_compiled(thing)


def is_compiled(cls: type) -> bool:
    """Return whether a class is written in C. Cython's own classes are in a module that has no file."""
    heap_type = 1 << 9
    immutable = 1 << 8
    return (
        cls.__flags__ & (heap_type | immutable) != heap_type
        or not isinstance(cls.__module__, str)
        or cls.__module__.startswith("_cython")
    )


def is_library(name: object) -> bool:
    """Return whether ``name`` is a module of Python, of an installed package or of GoStore."""
    if not isinstance(name, str) or name == "__main__":
        return False
    if isinstance(file := getattr(sys.modules.get(name), "__file__", None), str):
        return is_library_file(file)
    return is_standard_library(name)


def is_standard_library(name: str) -> bool:
    """Return whether ``name`` is the name of a module of the standard library, which need not be imported."""
    return name.partition(".")[0] in sys.stdlib_module_names


def is_third_party(name: str) -> bool:
    """Return whether ``name`` is a module of an installed package other than GoStore and pytest."""
    is_own = name.partition(".")[0] in ("gostore", "_pytest")
    return not is_own and not is_standard_library(name) and is_library(name)


def is_installed_source(name: str) -> bool:
    """Return whether ``name`` is an imported ``.py`` file of an installed package or of GoStore."""
    if is_standard_library(name):
        return False
    return str(getattr(sys.modules.get(name), "__file__", "")).endswith(".py") and is_library(name)


@functools.lru_cache(maxsize=10_000)
def is_library_file(file: str) -> bool:
    """Return whether a file or directory belongs to Python, to an installed package or to GoStore."""
    path = Path(file).resolve()
    if not {"site-packages", "dist-packages"}.isdisjoint(path.parts) or any(map(path.is_relative_to, _FOREIGN)):
        return True
    # `pip install --target` uses a folder of any name, which may hold the user's own modules too.
    return any(part.name in installed_in(part.parent) for part in (path, *path.parents))


def installed_in(folder: Path) -> set[str]:
    """Return the top-level names that the installed distributions in ``folder`` have recorded."""
    return {name for record in glob.glob("*.dist-info/RECORD", root_dir=folder) for name in _recorded(folder / record)}


def distributions_of(path: Path) -> list[Path]:
    """Return the metadata folders of the installed distributions that have recorded a top-level module or package."""
    return [
        record.parent for record in sorted(path.parent.glob("*.dist-info/RECORD")) if path.name in _recorded(record)
    ]


@functools.lru_cache(maxsize=10_000)
def _recorded(record: Path) -> set[str]:
    return set(re.findall(r"^[^/,\n]+", record.read_text(encoding="utf-8", errors="replace"), re.MULTILINE))


def home_of(value: object) -> str:
    """Return the name of the module that a value comes from, as far as it can be determined."""
    if isinstance(value, types.ModuleType):
        return value.__name__
    # `random.random` is a bound method of a generator inside the module.
    home = getattr(value, "__module__", None) or type(getattr(value, "__self__", None)).__module__
    return home if isinstance(home, str) else ""


def is_replaced_on_node(home: str, names: Collection[str]) -> bool:
    """Return whether a node substitutes its own version, like a virtual clock, for ``names`` of the module ``home``."""
    top = home.partition(".")[0]
    if home.startswith("numpy.random") or top.lstrip("_") in (*SYNCHRONIZATION, "thread"):
        return True
    return top in GIVEN and (top not in _DIFFERENT or not _DIFFERENT[top].isdisjoint(names))


def is_written(function: types.FunctionType) -> bool:
    """Return whether the user wrote the function, as opposed to a library or a decorator such as ``dataclass``."""
    file = function.__code__.co_filename
    return not file.startswith("<string") and not is_library_file(file)
