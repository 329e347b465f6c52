"""SQLite's interface to the operating system (https://sqlite.org/vfs.html), on the files of a simulated host.

The real SQLite library does its own journaling, syncing and locking through these functions. A crash can therefore land
inside a commit, and ``journal_mode`` and ``synchronous`` have their real consequences.
"""

from __future__ import annotations

import _sqlite3
import ctypes
import errno
import functools
import itertools
import os
import tempfile
import weakref
from collections.abc import Callable
from contextlib import suppress
from ctypes import POINTER, c_char_p, c_int, c_int64, c_void_p
from dataclasses import dataclass, field
from typing import Any, Final, cast

from gostore.sim.hosts.audit import SQLITE_VFS
from gostore.sim.hosts.cpython import Function
from gostore.sim.hosts.process import HostProcess, current_process
from gostore.sim.machines.disk import SECTOR_SIZE_BYTES

_OK = 0
_BUSY = 5
_IOERR = 10
_NOTFOUND = 12
_FULL = 13
_CANTOPEN = 14
_SHORT_READ = 522
_OPEN_CREATE = 0x4
_OPEN_DELETE_ON_CLOSE = 0x8
_SHARED = 1
_RESERVED = 2
_PENDING = 3
_EXCLUSIVE = 4
_SHM_UNLOCK = 1
_SHM_EXCLUSIVE = 8
_POWERSAFE_OVERWRITE: Final = 0x1000
_PRNG_SEED: Final = 28
_PATH_BYTES_MAX: Final = 1024
_UNIX_EPOCH_JULIAN_MS: Final = 210_866_760_000_000


@dataclass(slots=True, eq=False)
class _File:
    """One connection's handle of a file, with the locks that it holds."""

    process: weakref.ref[HostProcess]
    path: str
    descriptor: int
    lock: int = 0
    regions: list[Any] | None = None
    """The shared memory of the write-ahead log's index, while it is mapped."""
    region_locks: dict[int, bool] = field(default_factory=dict)
    """For each lock of the shared memory that it holds, whether it is exclusive."""


_open_files: Final[dict[int, _File]] = {}
"""The open files, by the address of their ``sqlite3_file``. SQLite may read their shared memory until it closes them,
also after the simulation."""


class _SyncedPaths(set[str]):
    """The existing files that SQLite has synced in one process. With ``synchronous=OFF``, there are none."""


def _process() -> HostProcess:
    return cast(HostProcess, current_process())


def _others(file: _File) -> list[_File]:
    of_process = (other for other in list(_open_files.values()) if other.process is file.process)
    return [other for other in of_process if other.path == file.path and other is not file]


def _callback(*parameters: Any) -> Callable[[Function], Any]:
    """Turn a function into one that SQLite can call. It returns an error code, or None for success."""

    def decorate(function: Function) -> Any:
        def call(*args: Any) -> int:
            process = current_process()
            if process is None or process.dead:  # the connections of a dead process are being closed
                return _IOERR
            before = process.scheduler.count
            try:
                return function(*args) or _OK
            except OSError as error:
                return _FULL if error.errno == errno.ENOSPC else _IOERR
            except BaseException as error:  # no exception can pass through SQLite
                process.scheduler.fail(error)
                return _IOERR
            finally:
                if process.scheduler.count != before:  # other code has run meanwhile
                    seed_randomness(process)

        return ctypes.CFUNCTYPE(c_int, c_void_p, *parameters)(call)

    return decorate


def _method(*parameters: Any) -> Callable[[Function], Any]:
    """Like :func:`_callback`, for a function whose first argument is a :class:`_File`."""

    def decorate(function: Function) -> Any:
        def call(address: int, *args: Any) -> Any:
            file = _open_files[address]
            return function(file, *args) if file.process() is _process() else _IOERR

        return _callback(*parameters)(call)

    return decorate


def _constant(value: int, *parameters: Any) -> Any:
    return ctypes.CFUNCTYPE(c_int, c_void_p, *parameters)(lambda *args: value)


# sqlite3_io_methods


