"""Python's file objects and directory entries for the files of a simulated host (:mod:`gostore.sim.host_files`)."""

from __future__ import annotations

import errno
import io
import os
import stat
from collections.abc import Iterator
from typing import Any, Final, Self

from gostore.sim.host_files import FIRST_DESCRIPTOR, HostFiles

_CREATION: Final = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}


class _RawFile(io.RawIOBase):
    """An unbuffered simulated file. Python's own buffers lie above it, so a crash loses what was not flushed."""

    def __init__(self, files: HostFiles, fd: int, name: Any, mode: str, *, closefd: bool) -> None:
        self._files, self._fd, self._closefd = files, fd, closefd
        self.name, self.mode = name, mode

    def fileno(self) -> int:
        return self._fd

    def readable(self) -> bool:
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        return "r" not in self.mode or "+" in self.mode

    def seekable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        data = self._files.read(self._fd, len(view))
        view[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        # The garbage collector flushes the buffers of a dead process, which must not reach the disk.
        return len(data) if self._files.has_ended else self._files.write(self._fd, data)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return self._files.lseek(self._fd, offset, whence)

    def truncate(self, size: int | None = None) -> int:
        self._files.ftruncate(self._fd, size := self.tell() if size is None else size)
        return size

    def close(self) -> None:
        if self._closefd:
            self._files.descriptors.pop(self._fd, None)
        super().close()


def open_file(
    files: HostFiles, file: Any, mode: str = "r", buffering: int = -1, encoding: str | None = None,
    errors: str | None = None, newline: str | None = None, closefd: bool = True, opener: Any = None,
) -> Any:  # fmt: skip
    """Open a file like the built-in ``open``. Return ``NotImplemented`` if it is a real file that is only read."""
    kinds = [kind for kind in _CREATION if kind in mode]
    if len(kinds) != 1 or not set(mode) <= set("rwxabt+") or {"b", "t"} <= set(mode):
        raise ValueError(f"invalid mode: {mode!r}")
    flags = _CREATION[kinds[0]] | (os.O_RDWR if "+" in mode else os.O_RDONLY if "r" in mode else os.O_WRONLY)
    fd = file if isinstance(file, int) else (opener or files.open)(os.fspath(file), flags)
    if fd is NotImplemented or fd < FIRST_DESCRIPTOR:
        is_opened = fd is not NotImplemented and fd is not file
        return open(fd, mode, buffering, encoding, errors, newline) if is_opened else NotImplemented
    name = file if isinstance(file, int) else os.fspath(file)
    if stat.S_ISDIR(files.stat(fd).st_mode):
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), name)
    raw = _RawFile(files, fd, name, mode, closefd=closefd)
    if "a" in mode:
        raw.seek(0, os.SEEK_END)
    if buffering == 0 and "b" in mode:
        return raw
    buffered: Any = io.BufferedRandom if "+" in mode else io.BufferedReader if "r" in mode else io.BufferedWriter
    stream = buffered(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if "b" in mode:
        return stream
    text = io.TextIOWrapper(stream, encoding or "utf-8", errors, newline, line_buffering=buffering == 1)
    vars(text)["mode"] = mode
    return text


class _DirectoryEntry:
    """An entry of a simulated directory, with the interface of ``os.DirEntry``."""

    def __init__(self, files: HostFiles, directory: Any, name: str) -> None:
        self._files, self._dir_fd = files, directory if isinstance(directory, int) else None
        self.name = name
        self.path = name if isinstance(directory, int) else os.path.join(os.fsdecode(directory), name)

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
