"""The determinism guard: while a simulation runs, its thread gets virtual time and cannot use nondeterministic calls.

Theory of operation
-------------------
Nodes are given their clock, RNG and event loop. However, libraries use ``time`` (``logging``, aiohttp's ``Date``
header), and a bug may use anything. While a simulation runs, the standard entry points are therefore patched:

* ``time.time()`` and related functions return the running node's virtual time;
* threads, processes, ``time.sleep``, entropy (``os.urandom``, ``uuid``, ``secrets``, an unseeded ``random.Random()``)
  and the global random generator raise :class:`DeterminismError` with the stack of the call, and stop the run.
  For the workload of a fault search, :class:`UserRandom` makes the last two seeded instead;
* ``socket.socket()`` returns a :class:`~gostore.sim.machines.sockets.SimSocket`, which the simulated event loop can
  connect and which raises on any call that would reach the operating system.

Each patch checks which thread is calling. Other threads of the process (a notebook's input and output threads, another
test) always get the real function. The patches are installed when the first simulation starts running and removed when
the last one stops, even after an exception. The replacement functions are created once, at import.

The guard does not cover ``datetime.now()``, C extensions that read the clock themselves, names that were bound earlier
with ``from time import monotonic`` (``_TAKEN`` lists those of GoStore's dependencies), or reading files (which imports
and tracebacks need). User code gets its node's clocks and random generators from
:mod:`gostore.common.usercode.runtime.environment` instead, and a fault search adds
:mod:`gostore.sim.search.program_sources`.
"""

from __future__ import annotations

import _thread
import functools
import os
import random
import socket
import subprocess
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import get_ident
from typing import TYPE_CHECKING, Any, NoReturn

from gostore.common.system.original_functions import find_original
from gostore.common.usercode.runtime.nondeterministic_functions import RANDOM_FUNCTIONS, STEADY_CLOCKS, TIME_CONVERTERS
from gostore.sim.machines.errors import DeterminismError

if TYPE_CHECKING:
    from gostore.sim.machines.scheduler import Scheduler

_worlds: dict[int, Scheduler] = {}
"""Maps the id of each thread that is running a simulation to the scheduler of that simulation."""

_users: list[Scheduler] = []
"""The running simulations, including those that are :func:`suspended`."""

_lock = threading.Lock()
_saved: list[tuple[Any, str, Any]] = []

# Frames from these files are omitted from the reported stack, because they do not cause a forbidden call.
_UNINTERESTING = (os.sep + "asyncio" + os.sep, __file__)


def inside() -> bool:
    """Return whether the calling thread is currently running a simulation."""
    return get_ident() in _worlds


def current_scheduler() -> Scheduler | None:
    """Return the scheduler of the simulation that the calling thread is running, or None."""
    return _worlds.get(get_ident())


def forbid(what: str, world: Scheduler | None = None) -> NoReturn:
    """Raise :class:`DeterminismError` for the nondeterministic call that ``what`` describes, with the call stack.

    The simulation ``world``, by default the running one, raises the error again if the caller suppresses it.
    """
    frames = [f for f in traceback.extract_stack()[:-1] if not any(part in f.filename for part in _UNINTERESTING)]
    stack = "".join(traceback.format_list(frames[-12:]))
    world = world or current_scheduler()
    node = None if world is None or world.current is None else world.current.name
    error = DeterminismError(
        f"{what}\nThe same seed would not give the same run. The call came from:\n{stack}",
        seed="?" if world is None else world.seed,
        time_s=0.0 if world is None else world.now,
        node=node,
    )
    if world is not None:
        world.fail(error)
    raise error


@contextmanager
def installed(world: Scheduler) -> Iterator[None]:
    """Replace real time and forbid nondeterministic calls in this thread while it runs the scheduler ``world``."""
    thread = get_ident()
    with _lock:
        if not _users:
            _install()
        _users.append(world)
        outer = _worlds.get(thread)
        _worlds[thread] = world
    try:
        yield
    finally:
        with _lock:
            if outer is None:
                del _worlds[thread]
            else:
                _worlds[thread] = outer
            _users.remove(world)
            if not _users:
                _restore()


@contextmanager
def suspended() -> Iterator[None]:
    """Let a simulation's thread use real time, threads and sockets again, for example for a progress bar."""
    thread = get_ident()
    world = _worlds.pop(thread, None)
    try:
        yield
    finally:
        if world is not None:
            _worlds[thread] = world


@contextmanager
def resumed(world: Scheduler) -> Iterator[None]:
    """Guard a simulation again, in a block within :func:`suspended`."""
    _worlds[get_ident()] = world
    try:
        yield
    finally:
        del _worlds[get_ident()]