def _close(address: int) -> int:
    file = _open_files.pop(address)
    if (process := file.process()) is not None and process.files is not None:
        process.files.close(file.descriptor)
    return _OK


@_method(c_void_p, c_int, c_int64)
def _read(file: _File, buffer: int, size: int, offset: int) -> int:
    os.lseek(file.descriptor, offset, os.SEEK_SET)
    data = os.read(file.descriptor, size)
    ctypes.memmove(buffer, data.ljust(size, b"\0"), size)
    return _OK if len(data) == size else _SHORT_READ


@_method(c_void_p, c_int, c_int64)
def _write(file: _File, buffer: int, size: int, offset: int) -> None:
    os.lseek(file.descriptor, offset, os.SEEK_SET)
    os.write(file.descriptor, ctypes.string_at(buffer, size))


@_method(c_int64)
def _truncate(file: _File, size: int) -> None:
    os.ftruncate(file.descriptor, size)


@_method(c_int)
def _sync(file: _File, flags: int) -> None:
    os.fsync(file.descriptor)
    _process().part(_SyncedPaths).add(file.path)


@_method(POINTER(c_int64))
def _size(file: _File, result: Any) -> None:
    result[0] = os.lseek(file.descriptor, 0, os.SEEK_END)


@_method(c_int)
def _lock(file: _File, level: int) -> int:
    if level <= file.lock:
        return _OK
    strongest = max((other.lock for other in _others(file)), default=0)
    weakest_conflicting = _PENDING if level == _SHARED else _RESERVED
    if strongest >= weakest_conflicting:
        return _BUSY
    if level == _EXCLUSIVE and strongest:
        if file.lock == _RESERVED:
            file.lock = _PENDING  # no new reader may start
        return _BUSY
    file.lock = level
    return _OK


@_method(c_int)
def _unlock(file: _File, level: int) -> None:
    file.lock = min(file.lock, level)


@_method(POINTER(c_int))
def _is_reserved(file: _File, result: Any) -> None:
    result[0] = any(holder.lock >= _RESERVED for holder in (file, *_others(file)))


@_method(c_int, c_int, c_int, POINTER(c_void_p))
def _map_region(file: _File, index: int, size: int, may_extend: int, result: Any) -> None:
    if file.regions is None:
        file.regions = next((other.regions for other in _others(file) if other.regions is not None), [])
    while may_extend and len(file.regions) <= index:
        file.regions.append(ctypes.create_string_buffer(size))
    result[0] = ctypes.addressof(file.regions[index]) if index < len(file.regions) else None


@_method(c_int, c_int, c_int)
def _lock_regions(file: _File, first: int, count: int, flags: int) -> int:
    numbers = range(first, first + count)
    is_exclusive = bool(flags & _SHM_EXCLUSIVE)
    if flags & _SHM_UNLOCK:
        for number in numbers:
            file.region_locks.pop(number, None)
        return _OK
    for other, number in itertools.product(_others(file), numbers):
        if number in other.region_locks and (is_exclusive or other.region_locks[number]):
            return _BUSY
    file.region_locks |= dict.fromkeys(numbers, is_exclusive)
    return _OK


@_method(c_int)
def _unmap_regions(file: _File, _: int) -> None:
    file.regions = None
    file.region_locks.clear()


def _structure(*members: Any) -> Any:
    """Return a C structure of these ctypes values."""
    fields = [(f"member{index}", type(member)) for index, member in enumerate(members)]
    return type("Structure", (ctypes.Structure,), {"_fields_": fields})(*members)


_IO_METHODS: Final = _structure(
    c_int(2),  # the version
    ctypes.CFUNCTYPE(c_int, c_void_p)(_close),
    *(_read, _write, _truncate, _sync, _size, _lock, _unlock, _is_reserved),
    _constant(_NOTFOUND, c_int, c_void_p),  # xFileControl
    _constant(SECTOR_SIZE_BYTES),
    _constant(_POWERSAFE_OVERWRITE),
    _map_region,
    _lock_regions,
    _constant(_OK),  # xShmBarrier
    _unmap_regions,
)


# sqlite3_vfs


