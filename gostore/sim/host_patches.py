"""The standard library as an ordinary program sees it on a simulated host: seeded, virtual, or refused by name.

Theory of operation
-------------------
The determinism guard (:mod:`gostore.sim.determinism_guard`) forbids entropy and leaves files alone, because GoStore's
nodes get both from their ``Env``. An ordinary program has no ``Env``. While hosts run, a second layer of patches
therefore lies above the guard's. Each patch asks whether the calling thread is running a :class:`HostLoop`; if it is
not, the call goes to the layer below.

A module that has run ``from time import monotonic`` holds the original function. :class:`EarlyBindings` finds such
names, and patches them too. In the user's own modules it also replaces ``datetime``, whose clock is read in C.
"""

from __future__ import annotations

import builtins
import functools
import genericpath
import glob
import importlib
import inspect
import io
import os
import random
import signal
import socket
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from types import ModuleType
from typing import Any, Final

from gostore.sim import determinism_guard, host_audit
from gostore.sim.determinism_guard import forbid
from gostore.sim.host_file_objects import DirectoryScan, open_file
from gostore.sim.host_files import FIRST_DESCRIPTOR, OF_DESCRIPTORS, OF_PATHS
from gostore.sim.host_loop import HostLoop
from gostore.usercode.module_origin import is_own
from gostore.usercode.runtime.virtual_time import Clock, datetime_module

_REFUSED: Final = {
    "os": "_exit system kill execv execve chdir link symlink mkfifo",
    "sqlite3": "connect",
    "sqlite3.dbapi2": "connect",
}
"""The further functions that would act on the real machine, by module."""

_UNPATCHED: Final = (sys.stdlib_module_names - {"bz2", "tarfile"}) | {"gostore", "_pytest", "coverage"}
"""The packages that need the originals of the functions that they have bound at import."""

_GUARDED: Final = {(owner, name): new for owner, name, new in determinism_guard._PATCHES}
_UUID_EPOCH: Final = 0x01B21DD213814000
"""The Unix epoch in a time-based UUID (RFC 9562, section 5.1)."""


def current_host() -> HostLoop | None:
    """Return the event loop of the simulated host whose code the calling thread is running, if any."""
    scheduler = determinism_guard.current_scheduler()
    return scheduler.current if scheduler is not None and isinstance(scheduler.current, HostLoop) else None


