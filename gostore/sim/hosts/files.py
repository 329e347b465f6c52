"""The file system of an ordinary program on a simulated host: system calls on top of the host's simulated disk.

Theory of operation
-------------------
Every path belongs to the host's own disk (:mod:`gostore.sim.machines.disk`), which is laid over the real file system. A
program can read a real file, such as its configuration, but never changes one: the first write copies the file to the
simulated disk, and a removal only hides it from this host. Real directories appear on the disk when they are first
needed.

``fsync`` of a file also persists the directory entries that lead to it, as on Linux's journaling file systems. A later
rename is durable only after an ``fsync`` of its directory.

Every change takes virtual time before and after its effect, so a crash can land between any two system calls. A sync
takes effect only at its end, and a write that is interrupted may have reached the page cache in part.

Each public method of :class:`HostFiles` replaces the function of ``os`` with its name. It returns ``NotImplemented``
if the call concerns nothing but a real file or descriptor, and may therefore go to the operating system.
"""

from __future__ import annotations

import errno
import itertools
import os
import stat
import sys
import traceback
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Final, NoReturn

from gostore.sim.hosts.cpython import unpatched
from gostore.sim.hosts.process import HostProcess, current_process
from gostore.sim.machines.determinism_guard import forbid
from gostore.sim.machines.disk import FileAttributes, SimFile
from gostore.sim.machines.scheduler import EPOCH_S

FIRST_DESCRIPTOR: Final = 1_000_000
"""Simulated descriptors are above all real ones, so a call that is not simulated cannot reach a real file."""

CHANGE_S: Final = 0.000_1
"""The mean duration of a system call that changes a file in the page cache."""

PAGE_BYTES: Final = 4096
DISK_BYTES: Final = 1 << 40
"""The capacity that a disk reports."""

_LOCK_EXCLUSIVE = 2
_LOCK_NONBLOCKING = 4
_UNLOCK = 8
_UNNAMED: Final = getattr(os, "O_TMPFILE", -1)
_DIRECTORY_ONLY: Final = getattr(os, "O_DIRECTORY", 0)
_NAME_BYTES_MAX: Final = 255
_REAL: Final = SimpleNamespace(open=unpatched(open), stat=unpatched(os.stat), listdir=unpatched(os.listdir))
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


@dataclass(slots=True, eq=False)
class _Descriptor:
    """An open file, or an open directory if ``file`` is None."""

    path: str
    file: SimFile | None
    flags: int
    attributes: FileAttributes
    position: int = 0
    lock: int = 0


