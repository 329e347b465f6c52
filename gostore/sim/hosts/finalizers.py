"""Keeps the finalizers of a host's objects from running as a part of the surrounding program.

The garbage collector may find such an object at any time, also after the simulation. A finalizer that removes the
host's lock file would then remove a real file.
"""

from __future__ import annotations

import asyncio
import builtins
import gc
import weakref
from collections.abc import Iterator
from typing import Any, Final

from gostore.sim import determinism_guard
from gostore.sim.hosts.cpython import Function, unpatched
from gostore.sim.hosts.process import HostProcess, Replacement, current_process
from gostore.usercode.module_origin import is_library

_build_class: Final = unpatched(builtins.__build_class__)
_register: Final[Function] = weakref.finalize.__init__

_CLEANING_LIBRARIES: Final = ("os", "posix", "nt", "shutil", "pathlib", "tempfile", "filelock")


def may_clean_up_files(function: object) -> bool:
    """Return whether a finalizer is the user's, or one that is known to remove files."""
    module = getattr(getattr(function, "func", function), "__module__", None)
    return isinstance(module, str) and (module.partition(".")[0] in _CLEANING_LIBRARIES or not is_library(module))


def _confined(process: HostProcess, finalizer: Function) -> Function:
    owner = weakref.ref(process)

    def finalize(*args: Any, **options: Any) -> Any:
        running = current_process()
        if running is None or running is not owner() or running.dead:
            return None
        return finalizer(*args, **options)

    return finalize


def _define_class(process: HostProcess, /, *args: Any, **options: Any) -> Any:
    cls = _build_class(*args, **options)
    if process.files is not None and "__del__" in getattr(cls, "__dict__", ()):
        cls.__del__ = _confined(process, cls.__del__)
    return cls


def _finalize(process: HostProcess, handle: Any, thing: object, func: Function, /, *args: Any, **options: Any) -> None:
    with determinism_guard.suspended():
        if process.files is not None and may_clean_up_files(func):
            func = _confined(process, func)
        _register(handle, thing, func, *args, **options)


class _StreamWriter(asyncio.StreamWriter):
    """Closes its connection when its process drops it, but not at the time of some other garbage collection."""

    _process: HostProcess

    def __del__(self) -> None:
        if current_process() is self._process and not self._process.dead:
            vars(asyncio.StreamWriter)["__del__"](self)


def _create_writer(process: HostProcess, writer: Any, *args: Any, **options: Any) -> Any:
    if type(writer) is asyncio.StreamWriter:
        writer.__class__ = _StreamWriter
        vars(writer)["_process"] = process
    return NotImplemented


def _collect(process: HostProcess, generation: int = 2) -> int:
    # The garbage may belong to anybody, and its amount does not follow from the seed.
    with determinism_guard.suspended():
        gc.collect(generation)
    return 0


def replacements() -> Iterator[Replacement]:
    yield Replacement(builtins, "__build_class__", _define_class)
    yield Replacement(weakref.finalize, "__init__", _finalize)
    if hasattr(asyncio.StreamWriter, "__del__"):
        yield Replacement(asyncio.StreamWriter, "__init__", _create_writer)
    yield Replacement(gc, "collect", _collect)
    yield Replacement(gc, "enable", lambda process: None)