@_callback(c_char_p, c_void_p, c_int, POINTER(c_int))
def _open(_: int, name: bytes | None, address: int, flags: int, granted: Any) -> int:
    methods = c_void_p.from_address(address)
    methods.value = None
    mode = os.O_RDWR | (os.O_CREAT if flags & _OPEN_CREATE else 0)
    try:
        descriptor, path = (os.open(name, mode), os.fsdecode(name)) if name else tempfile.mkstemp()
    except OSError:
        return _CANTOPEN
    if flags & _OPEN_DELETE_ON_CLOSE:
        os.remove(path)
    _open_files[address] = _File(weakref.ref(_process()), path, descriptor)
    methods.value = ctypes.addressof(_IO_METHODS)
    if granted:
        granted[0] = flags
    return _OK


@_callback(c_char_p, c_int)
def _delete(_: int, name: bytes, _syncs_directory: int) -> None:
    with suppress(FileNotFoundError):
        os.remove(name)
    path = os.fsdecode(name)
    synced = _process().part(_SyncedPaths)
    if path not in synced:
        return
    synced.remove(path)
    # Deleting the journal commits a transaction. Real SQLite syncs the directory only with synchronous=EXTRA, and
    # otherwise relies on the file system's next periodic commit, which the simulated disk does not have.
    directory = os.open(os.path.dirname(name), os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


@_callback(c_char_p, c_int, POINTER(c_int))
def _exists(_: int, name: bytes, flags: int, result: Any) -> None:
    result[0] = os.path.exists(name) and (os.path.getsize(name) > 0 or os.path.isdir(name))


@_callback(c_char_p, c_int, c_void_p)
def _full_path(_: int, name: bytes, size: int, result: int) -> int:
    path = os.path.abspath(name) + b"\0"
    if len(path) > size:
        return _CANTOPEN
    ctypes.memmove(result, path, len(path))
    return _OK


@_callback(c_int)
def _sleep(_: int, microseconds: int) -> int:
    _process().sleep(microseconds / 1e6)
    return microseconds


@_callback(POINTER(c_int64))
def _current_time(_: int, result: Any) -> None:
    result[0] = _UNIX_EPOCH_JULIAN_MS + int(_process().clock.wall_s() * 1000)


_VFS: Final = _structure(
    c_int(2),  # the version
    c_int(ctypes.sizeof(c_void_p)),  # the size of a sqlite3_file
    c_int(_PATH_BYTES_MAX),
    c_void_p(),  # pNext
    c_char_p(SQLITE_VFS.encode()),
    c_void_p(),  # pAppData
    *(_open, _delete, _exists, _full_path),
    ctypes.CFUNCTYPE(c_void_p, c_void_p, c_char_p)(lambda *args: None),  # xDlOpen: no extension can be loaded
    _constant(_OK, c_int, c_void_p),  # xDlError
    c_void_p(),  # xDlSym
    c_void_p(),  # xDlClose
    _constant(_OK, c_int, c_void_p),  # xRandomness, which SQLite calls only in its default VFS
    _sleep,
    c_void_p(),  # xCurrentTime, which the last member replaces
    _constant(_OK, c_int, c_void_p),  # xGetLastError
    _current_time,
)


@functools.cache
def library() -> ctypes.CDLL | None:
    """Return the SQLite library that Python uses, with this VFS registered, or None if it hides its functions."""
    with suppress(OSError, AttributeError):
        found = ctypes.CDLL("sqlite3" if os.name == "nt" else getattr(_sqlite3, "__file__", None))
        found.sqlite3_test_control.argtypes = [c_int]  # the further arguments are variadic
        found.sqlite3_vfs_register(ctypes.byref(_VFS), 0)
        # A connection may be closed while the interpreter exits, after this module has been cleared.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object((_VFS, _IO_METHODS)))
        return found
    return None


def seed_randomness(process: HostProcess | None) -> None:
    """Seed SQLite's one generator, which ``random()`` and journals use, from a process; with None, from the system."""
    if (found := library()) is not None:
        found.sqlite3_test_control(_PRNG_SEED, 0 if process is None else process.timing.getrandbits(31) | 1, None)
