"""Finds the functions and classes of the standard library while ``mock.patch`` or freezegun has replaced their names.

The simulator keeps these objects for the life of the process, so a test's temporary replacement must not be taken for
one. Whoever has replaced an object keeps it in order to put it back, so the garbage collector still knows it.

Call :func:`find_original` where the result is used. freezegun would also replace a global variable that holds it.
"""

from __future__ import annotations

import datetime
import functools
import gc
import os
import random
import sys
import time
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Final

_IMMUTABLE_TYPE: Final = 1 << 8
_IMPLEMENTED_BY: Final = {"os": os.name, "builtins": "io", "threading": "thread"}
"""The modules whose functions in C come from a module with another name, which is given without its underscore."""


@functools.cache
def find_original(owner: Any, name: str) -> Any:
    """Return a function or class of a standard module, or a method of a standard class. None if there is no such name.

    For any other owner, and if the original no longer exists, return what the name holds.
    """
    if owner is datetime:
        return _datetime_class(name)
    named = getattr(owner, name, None)
    package = _package_of(owner)
    if named is None or package not in sys.stdlib_module_names:
        return named
    # Most modules have aliases, so any standard object passes. A clock or a draw may be replaced by another one.
    if owner not in (time, random) and _package_of(named) in sys.stdlib_module_names - {"unittest", "functools"}:
        return named
    packages = (package.lstrip("_"), _IMPLEMENTED_BY.get(package))

    def is_original(thing: Any) -> bool:
        if type(thing) not in (BuiltinFunctionType, FunctionType, MethodType) and not issubclass(type(thing), type):
            return False
        if getattr(thing, "__name__", None) != name:
            return False
        if owner is random and name.islower():
            return getattr(thing, "__self__", None) is vars(random)["_inst"]
        path = f"{owner.__qualname__}.{name}" if isinstance(owner, type) else name
        return thing.__qualname__ == path and _package_of(thing).lstrip("_") in packages

    if is_original(named):
        return named
    # A class may extend one in C that has the same name, as socket.socket extends _socket.socket.
    return min(filter(is_original, gc.get_objects()), key=lambda one: _package_of(one) != package, default=named)


def sleep(seconds: float) -> None:
    """Wait in real time, also while a simulation or a test has replaced ``time.sleep``."""
    find_original(time, "sleep")(seconds)


def _package_of(thing: Any) -> str:
    """Return the package that defines an object. A mock may imitate ``__class__``, and a wrapper ``__module__``."""
    kind = type(thing)
    if kind is MethodType:
        return _package_of(thing.__func__)
    if kind is FunctionType:
        module = thing.__globals__.get("__name__")
    elif kind is BuiltinFunctionType:
        module = thing.__module__ or "builtins"
    elif issubclass(kind, ModuleType):
        module = thing.__name__
    elif issubclass(kind, type):
        module = thing.__module__
    else:
        module = kind.__module__
    return str(module).partition(".")[0]


def _datetime_class(name: str) -> Any:
    """Return ``date`` or ``datetime``. The garbage collector does not list classes in C, but their bases do."""
    base = object if name == "date" else find_original(datetime, "date")
    in_c = (cls for cls in type.__subclasses__(base) if cls.__flags__ & _IMMUTABLE_TYPE)
    return next((cls for cls in in_c if (cls.__module__, cls.__name__) == ("datetime", name)), vars(datetime)[name])
