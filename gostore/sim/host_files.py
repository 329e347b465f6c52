"""The file system of an ordinary program on a simulated host: system calls on top of the host's simulated disk.

Theory of operation
-------------------
Every path belongs to the host's own disk (:mod:`gostore.sim.disk`), which is laid over the real file system. A program
can read a real file, such as its configuration, but never changes one: the first write copies the file to the simulated
disk, and a removal only hides it from this host. Real directories appear on the disk when they are first needed.

``fsync`` of a file also persists the directory entries that lead to it, as on Linux's journaling file systems. A later
rename is durable only after an ``fsync`` of its directory.

Each public method of :class:`HostFiles` replaces the function of ``os`` with its name. It returns ``NotImplemented``
if the call concerns nothing but a real file or descriptor, and may therefore go to the operating system.
"""

from __future__ import annotations

import errno
import inspect
import itertools
import os
import stat
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Final

from gostore.sim.determinism_guard import forbid
from gostore.sim.disk import SimDisk, SimFile
from gostore.sim.scheduler import EPOCH_S

FIRST_DESCRIPTOR: Final = 1_000_000
"""Simulated descriptors are above all real ones, so a call that is not simulated cannot reach a real file."""

_REAL: Final = SimpleNamespace(open=inspect.unwrap(open), stat=os.stat, listdir=os.listdir)
_WRITES: Final = os.O_WRONLY | os.O_RDWR
DEVICES: Final = ("/dev/null", "/dev/stdout", "/dev/stderr", "/dev/tty", os.devnull)


def _error(number: int, path: object = None) -> OSError:
    return OSError(number, os.strerror(number), path)


def _real_mode(path: str) -> int:
    try:
        return int(_REAL.stat(path).st_mode)
    except OSError:
        return 0


def _name(path: str) -> str:
    """Return the name on the simulated disk for an absolute path."""
    return "/".join(filter(None, path.split(os.sep)))


@dataclass(slots=True)
class _Descriptor:
    """An open file, or an open directory if ``file`` is None."""

    path: str
    file: SimFile | None
    flags: int
    position: int = 0


