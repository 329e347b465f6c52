"""Installs the simulated standard library while hosts run.

Each module of this package lists its :class:`~gostore.sim.hosts.process.Replacement` objects. A function is redirected
in place, so it does not matter how a program has obtained it, and a method is replaced in its class. Every call first
asks whether a simulated process is running on the calling thread. If none is, the call goes to the determinism guard
(:mod:`gostore.sim.machines.determinism_guard`) or to the original.

A fault search borrows the redirected clocks and random functions for its test, with :func:`lent_sources`.
"""

from __future__ import annotations

import functools
import random
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import Any, Final

from gostore.common.system.original_functions import find_original
from gostore.sim.hosts import (
    audit,
    event_loop,
    file_objects,
    finalizers,
    main_thread,
    modules,
    output,
    selector,
    socket_objects,
    sources,
    threads,
)
from gostore.sim.hosts.cpython import Function, Patch, assignment, can_redirect, redirection, shared, unpatched
from gostore.sim.hosts.libraries import extensions, numpy_support, process_pool, set_order, worker_pools
from gostore.sim.hosts.process import HostProcess, Replacement, current_process, real_thread_id
from gostore.sim.machines import determinism_guard

_GUARDED: Final = {(owner, name): new for owner, name, new in determinism_guard._PATCHES}
_SIMULATED: Final = (event_loop, file_objects, finalizers, main_thread, modules, output, selector, socket_objects)

FindProcess = Callable[[], HostProcess | None]

_borrowers: Final[dict[int, Any]] = {}
"""The argument of :func:`lent_sources`, for each thread that is within it."""


def _dispatcher(simulated: Function, otherwise: Function, find_process: FindProcess) -> Function:
    def dispatch(*args: Any, **options: Any) -> Any:
        process = find_process()
        if process is not None and (result := simulated(process, *args, **options)) is not NotImplemented:
            return result
        return otherwise(*args, **options)

    return dispatch


def _guarded(guard: Function, original: Function) -> Function:
    """Apply the guard to simulated code that belongs to no host. The guard itself may call the original."""

    def call(*args: Any, **options: Any) -> Any:
        if _applied and determinism_guard.inside() and current_process() is None and not _is_called_by_guard():
            return guard(*args, **options)
        return original(*args, **options)

    return call


def _is_called_by_guard() -> bool:
    return sys._getframe(3).f_globals is vars(determinism_guard)


def _class_stand_in(cls: type, construct: Function) -> object:
    """Return a class that calls ``construct``, and otherwise passes for ``cls``."""
    members = {
        "__call__": staticmethod(construct),
        "__instancecheck__": lambda _, instance: isinstance(instance, cls),
        "__getattr__": lambda _, name: getattr(cls, name),
    }
    return type("StandIn", (type,), members)(cls.__name__, (), {})


def _find_reader(module: ModuleType) -> Any:
    """Return the running process, or else the borrower that answers this thread's calls of a module."""
    borrower = _borrowers.get(real_thread_id())
    return borrower if borrower is not None and borrower.serves(module) else current_process()


def _patches_for(replacement: Replacement, find_process: FindProcess) -> Iterator[Patch]:
    owner, name, simulated = replacement
    guard = _GUARDED.get((owner, name))
    function = find_original(owner, name)
    if function is None:
        return  # this system or version lacks it
    if isinstance(owner, ModuleType) and can_redirect(function):
        otherwise = unpatched(function)
        if guard is not None:
            otherwise = _guarded(guard, otherwise)
            yield assignment(owner, name, function)
        if (owner, name) in sources.LENT:
            find_reader = functools.partial(_find_reader, owner)
            _lent_patches.append(redirection(function, _dispatcher(simulated, otherwise, find_reader)))
            if owner is random:  # networkx calls the methods of the generator behind the module's functions.
                _lent_patches.append(assignment(vars(random)["_inst"], name, function))
        else:
            yield redirection(function, _dispatcher(simulated, otherwise, find_process))
        return
    if isinstance(function, type):
        yield assignment(owner, name, _class_stand_in(function, _dispatcher(simulated, function, find_process)))
        return
    method = functools.wraps(function)(_dispatcher(simulated, guard or function, find_process))
    yield assignment(owner, name, staticmethod(method) if name == "__new__" else method)


