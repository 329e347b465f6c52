"""Teardown of a simulation: free its suspended coroutines without running their ``finally`` blocks.

Theory of operation
-------------------
Dropping the last reference to a suspended coroutine or generator throws ``GeneratorExit`` into it, which runs its
``finally`` blocks and ``async with`` exits. A crashed node would then run code after its crash, and a closed simulation
would run code at an unpredictable time. Python has no call that discards a frame silently. However, an object's
finalizer runs at most once (PEP 442), and CPython records that it has run in a bit of the object's garbage collection
header (``gc.is_finalized`` reads it). This module sets that bit on every suspended coroutine and generator of the
simulation. Freeing one then releases its frame and everything in it, and runs no code.

The coroutines are found by walking the object graph from the simulation's tasks, through coroutines, the values in
their frames and everything those refer to. The walk does not enter modules, classes or the globals of functions, which
lead out of the simulation. The walk is bounded, so it may miss a coroutine, and the bit may not be where it is expected
(:func:`silencing_works` tests that before it writes anything). There is a fallback for both cases: a closed simulation
ignores every call to its event loops, and its network and disks are reachable only through those loops.

The walk may also reach a generator that belongs to other code, such as a fixture that a test's closure refers to.
Setting the bit has no effect on that generator unless it, too, is dropped before it finishes.

*Why is the fallback not enough?* It keeps a closed simulation from affecting its network and disks, but ``finally``
blocks still run: they print, append to lists of the surrounding program, and use the interpreter while the next
simulation is running. If :func:`silencing_works` returns False, the same seed gives a different trace in the second
simulation of a process, and memory grows with each simulation (``tests/sim/test_determinism.py`` and
``tests/sim/machines/test_finalizer_suppression.py`` fail).
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import logging
import sys
import types
from collections import deque
from collections.abc import Container, Generator, Iterable
from functools import cache
from random import Random
from typing import Any, Final

from gostore.check.history import History
from gostore.clusters.journal.journal import Journal

# The garbage collection header lies directly before the object. It has two words, and the second holds flags in its low
# bits (Include/internal/pycore_gc.h: _PyGC_PREV_MASK_FINALIZED).
_FLAGS_BEFORE_OBJECT_BYTES: Final = ctypes.sizeof(ctypes.c_size_t)
_FINALIZED: Final = 1

# The most objects that are examined when a simulation closes. Five nodes have roughly ten thousand. Beyond this limit,
# only the fallback applies (see the module's docstring).
OBJECTS_MAX: Final = 1_000_000

_SUSPENDABLE: Final = frozenset({types.CoroutineType, types.GeneratorType, types.AsyncGeneratorType})
_DEAD_ENDS: Final = frozenset(
    {
        # The walk stops at these types. The first refer to nothing of interest,
        *(types.BuiltinFunctionType, Random),
        # these refer to all recorded events and operations, which make up most of the objects,
        *(Journal, History),
        # and these lead out of the simulation (a frame refers to its callers).
        *(types.ModuleType, type, types.FrameType, logging.Logger, logging.RootLogger),
    }
)
_CONTAINERS: Final = frozenset({dict, list, tuple, deque, types.MethodType, types.CellType})
"""The most common container types, which the walk of the object graph enters without further checks."""


def silence(things: Iterable[Any], exempt_ids: Container[int] = (), plain: Iterable[Any] = ()) -> int:
    """Prevent every suspended coroutine or generator reachable from ``things`` from running code when it is freed.

    Objects of a simulated loop with a ``__del__`` are silenced too, except those with ``exempt_ids``. Return the number
    of marked objects. The walk does not enter the large containers ``plain``, which hold only data.
    """
    if not silencing_works():
        return 0
    coroutines = [thing for thing in _suspended(things, plain) if id(thing) not in exempt_ids]
    for suspended in coroutines:
        _silence(suspended)
    return len(coroutines)


def set_finalized(thing: object, is_finalized: bool) -> None:
    """Keep the finalizer of one object from running, or allow it again."""
    if not (silencing_works() and gc.is_tracked(thing)):
        return
    if is_finalized:
        _silence(thing)
    else:
        _flags(thing).value &= ~_FINALIZED


def _flags(thing: object) -> ctypes.c_size_t:
    return ctypes.c_size_t.from_address(id(thing) - _FLAGS_BEFORE_OBJECT_BYTES)


def _silence(suspended: Any) -> None:
    _flags(suspended).value |= _FINALIZED


def _is_suspended(thing: Any) -> bool:
    match thing:
        case types.CoroutineType():
            return thing.cr_frame is not None and not thing.cr_running
        case types.AsyncGeneratorType():
            return thing.ag_frame is not None and not thing.ag_running
        case _:
            return thing.gi_frame is not None and not thing.gi_running


def _must_not_finalize(thing: Any) -> bool:
    """Return whether an object of a simulated loop has a finalizer, such as a session that warns if still open."""
    return hasattr(type(thing), "__del__") and hasattr(getattr(thing, "_loop", None), "scheduler")


def _suspended(things: Iterable[Any], plain: Iterable[Any] = ()) -> list[Any]:
    """Return all suspended coroutines and generators reachable from ``things``, in breadth-first order."""
    coroutines: list[Any] = []
    # This holds the objects, because an id is unique only while its object is alive.
    visited = {id(one): one for one in plain}
    layer = list(things)
    while layer and len(visited) < OBJECTS_MAX:
        to_expand: list[Any] = []
        closed_over: list[Any] = []
        for thing in filter(gc.is_tracked, layer):  # untracked objects cannot refer to a coroutine
            if id(thing) in visited:
                continue
            visited[id(thing)] = thing
            kind = type(thing)
            if kind is dict and "__spec__" in thing:
                continue  # These are a module's globals, or a copy of them. Its loader alone can lead everywhere.
            if kind in _CONTAINERS:
                to_expand.append(thing)
            elif kind is types.FunctionType:
                # A function's globals belong to a module; its closure and defaults belong to the simulation.
                closed_over += (thing.__closure__ or ()) + (thing.__defaults__ or ())
            elif kind not in _DEAD_ENDS and not _leads_out(thing):
                to_expand.append(thing)
                needs_silencing = _is_suspended(thing) if kind in _SUSPENDABLE else _must_not_finalize(thing)
                if needs_silencing:
                    coroutines.append(thing)
        layer = closed_over + gc.get_referents(*to_expand)
    return coroutines


def _leads_out(thing: Any) -> bool:
    """Return whether the search for a simulation's coroutines must not enter ``thing``, because it lies outside.

    That applies to a real event loop and to a class with a metaclass.
    """
    return issubclass(type(thing), (asyncio.AbstractEventLoop, type)) and not hasattr(thing, "scheduler")


class _Resurrected:
    """An object that survives its finalization, so that its header can be read before and after."""

    def __init__(self, survivors: list[object]) -> None:
        self._survivors = survivors

    def __del__(self) -> None:
        self._survivors.append(self)


def _has_expected_header() -> bool:
    """Return whether CPython itself sets the expected bit when it finalizes an object. This only reads memory."""
    survivors: list[object] = []
    probe = _Resurrected(survivors)
    header_bytes = sys.getsizeof(probe) - probe.__sizeof__()
    if header_bytes < _FLAGS_BEFORE_OBJECT_BYTES or _flags(probe).value & _FINALIZED:
        return False
    del probe
    if not survivors:
        return False
    finalized = survivors.pop()
    return gc.is_finalized(finalized) and bool(_flags(finalized).value & _FINALIZED)


@cache
def silencing_works() -> bool:
    """Return whether setting the "finalized" bit suppresses ``finally`` blocks in this interpreter. Tested once."""
    if sys.implementation.name != "cpython" or "free-threading" in sys.version:
        return False
    if not _has_expected_header():
        return False
    ran: list[bool] = []

    def generator() -> Generator[None]:
        try:
            yield
        finally:
            ran.append(True)

    victim = generator()
    next(victim)
    _silence(victim)
    flagged = gc.is_finalized(victim)
    del victim
    return flagged and not ran