class HostFiles:
    """The files and descriptors of one process on a simulated host.

    ``hidden`` holds the real paths that the host has replaced or removed, and outlives the process. ``on_sync`` is
    called for every sync, with the size of the file.
    """

    def __init__(self, disk: SimDisk, hidden: set[str], on_sync: Callable[[int], None]) -> None:
        self._disk = disk
        self._life = disk.life
        self._hidden = hidden
        self._on_sync = on_sync
        self._numbers = itertools.count(FIRST_DESCRIPTOR)
        self.descriptors: dict[int, _Descriptor] = {}

    @property
    def has_ended(self) -> bool:
        """Whether the process has died."""
        return self._life != self._disk.life

    # paths

    def _path(self, path: Any, dir_fd: int | None = None) -> str:
        if isinstance(path, int):
            return self._descriptor(path).path
        if not (text := os.fsdecode(path)):
            raise _error(errno.ENOENT, text)
        return os.path.abspath(text if dir_fd is None else os.path.join(self._descriptor(dir_fd).path, text))

    def _is_hidden(self, path: str) -> bool:
        return any(path == hidden or path.startswith(hidden + os.sep) for hidden in self._hidden)

    def _is_real(self, path: str) -> bool:
        """Return whether the real file system alone decides what is at this path."""
        return not self._disk.exists(_name(path)) and not self._is_hidden(path)

    def _take_over(self, path: str) -> str:
        """Copy what the real file system has at ``path``, or its directory, to the disk. Return the name there."""
        if (parent := os.path.dirname(path)) != path and self._is_real(parent):
            self._take_over(parent)
        mode = _real_mode(path) if self._is_real(path) else 0
        if stat.S_ISDIR(mode):
            self._disk.install(_name(path), None)
        elif stat.S_ISREG(mode):
            with _REAL.open(path, "rb") as file:
                self._disk.install(_name(path), file.read())
            self._hidden.add(path)
        elif mode:
            forbid(f"{path} is a device, a pipe or a socket, which is not simulated; use a plain file")
        return _name(path)

    def _existing(self, path: str) -> str:
        if not self._disk.exists(name := self._take_over(path)):
            raise _error(errno.ENOENT, path)
        return name

    def stat(self, path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Any:
        if isinstance(path, int) and path < FIRST_DESCRIPTOR:
            return NotImplemented
        full = self._path(path, dir_fd)
        file = self._descriptor(path).file if isinstance(path, int) else None
        if file is None and self._is_real(full):
            return _REAL.stat(full, follow_symlinks=follow_symlinks)
        if file is None and not self._disk.is_directory(name := self._existing(full)):
            file = self._disk.open(name)
        mode, size = (stat.S_IFDIR | 0o755, 0) if file is None else (stat.S_IFREG | 0o644, file.size())
        times = {f"st_{kind}time_ns": int(EPOCH_S) * 10**9 for kind in "amc"}
        return os.stat_result((mode, zlib.crc32(os.fsencode(full)), 0, 1, 0, 0, size, *[int(EPOCH_S)] * 3), times)

    def lstat(self, path: Any, *, dir_fd: int | None = None) -> Any:
        return self.stat(path, dir_fd=dir_fd, follow_symlinks=False)

    def access(self, path: Any, mode: int, *, dir_fd: int | None = None, **options: Any) -> Any:
        full = self._path(path, dir_fd)
        return bool(_real_mode(full)) if self._is_real(full) else self._disk.exists(_name(full))

    def listdir(self, path: Any = ".") -> Any:
        full = self._path("." if path is None else path)
        if self._is_real(full):
            return sorted(_REAL.listdir(full))
        names = set(self._disk.listdir(self._existing(full)))
        if stat.S_ISDIR(_real_mode(full)):
            names |= {name for name in _REAL.listdir(full) if not self._is_hidden(os.path.join(full, name))}
        return sorted(names)

    def mkdir(self, path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        full = self._path(path, dir_fd)
        if self.access(full, os.F_OK):
            raise _error(errno.EEXIST, full)
        self._existing(os.path.dirname(full))
        self._disk.mkdir(_name(full))

    def rmdir(self, path: Any, *, dir_fd: int | None = None) -> None:
        name = self._existing(full := self._path(path, dir_fd))
        if self.listdir(full):
            raise _error(errno.ENOTEMPTY, full)
        self._disk.rmdir(name)
        if _real_mode(full):
            self._hidden.add(full)

    def remove(self, path: Any, *, dir_fd: int | None = None) -> None:
        self._disk.remove(self._existing(self._path(path, dir_fd)))

    def rename(self, src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        source, target = self._path(src, src_dir_fd), self._path(dst, dst_dir_fd)
        if stat.S_ISDIR(_real_mode(source)) and not self._is_hidden(source):
            forbid(f"os.rename({source!r}): renaming a real directory is not simulated; create it on the host")
        self._disk.rename(self._existing(source), self._take_over(target))

    def truncate(self, path: Any, length: int) -> Any:
        if isinstance(path, int):
            return self.ftruncate(path, length)
        return self._disk.open(self._existing(self._path(path))).truncate(length)

    def chmod(self, path: Any, *args: Any, dir_fd: int | None = None, **options: Any) -> None:
        """Check only that the file exists, because permissions, owners and times are not simulated."""
        self.stat(path, dir_fd=dir_fd)

    unlink, replace, fstat = remove, rename, stat
    fchmod = chown = utime = chmod

    # descriptors

    def open(self, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> Any:
        if os.fsdecode(path) in DEVICES:
            return NotImplemented
        full, changes = self._path(path, dir_fd), flags & (_WRITES | os.O_CREAT | os.O_TRUNC)
        if not changes and dir_fd is None and self._is_real(full) and stat.S_ISREG(_real_mode(full)):
            return NotImplemented
        name = self._take_over(full) if flags & os.O_CREAT else self._existing(full)
        if flags & os.O_CREAT and flags & os.O_EXCL and self._disk.exists(name):
            raise _error(errno.EEXIST, full)
        if self._disk.is_directory(name) and changes:
            raise _error(errno.EISDIR, full)
        file = None if self._disk.is_directory(name) else self._disk.open(name, create=True)
        if file is not None and flags & os.O_TRUNC and file.size():
            file.truncate(0)
        self.descriptors[number := next(self._numbers)] = _Descriptor(full, file, flags)
        return number

    def _descriptor(self, fd: int) -> _Descriptor:
        if fd not in self.descriptors:
            raise _error(errno.EBADF)
        return self.descriptors[fd]

    def _file(self, fd: int, *, writes: bool) -> SimFile:
        descriptor = self._descriptor(fd)
        if descriptor.file is None:
            raise _error(errno.EISDIR, descriptor.path)
        if descriptor.flags & _WRITES == (os.O_RDONLY if writes else os.O_WRONLY):
            raise _error(errno.EBADF, descriptor.path)
        return descriptor.file

    def close(self, fd: int) -> None:
        self._descriptor(fd)
        del self.descriptors[fd]

    def pread(self, fd: int, length: int, offset: int) -> bytes:
        return self._file(fd, writes=False).read(offset, length)

    def read(self, fd: int, length: int) -> bytes:
        descriptor = self._descriptor(fd)
        data = self.pread(fd, length, descriptor.position)
        descriptor.position += len(data)
        return data

    def pwrite(self, fd: int, data: Any, offset: int) -> int:
        self._file(fd, writes=True).write_at(offset, data := bytes(data))
        if self._descriptor(fd).flags & (getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)):
            self.fsync(fd)
        return len(data)

    def write(self, fd: int, data: Any) -> int:
        descriptor = self._descriptor(fd)
        if descriptor.flags & os.O_APPEND:
            self.lseek(fd, 0, os.SEEK_END)
        size = self.pwrite(fd, data, descriptor.position)
        descriptor.position += size
        return size

    def lseek(self, fd: int, position: int, whence: int) -> int:
        descriptor = self._descriptor(fd)
        position += (0, descriptor.position, descriptor.file.size() if descriptor.file else 0)[whence]
        if position < 0:
            raise _error(errno.EINVAL, descriptor.path)
        descriptor.position = position
        return position

    def ftruncate(self, fd: int, length: int) -> None:
        self._file(fd, writes=True).truncate(length)

    def fsync(self, fd: int) -> None:
        descriptor = self._descriptor(fd)
        self._disk.sync_now(_name(descriptor.path), descriptor.file)
        self._on_sync(descriptor.file.size() if descriptor.file else 0)

    def flock(self, fd: int, *args: Any) -> None:
        """Grant any lock, because a host runs only one process."""
        self._descriptor(fd)

    fdatasync, lockf = fsync, flock


OF_PATHS: Final = (
    "stat", "lstat", "fstat", "access", "listdir", "mkdir", "rmdir", "remove", "unlink", "rename", "replace",
    "truncate", "chmod", "fchmod", "chown", "utime", "open",
)  # fmt: skip
"""The functions of ``os`` that :class:`HostFiles` replaces for any argument."""

OF_DESCRIPTORS: Final = ("close", "read", "pread", "write", "pwrite", "lseek", "ftruncate", "fsync", "fdatasync")
"""The functions of ``os`` that :class:`HostFiles` replaces if their first argument is a simulated descriptor."""