class HostFiles:
    """The files and descriptors of one process on a simulated host."""

    def __init__(self, process: HostProcess) -> None:
        self._process = process
        self._disk = process.node.disk
        self._hidden = process.node.hidden_files
        self._umask = 0o022
        self._numbers = itertools.count(FIRST_DESCRIPTOR)
        self._unfinished_writes: list[tuple[SimFile, Callable[[], int], bytes]] = []
        self.changes_in_progress = 0
        self.descriptors: dict[int, _Descriptor] = {}
        self.streams: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        """The buffered file objects, which a clean exit flushes."""

    @property
    def has_ended(self) -> bool:
        return self._process.dead

    def flush_streams(self) -> None:
        for stream in list(self.streams.values()):
            with suppress(ValueError):  # it is closed
                stream.flush()

    def interrupt_writes(self) -> None:
        """Let some whole pages of each write in progress reach the page cache, because the process is dying."""
        for file, start, data in self._unfinished_writes:
            offset = start()
            end = self._process.timing.randint(offset, offset + len(data)) // PAGE_BYTES * PAGE_BYTES
            with suppress(OSError):  # the disk is full
                file.write_at(offset, data[: max(0, end - offset)])

    # time

    def _take_time(self, seconds: float) -> None:
        process = self._process
        kernel = self._process.scheduler
        running = current_process()
        if running is not None and running is not process and running.files is not None:
            forbid(f"this file was opened on {process.name}; use gs.Host for private globals")
        if running is process:
            if kernel.file_changes is not None:
                stack = tuple((frame.f_code.co_name, line) for frame, line in traceback.walk_stack(sys._getframe()))
                kernel.file_changes.append((process.name, kernel.now + seconds / 2, hash(stack)))
            self.changes_in_progress += 1
            process.sleep(seconds)
            self.changes_in_progress -= 1

    @contextmanager
    def _changing(self) -> Iterator[None]:
        half_s = CHANGE_S * self._process.timing.uniform(0.25, 0.75)
        self._take_time(half_s)
        yield
        self._take_time(half_s)

    def _touch(self, attributes: FileAttributes) -> None:
        attributes.modified_ns = round(self._process.wall_s() * 1e9)

    def _touch_directory_of(self, path: str) -> None:
        self._touch(self._disk.attributes(_name(os.path.dirname(path))))

    def _created(self, path: str, mode: int) -> None:
        attributes = self._disk.attributes(_name(path))
        attributes.permissions = mode & ~self._umask
        self._touch(attributes)
        self._touch_directory_of(path)

    # paths

    def _path(self, path: Any, dir_fd: int | None = None) -> str:
        if isinstance(path, int):
            return self._descriptor(path).path
        if not (text := os.fsdecode(path)):
            raise _error(errno.ENOENT, text)
        if len(os.fsencode(os.path.basename(text))) > _NAME_BYTES_MAX:
            raise _error(errno.ENAMETOOLONG, text)
        return os.path.abspath(text if dir_fd is None else os.path.join(self._descriptor(dir_fd).path, text))

    def _is_hidden(self, path: str) -> bool:
        return any(path == hidden or path.startswith(hidden + os.sep) for hidden in self._hidden)

    def is_real(self, path: str) -> bool:
        """Return whether the real file system alone decides what is at this path."""
        return not self._disk.exists(_name(path)) and not self._is_hidden(path)

    def _take_over(self, path: str) -> str:
        """Copy what the real file system has at ``path``, or its directory, to the disk. Return the name there."""
        if (parent := os.path.dirname(path)) != path and self.is_real(parent):
            self._take_over(parent)
        mode = _real_mode(path) if self.is_real(path) else 0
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
            self._directory(os.path.dirname(path), path)
            raise _error(errno.ENOENT, path)
        return name

    def _directory(self, directory: str, path: str) -> None:
        """Raise the error for ``path`` unless the directory that leads to it exists."""
        if not self._disk.is_directory(name := self._take_over(directory)):
            self._directory(os.path.dirname(directory), path)
            raise _error(errno.ENOTDIR if self._disk.exists(name) else errno.ENOENT, path)

    def stat(self, path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Any:
        if isinstance(path, int) and path < FIRST_DESCRIPTOR:
            return NotImplemented
        full = self._path(path, dir_fd)
        file = self._descriptor(path).file if isinstance(path, int) else None
        if file is None and self.is_real(full):
            return _REAL.stat(full, follow_symlinks=follow_symlinks)
        if file is None and not self._disk.is_directory(name := self._existing(full)):
            file = self._disk.open(name)
        kind, size = (stat.S_IFDIR, PAGE_BYTES) if file is None else (stat.S_IFREG, file.size())
        attributes = self._disk.attributes(_name(full), file)
        time_ns = attributes.modified_ns or int(EPOCH_S) * 10**9
        further: dict[str, float] = {"st_blksize": PAGE_BYTES, "st_blocks": -(-size // 512), "st_flags": 0}
        further |= {"st_rdev": 0, "st_file_attributes": 0, "st_reparse_tag": 0}
        for letter in "amc":
            further |= {f"st_{letter}time": time_ns / 1e9, f"st_{letter}time_ns": time_ns}
        fields = (kind | attributes.permissions, attributes.number, 0, 1, 0, 0, size, *[time_ns // 10**9] * 3)
        return os.stat_result(fields, {name: further[name] for name in further if hasattr(os.stat_result, name)})

    def statvfs(self, path: Any) -> Any:
        self.stat(path)
        free = (DISK_BYTES if self._disk.free_bytes is None else self._disk.free_bytes) // PAGE_BYTES
        fields = (PAGE_BYTES, PAGE_BYTES, DISK_BYTES // PAGE_BYTES, *[free] * 5, 0, _NAME_BYTES_MAX)
        return vars(os)["statvfs_result"](fields)

    def lstat(self, path: Any, *, dir_fd: int | None = None) -> Any:
        return self.stat(path, dir_fd=dir_fd, follow_symlinks=False)

    def readlink(self, path: Any, *, dir_fd: int | None = None) -> Any:
        if not stat.S_ISLNK(self.lstat(path, dir_fd=dir_fd).st_mode):
            raise _error(errno.EINVAL, self._path(path, dir_fd))
        return NotImplemented

    def umask(self, mask: int) -> int:
        previous = self._umask
        self._umask = mask
        return previous

    def getxattr(self, path: Any, *args: Any, **options: Any) -> NoReturn:
        """Fail like any file system without extended attributes."""
        raise _error(errno.ENOTSUP, path)

    def access(self, path: Any, mode: int, *, dir_fd: int | None = None, **options: Any) -> Any:
        full = self._path(path, dir_fd)
        return bool(_real_mode(full)) if self.is_real(full) else self._disk.exists(_name(full))

    def listdir(self, path: Any = ".") -> Any:
        if isinstance(path, bytes):
            return list(map(os.fsencode, self.listdir(os.fsdecode(path))))
        full = self._path("." if path is None else path)
        if self.is_real(full):
            return sorted(_REAL.listdir(full))
        self._directory(full, full)
        names = set(self._disk.listdir(_name(full)))
        if stat.S_ISDIR(_real_mode(full)):
            names |= {name for name in _REAL.listdir(full) if not self._is_hidden(os.path.join(full, name))}
        return sorted(names)

    def mkdir(self, path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        with self._changing():
            if self.access(full := self._path(path, dir_fd), os.F_OK):
                raise _error(errno.EEXIST, full)
            self._directory(os.path.dirname(full), full)
            self._disk.mkdir(_name(full))
            self._created(full, mode)

    def rmdir(self, path: Any, *, dir_fd: int | None = None) -> None:
        with self._changing():
            self._remove_directory(self._path(path, dir_fd))

    def _remove_directory(self, path: str) -> None:
        name = self._existing(path)
        if self.listdir(path):
            raise _error(errno.ENOTEMPTY, path)
        self._disk.rmdir(name)
        self._touch_directory_of(path)
        if _real_mode(path):
            self._hidden.add(path)

    def remove(self, path: Any, *, dir_fd: int | None = None) -> None:
        with self._changing():
            self._disk.remove(self._existing(full := self._path(path, dir_fd)))
            self._touch_directory_of(full)

    def rename(self, src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        source = self._path(src, src_dir_fd)
        target = self._path(dst, dst_dir_fd)
        if stat.S_ISDIR(_real_mode(source)) and not self._is_hidden(source):
            forbid(f"os.rename({source!r}): renaming a real directory is not simulated; create it on the host")
        with self._changing():
            self._directory(os.path.dirname(target), target)
            old = self._existing(source)
            new = self._take_over(target)
            if old == new:
                return
            if new.startswith(f"{old}/"):
                raise _error(errno.EINVAL, source)
            if self._disk.is_directory(old) and self._disk.exists(new):
                self._remove_directory(target)
            self._disk.rename(old, new)
            self._touch_directory_of(source)
            self._touch_directory_of(target)
            for descriptor in self.descriptors.values():
                if (descriptor.path + os.sep).startswith(source + os.sep):
                    descriptor.path = target + descriptor.path.removeprefix(source)

    def truncate(self, path: Any, length: int) -> None:
        descriptor = self.dup(path) if isinstance(path, int) else self.open(path, os.O_WRONLY)
        self.ftruncate(descriptor, length)
        self.close(descriptor)

    def _attributes(self, path: Any, dir_fd: int | None) -> FileAttributes:
        if isinstance(path, int):
            return self._descriptor(path).attributes
        return self._disk.attributes(self._existing(self._path(path, dir_fd)))

    def chmod(self, path: Any, mode: int, *, dir_fd: int | None = None, **options: Any) -> None:
        """Store the permissions. They are not enforced, as for the user root."""
        self._attributes(path, dir_fd).permissions = stat.S_IMODE(mode)

    def chown(self, path: Any, *args: Any, dir_fd: int | None = None, **options: Any) -> None:
        """Check only that the file exists, because owners and flags are not simulated."""
        self.stat(path, dir_fd=dir_fd)

    def utime(self, path: Any, times: Any = None, *, ns: Any = None, dir_fd: int | None = None, **options: Any) -> None:
        self._touch(attributes := self._attributes(path, dir_fd))
        if times or ns:
            attributes.modified_ns = ns[1] if ns else round(times[1] * 1e9)

    unlink = remove
    replace = rename
    fstat = stat
    fchmod = chmod
    setxattr = removexattr = getxattr
    fchown = chflags = chown

    # descriptors

    def open(self, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> Any:
        if os.fsdecode(path) in DEVICES:
            return NotImplemented
        if flags & _UNNAMED == _UNNAMED:
            raise _error(errno.EOPNOTSUPP, path)
        full = self._path(path, dir_fd)
        changes = flags & (_WRITES | os.O_CREAT | os.O_TRUNC)
        if not changes and dir_fd is None and self.is_real(full) and stat.S_ISREG(_real_mode(full)):
            return NotImplemented
        with self._changing() if changes else nullcontext():
            self._directory(os.path.dirname(full), full)
            name = self._take_over(full) if flags & os.O_CREAT else self._existing(full)
            is_new = not self._disk.exists(name)
            if flags & os.O_CREAT and flags & os.O_EXCL and not is_new:
                raise _error(errno.EEXIST, full)
            if flags & _DIRECTORY_ONLY:
                self._directory(full, full)
            if self._disk.is_directory(name) and changes:
                raise _error(errno.EISDIR, full)
            file = None if self._disk.is_directory(name) else self._disk.open(name, create=True)
            descriptor = _Descriptor(full, file, flags, self._disk.attributes(name))
            if is_new:
                self._created(full, mode)
            elif file is not None and flags & os.O_TRUNC and file.size():
                file.truncate(0)
                self._touch(descriptor.attributes)
            self.descriptors[number := next(self._numbers)] = descriptor
        return number

    def dup(self, fd: int) -> int:
        self.descriptors[number := next(self._numbers)] = self._descriptor(fd)
        return number

    def _descriptor(self, fd: int) -> _Descriptor:
        if fd not in self.descriptors:
            raise _error(errno.EBADF)
        return self.descriptors[fd]

    def _file(self, fd: int, *, writes: bool) -> SimFile:
        descriptor = self._descriptor(fd)
        if descriptor.file is None:
            raise _error(errno.EISDIR, descriptor.path)
        wrong_mode = os.O_RDONLY if writes else os.O_WRONLY
        if descriptor.flags & _WRITES == wrong_mode:
            raise _error(errno.EBADF, descriptor.path)
        return descriptor.file

    def close(self, fd: int) -> None:
        self._descriptor(fd)
        del self.descriptors[fd]
        self._process.scheduler.notify(self)

    def pread(self, fd: int, length: int, offset: int) -> bytes:
        return self._file(fd, writes=False).read(offset, length)

    def read(self, fd: int, length: int) -> bytes:
        descriptor = self._descriptor(fd)
        data = self.pread(fd, length, descriptor.position)
        descriptor.position += len(data)
        return data

    def readinto(self, fd: int, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        data = self.read(fd, len(view))
        view[: len(data)] = data
        return len(data)

    def pwrite(self, fd: int, data: Any, offset: int | None) -> int:
        """Write at ``offset``, or with None at the descriptor's position, which then advances."""
        descriptor = self._descriptor(fd)
        file = self._file(fd, writes=True)
        data = bytes(memoryview(data))

        def start() -> int:
            if descriptor.flags & os.O_APPEND:
                return file.size()
            return descriptor.position if offset is None else offset

        self._unfinished_writes.append(write := (file, start, data))
        with self._changing():
            self._unfinished_writes.remove(write)
            file.write_at(position := start(), data)
            if offset is None:
                descriptor.position = position + len(data)
            self._touch(descriptor.attributes)
        if descriptor.flags & (getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)):
            self.fsync(fd)
        return len(data)

    def write(self, fd: int, data: Any) -> int:
        return self.pwrite(fd, data, None)

    def writev(self, fd: int, buffers: Iterable[Any]) -> int:
        return self.write(fd, b"".join(buffers))

    def posix_fallocate(self, fd: int, offset: int, length: int) -> None:
        size = self._file(fd, writes=True).size()
        self.pwrite(fd, bytes(max(0, offset + length - size)), size)

    def lseek(self, fd: int, position: int, whence: int) -> int:
        descriptor = self._descriptor(fd)
        position += (0, descriptor.position, descriptor.file.size() if descriptor.file else 0)[whence]
        if position < 0:
            raise _error(errno.EINVAL, descriptor.path)
        descriptor.position = position
        return position

    def ftruncate(self, fd: int, length: int) -> None:
        if length < 0:
            raise _error(errno.EINVAL)
        with self._changing():
            self._file(fd, writes=True).truncate(length)
            self._touch(self._descriptor(fd).attributes)

    def fsync(self, fd: int) -> None:
        descriptor = self._descriptor(fd)
        node = self._process.node
        self._disk.sync_blocking(_name(descriptor.path), descriptor.file, lambda: self._take_time(node._sync_s()))
        node.env.events.publish("saved", bytes=descriptor.file.size() if descriptor.file else 0, file=descriptor.path)
        self._take_time(CHANGE_S / 2)

    fdatasync = fsync

    def sync(self) -> None:
        self._take_time(self._process.node._sync_s())
        self._disk.sync_all()

    def flock(self, fd: int, operation: int) -> None:
        """Take, convert or release the lock on a whole file, which is either exclusive or shared with other readers."""
        descriptor = self._descriptor(fd)
        # As on Linux, the old lock is released before the new one is requested.
        descriptor.lock = 0
        self._process.scheduler.notify(self)
        if operation & _UNLOCK:
            return

        def is_free() -> bool:
            same_file = [other for other in self.descriptors.values() if other.attributes is descriptor.attributes]
            held = [other.lock for other in same_file if other.lock]
            if operation & _LOCK_EXCLUSIVE:
                return not held
            return not any(lock & _LOCK_EXCLUSIVE for lock in held)

        timeout_s = 0.0 if operation & _LOCK_NONBLOCKING else None
        if not self._process.wait(self, is_free, timeout_s):
            raise _error(errno.EAGAIN)
        descriptor.lock = operation

    def lockf(self, fd: int, *args: Any) -> None:
        """Grant any lock of this kind, which excludes only other processes."""
        self._descriptor(fd)
