"""Python's file objects and directory entries for the files of a simulated host (:mod:`gostore.sim.hosts.files`)."""

from __future__ import annotations

import errno
import functools
import importlib
import inspect
import io
import os
import stat
import threading
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final, Self

from gostore.sim.hosts.audit import check_real_write
from gostore.sim.hosts.cpython import Function
from gostore.sim.hosts.files import FIRST_DESCRIPTOR, HostFiles
from gostore.sim.hosts.process import HostProcess, Replacement
from gostore.sim.hosts.sockets import FIRST_SOCKET
from gostore.sim.machines.determinism_guard import forbid

OF_PATHS: Final = (
    "stat lstat fstat statvfs access listdir mkdir rmdir remove unlink rename replace truncate chmod fchmod chown "
    "fchown chflags utime open sync readlink umask getxattr setxattr removexattr"
)
"""The functions of ``os`` that :class:`HostFiles` replaces for any argument."""

_WRITING: Final = "write pwrite writev pwritev posix_fallocate"
OF_DESCRIPTORS: Final = f"{_WRITING} close dup read readinto pread readv preadv lseek ftruncate fsync fdatasync"
"""The functions of ``os`` that take a descriptor. Those that :class:`HostFiles` lacks are refused."""

_CREATION: Final = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}


class _RawFile(io.RawIOBase):
    """An unbuffered simulated file. Python's own buffers lie above it, so a crash loses what was not flushed."""

    def __init__(self, files: HostFiles, fd: int, name: Any, mode: str, *, closefd: bool) -> None:
        self._files = files
        self._fd = fd
        self._closefd = closefd
        self.name = name
        self.mode = mode
        self.lock = threading.RLock()

    @property
    def closed(self) -> bool:
        # Otherwise the garbage collector would flush the buffers of a dead process.
        return self._files.has_ended or super().closed

    def fileno(self) -> int:
        return self._fd

    def readable(self) -> bool:
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        return "r" not in self.mode or "+" in self.mode

    def seekable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._files.readinto(self._fd, buffer)

    def write(self, data: Any) -> int:
        return self._files.write(self._fd, data)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return self._files.lseek(self._fd, offset, whence)

    def truncate(self, size: int | None = None) -> int:
        self._files.ftruncate(self._fd, size := self.tell() if size is None else size)
        return size

    def close(self) -> None:
        if self.closed:
            return
        if self._closefd and self._fd in self._files.descriptors:
            self._files.close(self._fd)
        super().close()


@functools.cache
def _thread_safe(buffered: type) -> type:
    """Return a buffered stream's class with a lock for which simulated threads can wait, unlike for its own."""

    def locked(method: Function) -> Function:
        def call(stream: Any, *args: Any) -> Any:
            with stream.raw.lock:
                return method(stream, *args)

        return call

    names = ("write", "flush", "close", "seek", "truncate", "read", "read1", "readinto", "readline", "peek")
    methods = {name: locked(inspect.unwrap(getattr(buffered, name))) for name in names if hasattr(buffered, name)}
    return type(buffered.__name__, (buffered,), methods)


def _access_and_buffer_class(mode: str) -> tuple[int, Any]:
    """Return the access flag of ``os.open`` and the buffered class of ``io`` for a ``mode`` of ``open``."""
    if "+" in mode:
        return os.O_RDWR, io.BufferedRandom
    if "r" in mode:
        return os.O_RDONLY, io.BufferedReader
    return os.O_WRONLY, io.BufferedWriter


