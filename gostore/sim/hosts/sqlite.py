"""The module ``sqlite3`` on a simulated host. :mod:`gostore.sim.hosts.sqlite_vfs` connects it to the host's disk."""

from __future__ import annotations

import os
import sqlite3
import threading
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final
from urllib.parse import quote

from gostore.sim.hosts import sqlite_vfs
from gostore.sim.hosts.audit import SQLITE_VFS
from gostore.sim.hosts.carrier import CARRIER
from gostore.sim.hosts.cpython import Function, Patch, thread_id_replaced
from gostore.sim.hosts.process import HostProcess, Replacement, real_thread_id
from gostore.sim.machines import determinism_guard
from gostore.sim.machines.determinism_guard import forbid

_OPEN: Final[Function] = sqlite3.Connection.__init__
_CLOSE: Final = sqlite3.Connection.close
_PARAMETERS: Final = "database timeout detect_types isolation_level check_same_thread factory cached_statements uri"
_METHODS: Final = {
    sqlite3.Connection: (
        "execute executemany executescript commit rollback close __exit__ backup blobopen serialize "
        "cursor create_function create_aggregate create_collation set_trace_callback"
    ),
    sqlite3.Cursor: "execute executemany executescript fetchone fetchmany fetchall __next__ close",
}
"""The methods that may use files, or check their thread."""


class _Ownership:
    """The process and thread of a connection, and its mutex. SQLite's own sees only one real thread."""

    def __init__(self, process: HostProcess, thread_id: int | None) -> None:
        self.process = weakref.ref(process)
        self.thread_id = thread_id
        self.mutex = threading.RLock()

    def __call__(self) -> int | None:
        return self.thread_id


_owners: Final[weakref.WeakValueDictionary[int, _Ownership]] = weakref.WeakValueDictionary()


class _HostConnection(sqlite3.Connection):
    """Closes without the ``ResourceWarning`` of Python 3.13, because a killed process cannot close anything."""

    def __del__(self) -> None:
        with suppress(sqlite3.Error):  # it was never opened, or its disk is gone
            _CLOSE(self)


def _create(process: HostProcess, /, *args: Any, **options: Any) -> Any:
    if process.files is None or "factory" in (*options, *_PARAMETERS.split()[: len(args)]):
        return NotImplemented
    return _HostConnection(*args, **options)


def _connect(process: HostProcess, connection: sqlite3.Connection, *args: Any, **options: Any) -> Any:
    options |= zip(_PARAMETERS.split(), args, strict=False)
    if "database" not in options:
        return NotImplemented
    name = os.fsdecode(options.pop("database"))
    if process.files is None:  # the test may go on using the connection outside the simulation
        return _OPEN(connection, name, **options | {"check_same_thread": False})
    if sqlite_vfs.library() is not None:
        if not (options.get("uri") and name.startswith("file:")):
            name = f"file:{quote(name, safe=':')}"
        name = name.partition("#")[0] + f"{'&' if '?' in name else '?'}vfs={SQLITE_VFS}"
    elif name != ":memory:":
        forbid("sqlite3.connect: this Python hides SQLite's C functions; use that of python.org, conda or your system")
    owner = _Ownership(process, process.thread.ident if options.get("check_same_thread", True) else None)
    _OPEN(connection, name, **options | {"uri": True, "check_same_thread": False})
    _owners[id(connection)] = owner
    # A connection takes neither attributes nor weak references, but it keeps its functions alive.
    connection.create_function("gostore_thread_id", 0, owner)
    return None


def _call(method: Function, process: HostProcess, subject: Any, /, *args: Any, **options: Any) -> Any:
    connection = subject.connection if isinstance(subject, sqlite3.Cursor) else subject
    owner = _owners.get(id(connection))
    if owner is None:
        # The connection belongs to the surrounding program, whose thread waits while the carrier works for it.
        with thread_id_replaced(connection, CARRIER.caller_id, real_thread_id()):
            if process.files is not None and _has_real_file(connection):
                forbid(f"sqlite3 {method.__name__}: this connection would use a real file; connect on the host")
            return method(subject, *args, **options)
    if owner.process() is not process:
        forbid(f"sqlite3 {method.__name__}: another process opened this connection; use gs.Host for private globals")
    if owner.thread_id not in (None, process.thread.ident):
        raise sqlite3.ProgrammingError("SQLite objects created in a thread can only be used in that same thread.")
    with owner.mutex:
        sqlite_vfs.seed_randomness(process)
        return method(subject, *args, **options)


def _has_real_file(connection: sqlite3.Connection) -> bool:
    try:
        with determinism_guard.suspended():
            return any(file for _, _, file in sqlite3.Cursor(connection).execute("PRAGMA database_list"))
    except sqlite3.ProgrammingError as error:
        return "thread" in str(error)  # otherwise it is closed, which the call itself reports


def replacements() -> Iterator[Replacement | Patch]:
    yield Replacement(sqlite3, "connect", _create)
    yield Replacement(sqlite3.Connection, "__init__", _connect)
    for cls, names in _METHODS.items():
        for name in vars(cls).keys() & names.split():
            yield Replacement(cls, name, partial(_call, getattr(cls, name)))
    yield Patch(lambda: None, partial(sqlite_vfs.seed_randomness, None))