class UserRandom(random.Random):
    """The global generator of a simulation in which ``random``, ``uuid`` and ``secrets`` follow the seed.

    It serves the names that ``from random import choice`` has bound. ``random.choice`` itself shares another generator
    with ``uuid``. That ends when the program seeds ``random``, which must not repeat any UUID.
    """

    def __init__(self, world: Scheduler) -> None:
        super().setstate(world.rng("global generator").getstate())
        self.is_reseeded = False

    def seed(self, a: Any = None, version: int = 2) -> None:
        super().seed(a, version)
        self.is_reseeded = True

    def setstate(self, state: tuple[Any, ...]) -> None:
        super().setstate(state)
        self.is_reseeded = True


# -- the patches


def _virtual_time(real: Callable[[], Any], convert: Callable[[Scheduler], Any]) -> Callable[[], Any]:
    worlds = _worlds

    @functools.wraps(real)
    def patched() -> Any:
        world = worlds.get(get_ident())
        return real() if world is None else convert(world)

    return patched


def _defaults_to_now(real: Callable[..., Any], name: str, wall_s: Callable[[Scheduler], float]) -> Callable[..., Any]:
    """Wrap a ``time`` function so that, in a simulation, its last argument defaults to the virtual time."""
    position = 1 if name == "strftime" else 0

    @functools.wraps(real)
    def patched(*args: Any) -> Any:
        world = _worlds.get(get_ident())
        if world is None or (len(args) > position and args[position] is not None):
            return real(*args)
        now_s = wall_s(world)
        return real(*args[:position], now_s if name in TIME_CONVERTERS else time.localtime(now_s))

    return patched


def _forbidden(real: Callable[..., Any], what: str, seeded: Callable[..., Any] | None = None) -> Callable[..., Any]:
    """Forbid a function in simulations. One that seeds its user's code calls ``seeded`` with its generator instead."""

    @functools.wraps(real)
    def patched(*args: Any, **keywords: Any) -> Any:
        world = _worlds.get(get_ident())
        if world is None:
            return real(*args, **keywords)
        if seeded is None or world.user_random is None:
            forbid(what)
        return seeded(world.library_random, *args, **keywords)

    return patched


def _seeded_draw(name: str, generator: random.Random, /, *args: Any, **keywords: Any) -> Any:
    own = _worlds[get_ident()].user_random
    if own is not None and (own.is_reseeded or name in ("seed", "setstate")):
        generator = own
    return getattr(generator, name)(*args, **keywords)


def _seeded_bytes(generator: random.Random, size: int, flags: int = 0) -> bytes:
    return generator.randbytes(size)