def _compile(entries: Iterable[Replacement | Patch], find_process: FindProcess = current_process) -> list[Patch]:
    patches: list[Patch] = []
    for entry in entries:
        patches += [entry] if isinstance(entry, Patch) else _patches_for(entry, find_process)
    return patches


_lent_patches: Final = list(sources.datetime_patches())
_lent: Final = shared(_lent_patches)
_patches: Final = [
    _lent,
    audit.hook_patch(),
    assignment(determinism_guard, "get_ident", real_thread_id),
    *_compile(entry for module in (*_SIMULATED, sources, threads) for entry in module.replacements()),
    *_compile(audit.refusals(), modules.responsible_process),
]
_examined: Final[set[str]] = set()
_applied: Final[list[Patch]] = []


@functools.cache
def _numpy_generator(library: ModuleType) -> Patch:
    replacements = numpy_support.replacements(library.__name__, library)
    return shared(_compile(replacements, functools.partial(_find_reader, library)))


def _library_patches(name: str, library: ModuleType) -> list[Patch]:
    if name == "_sqlite3":
        from gostore.sim.hosts import sqlite

        return _compile(sqlite.replacements())
    if name == "aiohttp.connector":  # the guard misses a module that is imported during a run
        return [assignment(library, attribute, new) for _, attribute, new in determinism_guard._TAKEN]
    if name == "concurrent.futures.process":
        return _compile(process_pool.replacements(library))
    if name == "concurrent.futures.interpreter":
        return _compile(process_pool.interpreter_replacements(library))
    if name == "numpy.random":
        return [_numpy_generator(library)]
    if name == "uvloop":
        return _compile(event_loop.uvloop_replacements(library))
    refusals = _compile(extensions.refusals(name, library), modules.responsible_process)
    adapters = (set_order, numpy_support, worker_pools)
    adapted = _compile(entry for adapter in adapters for entry in adapter.replacements(name, library))
    return [*refusals, *adapted, *sources.generator_patches(name, library)]


def _apply(patches: Iterable[Patch]) -> None:
    for patch in patches:
        patch.apply()
        _applied.append(patch)


def cover_new_libraries() -> None:
    """Patch the libraries that have been imported since the last call."""
    if _examined.issuperset(sys.modules):
        return
    for name in sorted(sys.modules.keys() - _examined):
        _examined.add(name)
        library: Any = sys.modules.get(name)
        if issubclass(type(library), ModuleType) and name.partition(".")[0] != "gostore":
            patches = _library_patches(name, library)
            _patches.extend(patches)
            _apply(patches)
    finalizers.cover_classes()


@contextmanager
def installed() -> Iterator[None]:
    """Apply all patches for a while. Use it on the carrier thread, inside the determinism guard."""
    is_outermost = not _applied
    try:
        if is_outermost:
            _apply(_patches)
        with determinism_guard.suspended():
            cover_new_libraries()
        yield
    finally:
        while is_outermost and _applied:
            _applied.pop().undo()


@contextmanager
def lent_sources(borrower: Any) -> Iterator[None]:
    """Redirect only the clocks and random functions. On this thread, ``borrower`` answers in place of a process."""
    thread = real_thread_id()
    outer = _borrowers.get(thread)
    numpy_random = borrower.numpy_random
    patch = _lent if numpy_random is None else shared([_lent, _numpy_generator(numpy_random)])
    patch.apply()
    try:
        _borrowers[thread] = borrower
        yield
    finally:
        _borrowers[thread] = outer
        patch.undo()