def _patch(owner: Any, name: str, simulated: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function that calls ``simulated(loop, ...)`` on a host, unless that returns ``NotImplemented``."""
    below = _GUARDED.get((owner, name)) or getattr(owner, name)

    @functools.wraps(below)
    def patched(*args: Any, **options: Any) -> Any:
        loop = current_host()
        result = NotImplemented if loop is None else simulated(loop, *args, **options)
        return below(*args, **options) if result is NotImplemented else result

    return patched


# replacements


def _monotonic_s(loop: HostLoop) -> float:
    return loop.time() + loop.debt_s


def _wall_s(loop: HostLoop) -> float:
    return loop.clock.wall_s() + loop.debt_s


def _seed(loop: HostLoop, generator: random.Random, a: Any = None, version: int = 2) -> None:
    determinism_guard._real_seed(generator, loop.entropy(16) if a is None else a, version)


def _uuid1(loop: HostLoop, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    ticks = round(_wall_s(loop) * 10**7) + _UUID_EPOCH
    high = (ticks & 0xFFFFFFFF) << 32 | (ticks >> 32 & 0xFFFF) << 16 | ticks >> 48
    sequence = int.from_bytes(loop.entropy(2)) if clock_seq is None else clock_seq
    return uuid.UUID(int=high << 64 | sequence << 48 | (loop.host.index if node is None else node), version=1)


def _getaddrinfo(
    loop: HostLoop, host: Any, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
) -> Any:
    return loop.host.net.getaddrinfo(loop.host, host, port, family, type, proto)


def _gethostbyaddr(loop: HostLoop, host: str) -> tuple[str, list[str], list[str]]:
    address = loop.host.net.resolve(loop.host, host)
    return loop.host.net.name_of(address), [], [address]


def _wait(loop: HostLoop, condition: threading.Condition, timeout: float | None = None) -> Any:
    if timeout is None:
        forbid("waiting for another thread (threading.Event, queue.Queue, Future.result) is not simulated; use await")
    return NotImplemented


_importer: Final[ContextVar[HostLoop | None]] = ContextVar("importer", default=None)


@contextmanager
def _importing_for(loop: HostLoop) -> Iterator[None]:
    token = _importer.set(loop)
    try:
        with determinism_guard.suspended():
            yield
    finally:
        _importer.reset(token)


def _audited_host() -> HostLoop | None:
    return current_host() or _importer.get()


def _import(loop: HostLoop, name: str, *args: Any) -> Any:
    """Import a shared module outside the simulation. Only the first run imports it, and must not differ for that."""
    bindings: EarlyBindings = loop.bindings
    is_private, is_new = bindings.is_private(name), name not in sys.modules
    with nullcontext() if is_private else _importing_for(loop):
        module = _REAL_IMPORT(name, *args)
    if is_new:
        if is_private and is_own(name):
            bindings.add_namespace(vars(module))
        with _lock:
            _bind(bindings.current())
    return module


def _of_files(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda loop, *args, **options: (
        NotImplemented if loop.files is None else function(loop.files, *args, **options)
    )


def _of_paths(name: str) -> Callable[..., Any]:
    return _of_files(lambda files, *args, **options: getattr(files, name)(*args, **options))


def _of_descriptors(name: str) -> Callable[..., Any]:
    def call(files: Any, file: Any, *args: Any) -> Any:
        fd = file if isinstance(file, int) else file.fileno()
        return getattr(files, name)(fd, *args) if fd >= FIRST_DESCRIPTOR else NotImplemented

    return _of_files(call)


def _of_generator(name: str) -> Callable[..., Any]:
    return lambda loop, *args, **options: getattr(loop.rng, name)(*args, **options)


def _refusal(name: str) -> Callable[..., Any]:
    def refuse(files: object, *args: Any, **options: Any) -> Any:
        return NotImplemented if args[:1] == (":memory:",) else forbid(f"{name} is not simulated; a host cannot use it")

    return _of_files(refuse)


_BOOTSTRAP: Final[Any] = sys.modules["_frozen_importlib"]
_REAL_IMPORT: Final = _BOOTSTRAP._find_and_load


def _replacements() -> Iterator[tuple[Any, str, Callable[..., Any]]]:
    """Yield the owner, the name and the simulated version of each function."""
    yield from (
        (os, "urandom", lambda loop, size: loop.entropy(size)),
        (os, "getrandom", lambda loop, size, flags=0: loop.entropy(size)),
        (random, "_urandom", lambda loop, size: loop.entropy(size)),
        (random.Random, "seed", _seed),
        (uuid, "uuid1", _uuid1),
        (tempfile, "_get_candidate_names", lambda loop: iter(lambda: loop.entropy(4).hex(), None)),
        (time, "sleep", HostLoop.block),
        (socket, "gethostname", lambda loop: loop.name),
        (socket, "gethostbyname", lambda loop, host: loop.host.net.resolve(loop.host, host)),
        (socket, "gethostbyaddr", _gethostbyaddr),
        (socket, "getaddrinfo", _getaddrinfo),
        (signal, "signal", lambda loop, number, handler: signal.SIG_DFL),
        (threading.Condition, "wait", _wait),
        (_BOOTSTRAP, "_find_and_load", _import),
        (builtins, "open", _of_files(open_file)),
        (io, "open", _of_files(open_file)),
        (os, "scandir", _of_files(DirectoryScan)),
        (os, "listxattr", _of_files(lambda *args, **options: [])),
    )
    for name, clock in (("time", _wall_s), ("monotonic", _monotonic_s), ("perf_counter", _monotonic_s)):
        yield time, name, clock
        yield time, f"{name}_ns", lambda loop, clock=clock: round(clock(loop) * 1e9)
    yield from ((random, name, _of_generator(name)) for name in determinism_guard._RANDOM_FUNCTIONS)
    yield from ((os, name, _of_paths(name)) for name in OF_PATHS)
    yield from ((os, name, _of_descriptors(name)) for name in OF_DESCRIPTORS)
    if os.name == "nt":  # Windows tests paths in C
        yield from ((os.path, name, _of_stat(name)) for name in ("exists", "isfile", "isdir"))
    with suppress(ImportError):
        yield from ((importlib.import_module("fcntl"), name, _of_descriptors(name)) for name in ("flock", "lockf"))
    for module, names in _REFUSED.items():
        with suppress(ImportError):
            yield from ((importlib.import_module(module), name, _refusal(f"{module}.{name}")) for name in names.split())


def _of_stat(name: str) -> Callable[..., Any]:
    return _of_files(lambda files, path: getattr(genericpath, name)(path))


_PATCHES: Final[dict[tuple[Any, str], Any]] = {
    (owner, name): _patch(owner, name, simulated) for owner, name, simulated in _replacements() if hasattr(owner, name)
}
# From Python 3.13 on, Path.glob keeps functions of os in a class.
for _name, _member in vars(_GLOBBER := getattr(glob, "_StringGlobber", object)).items():
    if _name in ("scandir", "lstat") and getattr(_member, "__func__", None) is getattr(os, _name):
        _PATCHES[_GLOBBER, _name] = staticmethod(_PATCHES[os, _name])


# names that modules have bound at import


class _HostGenerator:
    """Replaces a library's own ``random.Random()``, which was seeded at import, by the running host's generator."""

    def __init__(self, original: random.Random) -> None:
        self._original = original

    def __getattr__(self, name: str) -> Any:
        return getattr(self._original if (loop := current_host()) is None else loop.rng, name)


_BY_ORIGINAL: Final = {
    id(inspect.unwrap(new)): new for (owner, _), new in (_GUARDED | _PATCHES).items() if isinstance(owner, ModuleType)
}
_DATETIME: Final[Any] = datetime_module(Clock(lambda: time.time(), lambda: time.monotonic(), begun_s=0.0))  # noqa: PLW0108
_REAL_DATETIME: Final[Any] = importlib.import_module("datetime")
_IN_OWN_MODULES: Final = _BY_ORIGINAL | {id(_REAL_DATETIME): _DATETIME, id(_REAL_DATETIME.datetime): _DATETIME.datetime}

Binding = tuple[dict[str, Any], str, Any, Any]
"""A namespace, a name in it, the original value and its replacement."""


def _bindings_in(scope: dict[str, Any], replacements: dict[int, Any]) -> list[Binding]:
    items = list(scope.items())
    return [(scope, name, value, replacements[id(value)]) for name, value in items if id(value) in replacements]


@functools.cache
def _bindings_of_library(name: str) -> list[Binding]:
    module = sys.modules[name]
    bindings = _bindings_in(vars(module), _BY_ORIGINAL)
    scopes = [vars(module)]
    if name == "aiohttp._websocket.writer":  # the generator of its masks is a default argument
        scopes.append(module.WebSocketWriter.__init__.__kwdefaults__ or {})
    for scope in scopes:
        generators = [(key, value) for key, value in list(scope.items()) if type(value) is random.Random]
        bindings += [(scope, key, value, _HostGenerator(value)) for key, value in generators]
    return bindings


class EarlyBindings:
    """The names through which loaded modules hold the originals of patched functions, for one simulation."""

    def __init__(self, is_private: Callable[[str], bool]) -> None:
        self.is_private = is_private
        """Returns whether each process has its own copy of a module, which it imports with the patches in place."""
        self._bindings: list[Binding] = []
        self._modules: set[str] = set()

    def add_namespace(self, scope: dict[str, Any]) -> None:
        """Cover the globals of the user's code, such as those of a notebook."""
        self._bindings += _bindings_in(scope, _IN_OWN_MODULES)

    def current(self) -> list[Binding]:
        """Return the bindings, after looking at the modules that have been imported since the last call."""
        for name in sys.modules.keys() - self._modules:
            self._modules.add(name)
            if name.partition(".")[0] in _UNPATCHED or type(module := sys.modules.get(name)) is not ModuleType:
                continue
            if self.is_private(name):
                continue
            if name == "__main__" or is_own(name):
                self.add_namespace(vars(module))
            else:
                self._bindings += _bindings_of_library(name)
        return self._bindings


# installation

_lock: Final = threading.Lock()
_undo: Final = ExitStack()
_users: Final[list[object]] = []


def _rebind(scope: dict[str, Any], name: str, old: Any, new: Any) -> None:
    if scope.get(name) is old:
        scope[name] = new


def _bind(bindings: Iterable[Binding]) -> None:
    for scope, name, old, new in bindings:
        if scope.get(name) is old:
            scope[name] = new
            _undo.callback(_rebind, scope, name, new, old)


@contextmanager
def installed(bindings: Iterable[Binding]) -> Iterator[None]:
    """Patch the standard library and ``bindings`` until no thread runs hosts. Use it inside the determinism guard."""
    with _lock:
        host_audit.add_hook(_audited_host)
        for (owner, name), new in () if _users else _PATCHES.items():
            _undo.callback(setattr, owner, name, vars(owner)[name])
            setattr(owner, name, new)
        _bind(bindings)
        _users.append(bindings)
    try:
        yield
    finally:
        with _lock:
            _users.pop()
            if not _users:
                _undo.close()
