"""How a world ends: its suspended coroutines are freed without running a line of them.

Theory of operation
-------------------
Dropping the last reference to a suspended coroutine or generator throws
``GeneratorExit`` into it: its ``finally`` blocks and ``async with`` exits run. For a node that has crashed that would
be life after death, and for a world that is over it would be life at a random moment. There is no call to drop a frame
silently, but there is a rule: an object's finalizer runs at most once (PEP 442), and CPython notes in a bit of the
object's garbage collection header that it has run (``gc.is_finalized`` reads it). We set that bit on every suspended
coroutine and generator of the world; freeing one then releases its frame and everything in it, and runs nothing.

They are found by walking the object graph from the world's tasks, through coroutines, their frames' values and
whatever those refer to, but not through modules, classes and functions, which lead out of the world. The walk is
bounded; should it miss something (or should the bit not be where we expect it: :func:`silencing_works` tries it), a
second line holds: a closed world ignores every call to its loops, and its network and disks are reachable only through
those.

Setting the bit on another owner's generator (a fixture that a test's closure refers to) has no effect on it unless
it, too, is dropped half way.

*Why not do without it?* The second line alone keeps a finished world from acting, but its ``finally`` blocks still run:
they print, append to lists of the program around, and use the interpreter while the next world is running. With
:func:`silencing_works` returning False, the same seed gives another trace as the second world of a process, and memory
grows from world to world (``tests/sim/test_determinism.py`` and ``test_graveyard.py`` fail).
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import logging
import sys
import types
from collections import deque
from collections.abc import Generator, Iterable
from functools import cache
from random import Random
from typing import Any, Final

from gostore.check.history import History
from gostore.trace.journal import Journal

# The header lies directly before the object: two words, of which the second carries flags in its low bits
# (Include/internal/pycore_gc.h: _PyGC_PREV_MASK_FINALIZED).
_FLAGS_BEFORE_OBJECT_BYTES: Final = ctypes.sizeof(ctypes.c_size_t)
_FINALIZED: Final = 1

# Objects examined when a world closes. Five nodes have some ten thousand; above the bound the second line holds.
OBJECTS_MAX: Final = 1_000_000

_SUSPENDABLE: Final = frozenset({types.CoroutineType, types.GeneratorType, types.AsyncGeneratorType})
_DEAD_ENDS: Final = frozenset(
    {
        # These refer to nothing of interest,
        *(types.BuiltinFunctionType, Random),
        # these to all that was ever recorded, which is most of what there is,
        *(Journal, History),
        # and these lead out of the world (a frame, to those that called it).
        *(types.ModuleType, type, types.FrameType, logging.Logger, logging.RootLogger),
    }
)
_CONTAINERS: Final = frozenset({dict, list, tuple, deque, types.MethodType, types.CellType})
"""The most frequent kinds."""


def silence(things: Iterable[Any]) -> int:
    """Make sure that no suspended coroutine or generator reachable from ``things`` runs when it is freed.

    Returns how many there were.
    """
    if not silencing_works():
        return 0
    found = _suspended(things)
    for suspended in found:
        _silence(suspended)
    return len(found)


def _silence(suspended: Any) -> None:
    ctypes.c_size_t.from_address(id(suspended) - _FLAGS_BEFORE_OBJECT_BYTES).value |= _FINALIZED


def _is_suspended(thing: Any) -> bool:
    match thing:
        case types.CoroutineType():
            return thing.cr_frame is not None and not thing.cr_running
        case types.AsyncGeneratorType():
            return thing.ag_frame is not None and not thing.ag_running
        case _:
            return thing.gi_frame is not None and not thing.gi_running


def _suspended(things: Iterable[Any]) -> list[Any]:
    """All suspended coroutines and generators reachable from ``things``, breadth first."""
    found: list[Any] = []
    seen: dict[int, Any] = {}  # an address means an object only as long as the object lives
    layer = list(things)
    while layer and len(seen) < OBJECTS_MAX:
        plain: list[Any] = []
        closed_over: list[Any] = []
        for thing in filter(gc.is_tracked, layer):  # others hold no coroutine
            if id(thing) in seen:
                continue
            seen[id(thing)] = thing
            kind = type(thing)
            if kind in _CONTAINERS:
                plain.append(thing)
            elif kind is types.FunctionType:
                # Its globals are a module's; what it has closed over is the world's.
                closed_over += (thing.__closure__ or ()) + (thing.__defaults__ or ())
            elif kind not in _DEAD_ENDS and not _leads_out(thing):
                plain.append(thing)
                if kind in _SUSPENDABLE and _is_suspended(thing):
                    found.append(thing)
        layer = closed_over + gc.get_referents(*plain)
    return found


def _leads_out(thing: Any) -> bool:
    """Whether it is the loop around the world, or a class with a metaclass."""
    return issubclass(type(thing), (asyncio.AbstractEventLoop, type)) and not hasattr(thing, "scheduler")


@cache
def silencing_works() -> bool:
    """Whether this interpreter keeps the bit where we expect it: tried on a generator of our own, once."""
    if sys.implementation.name != "cpython" or "free-threading" in sys.version:
        return False
    ran: list[bool] = []

    def generator() -> Generator[None, None, None]:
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