def open_file(
    files: HostFiles, file: Any, mode: str = "r", buffering: int = -1, encoding: str | None = None,
    errors: str | None = None, newline: str | None = None, closefd: bool = True, opener: Any = None,
) -> Any:  # fmt: skip
    """Open a file like the built-in ``open``. Return ``NotImplemented`` if it is a real file that is only read."""
    kinds = [kind for kind in _CREATION if kind in mode]
    if len(kinds) != 1 or not set(mode) <= set("rwxabt+") or {"b", "t"} <= set(mode):
        raise ValueError(f"invalid mode: {mode!r}")
    if buffering == 0 and "b" not in mode:
        raise ValueError("can't have unbuffered text I/O")
    access, buffered = _access_and_buffer_class(mode)
    flags = _CREATION[kinds[0]] | access
    opener = opener or functools.partial(files.open, mode=0o666)
    fd = file if isinstance(file, int) else opener(os.fspath(file), flags)
    if fd is NotImplemented or fd < FIRST_DESCRIPTOR:
        is_opened = fd is not NotImplemented and fd is not file
        return open(fd, mode, buffering, encoding, errors, newline) if is_opened else NotImplemented
    name = file if isinstance(file, int) else os.fspath(file)
    if stat.S_ISDIR(files.stat(fd).st_mode):
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), name)
    raw = _RawFile(files, fd, name, mode, closefd=closefd)
    if "a" in mode:
        raw.seek(0, os.SEEK_END)
    if buffering == 0:
        return raw
    stream = files.streams[fd] = _thread_safe(buffered)(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if "b" in mode:
        return stream
    if encoding in (None, "locale"):  # a run must not depend on the locale; pathlib asks for it by name
        encoding = "utf-8"
    text = io.TextIOWrapper(stream, encoding, errors, newline, line_buffering=buffering == 1)
    vars(text)["mode"] = mode
    files.streams[fd] = text
    return text


class _DirectoryEntry:
    """An entry of a simulated directory, with the interface of ``os.DirEntry``."""

    def __init__(self, files: HostFiles, directory: Any, name: str) -> None:
        self._files = files
        self._dir_fd = directory if isinstance(directory, int) else None
        self.name = name
        self.path = name if isinstance(directory, int) else os.path.join(directory, name)

    def __fspath__(self) -> str:
        return self.path

    def stat(self, *, follow_symlinks: bool = True) -> Any:
        return self._files.stat(self.path, dir_fd=self._dir_fd, follow_symlinks=follow_symlinks)

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISDIR(self.stat(follow_symlinks=follow_symlinks).st_mode)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISREG(self.stat(follow_symlinks=follow_symlinks).st_mode)

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self.stat(follow_symlinks=False).st_mode)

    def inode(self) -> int:
        return int(self.stat(follow_symlinks=False).st_ino)

    def is_junction(self) -> bool:
        return False


class DirectoryScan(Iterator[_DirectoryEntry]):
    """The entries of a simulated directory in sorted order, as ``os.scandir`` returns them."""

    def __init__(self, files: HostFiles, path: Any = ".") -> None:
        self._entries = iter([_DirectoryEntry(files, path or ".", name) for name in files.listdir(path)])

    def __next__(self) -> _DirectoryEntry:
        return next(self._entries)

    def close(self) -> None:
        self._entries = iter(())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _of_files(function: Function) -> Function:
    def call(process: HostProcess, /, *args: Any, **options: Any) -> Any:
        if process.files is None:
            return NotImplemented
        try:
            return function(process.files, *args, **options)
        except OSError as error:
            # An error names the paths as the program has given them.
            if error.filename is not None and args and isinstance(args[0], str | bytes | os.PathLike):
                error.filename = os.fspath(args[0])
                if function is HostFiles.rename and len(args) == 2:
                    error.filename2 = os.fspath(args[1])
            raise

    return call


def _of_descriptors(module: Any, name: str) -> Replacement:
    def call(process: HostProcess, file: Any, *args: Any) -> Any:
        fd = file if isinstance(file, int) else file.fileno()
        if fd < FIRST_DESCRIPTOR:
            return check_real_write(process, fd) if name in _WRITING.split() else NotImplemented
        if fd >= FIRST_SOCKET or not hasattr(process.files, name):
            forbid(f"{module.__name__}.{name} is not simulated for this descriptor; use the methods of its object")
        return getattr(process.files, name)(fd, *args)

    return Replacement(module, name, call)


def _copy_in_kernel(code: int, files: HostFiles, *args: Any, **options: Any) -> None:
    """Fail with the code after which ``shutil`` and ``pathlib`` read and write instead."""
    raise OSError(code, "os.sendfile and os.copy_file_range are not simulated")


def _has_kind(is_kind: Function, files: HostFiles, path: Any) -> bool:
    return files.access(path, os.F_OK) and bool(is_kind(files.stat(path).st_mode)) if path else False


def replacements() -> Iterator[Replacement]:
    yield Replacement(io, "open", _of_files(open_file))
    yield Replacement(os, "scandir", _of_files(DirectoryScan))
    yield Replacement(os, "listxattr", _of_files(lambda *args, **options: []))
    yield Replacement(os, "sendfile", _of_files(functools.partial(_copy_in_kernel, errno.ENOTSOCK)))
    yield Replacement(os, "copy_file_range", _of_files(functools.partial(_copy_in_kernel, errno.EXDEV)))
    yield from (Replacement(os, name, _of_files(getattr(HostFiles, name))) for name in OF_PATHS.split())
    yield from (_of_descriptors(os, name) for name in OF_DESCRIPTORS.split())
    with suppress(ImportError):
        yield from (_of_descriptors(importlib.import_module("fcntl"), name) for name in ("flock", "lockf", "fcntl"))
    if os.name == "nt":  # Windows tests paths in C
        for name, is_kind in (("exists", bool), ("isfile", stat.S_ISREG), ("isdir", stat.S_ISDIR)):
            yield Replacement(os.path, name, _of_files(functools.partial(_has_kind, is_kind)))