def _seeded_uuid1(generator: random.Random, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    sequence = generator.getrandbits(16) if clock_seq is None else clock_seq
    return time_based_uuid(time.time(), sequence, generator.getrandbits(48) if node is None else node)


def time_based_uuid(wall_s: float, sequence: int, node: int) -> uuid.UUID:
    """Return the UUID of version 1 for a Unix time (RFC 9562, section 5.1)."""
    ticks = round(wall_s * 10**7) + _UUID_EPOCH
    high = (ticks & 0xFFFFFFFF) << 32 | (ticks >> 32 & 0xFFFF) << 16 | ticks >> 48
    return uuid.UUID(int=high << 64 | sequence << 48 | node, version=1)


def _new_socket(cls: Any, *args: Any, **keywords: Any) -> Any:
    world = _worlds.get(get_ident())
    if world is None:
        return _real_new_socket(cls)
    from gostore.sim.machines.sockets import SimSocket  # imported late, because that module imports this one

    return SimSocket(*args, **keywords)


def _seed(self: random.Random, a: Any = None, version: int = 2) -> None:
    if a is None and (world := _worlds.get(get_ident())) is not None:
        if world.user_random is None:
            callers = (frame.f_globals.get("__package__") for frame, _ in traceback.walk_stack(None))
            if "multiprocessing" in callers:  # It names a temporary file before it starts a process.
                forbid(PROCESSES)
            forbid(f"random.Random() without a seed takes one from the operating system; {_SEEDED}")
        a = world.library_random.getrandbits(128)
    _real_seed(self, a, version)


_real_new_socket = find_original(socket, "socket").__new__
_real_seed = find_original(find_original(random, "Random"), "seed")

_UUID_EPOCH = 0x01B21DD213814000  # the Unix epoch in a time-based UUID

_SEEDED = "draw from a seeded generator, such as random.Random(1), or env.rng in a part of the store"
_ENTROPY = f"simulated code cannot use the operating system's entropy (os.urandom, secrets, uuid); {_SEEDED}"
_THREADS = "simulated code cannot start a thread, because its timing cannot be replayed; use a task"
PROCESSES = "simulated code cannot start another process; call the function directly, or use gs.launch"


def _patches() -> list[tuple[Any, str, Any]]:
    """Return all patches of the guard, each as (owner, name of the attribute, replacement)."""

    def wall_s(world: Scheduler) -> float:
        return world.wall_s() + world.readings.ahead_s(world)

    def steady_s(world: Scheduler) -> float:
        return world.now + world.readings.ahead_s(world)

    def in_nanoseconds(clock: Callable[[Scheduler], float]) -> Callable[[Scheduler], int]:
        return lambda world: round(clock(world) * 1e9)

    def patch(owner: Any, name: str, wrap: Callable[..., Any], *args: Any) -> None:
        if (real := find_original(owner, name)) is not None:  # Python in the browser has no thread_time, for example.
            patches.append((owner, name, wrap(real, *args)))

    patches: list[tuple[Any, str, Any]] = [
        (find_original(random, "Random"), "seed", _seed),
        (find_original(socket, "socket"), "__new__", staticmethod(_new_socket)),
        (random, "_urandom", _forbidden(find_original(os, "urandom"), _ENTROPY, _seeded_bytes)),
    ]
    for name, clock in {"time": wall_s, **dict.fromkeys(STEADY_CLOCKS, steady_s)}.items():
        patch(time, name, _virtual_time, clock)
        patch(time, f"{name}_ns", _virtual_time, in_nanoseconds(clock))
    for name in (*TIME_CONVERTERS, "asctime", "strftime"):
        patch(time, name, _defaults_to_now, name, wall_s)
    patch(time, "sleep", _forbidden, "time.sleep blocks the whole simulation; use asyncio.sleep")
    patch(os, "urandom", _forbidden, _ENTROPY, _seeded_bytes)
    patch(uuid, "uuid1", _forbidden, _ENTROPY, _seeded_uuid1)
    patch(find_original(threading, "Thread"), "start", _forbidden, _THREADS)
    patch(_thread, "start_new_thread", _forbidden, _THREADS)
    patch(find_original(subprocess, "Popen"), "__init__", _forbidden, PROCESSES)
    for name, what in (("getrandom", _ENTROPY), ("fork", PROCESSES), ("posix_spawn", PROCESSES)):
        patch(os, name, _forbidden, what)
    for name in ("socketpair", "fromfd", "getaddrinfo", "gethostbyname", "gethostbyaddr", "getnameinfo"):
        patch(socket, name, _forbidden, f"socket.{name} calls the operating system; use the event loop's methods")
    for name in RANDOM_FUNCTIONS:
        what = f"random.{name} uses the generator that the whole process shares; {_SEEDED}"
        patch(random, name, _forbidden, what, functools.partial(_seeded_draw, name))
    return patches


class _SeededRandomModule:
    """A stand-in for the ``random`` module in libraries. Inside a simulation, it uses a seeded generator."""

    def __getattr__(self, name: str) -> Any:
        world = _worlds.get(get_ident())
        return getattr(random if world is None else world.library_random, name)


def _resolver(*args: Any, **keywords: Any) -> Any:
    """Create aiohttp's DNS resolver. Inside a simulation, use the one that calls the event loop's ``getaddrinfo``.

    If aiodns is installed, aiohttp's default resolver uses it, and aiodns starts a thread.
    """
    from aiohttp import resolver

    return (resolver.ThreadedResolver if get_ident() in _worlds else resolver.DefaultResolver)(*args, **keywords)


_PATCHES = _patches()

# Names that libraries bound when they were imported, and that need their own patch: (module, name, replacement).
_TAKEN = [
    ("aiohttp.connector", "monotonic", next(new for owner, name, new in _PATCHES if name == "monotonic")),
    ("aiohttp.connector", "random", _SeededRandomModule()),  # aiohttp shuffles its queues of waiters
    ("aiohttp.connector", "DefaultResolver", _resolver),
]


def _install() -> None:
    for owner, name, new in _PATCHES:
        _saved.append((owner, name, owner.__dict__.get(name)))
        setattr(owner, name, new)
    for module, name, new in _TAKEN:
        owner = sys.modules.get(module)
        if owner is not None and name in owner.__dict__:
            _saved.append((owner, name, owner.__dict__[name]))
            setattr(owner, name, new)


def _restore() -> None:
    while _saved:
        owner, name, old = _saved.pop()
        if old is None:
            delattr(owner, name)  # the original attribute was inherited
        else:
            setattr(owner, name, old)
