"""Makes file contents and directory entries survive a power failure, by the means that each system documents.

=======  ====================  ===================================================================
system   contents              created, renamed and removed entries
=======  ====================  ===================================================================
Linux    ``fdatasync``         ``fsync`` of the directory
macOS    ``F_FULLFSYNC``       ``F_FULLFSYNC`` of the directory
Windows  ``FlushFileBuffers``  ``FlushFileBuffers`` of the directory, ``MOVEFILE_WRITE_THROUGH``
=======  ====================  ===================================================================
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import IO, Final

from gostore.common.system.files.binary_io import open_directory
from gostore.common.system.original_functions import sleep

_UNSUPPORTED: Final = (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.ENOSYS)
"""The error numbers that mean a file system does not support syncing. A failed sync gives others (EIO, ENOSPC)."""

SHARING_DELAYS_S: Final = (0.001, 0.004, 0.015, 0.03, 0.05, 0.1, 0.2, 0.2, 0.4)
"""The pauses between attempts to rename or remove a file that another program has open on Windows: 1 s in total.

Virus scanners and the search indexer open new files for a few milliseconds.
"""

_SHARING_ERRORS: Final = (5, 32)
"""``ERROR_ACCESS_DENIED`` and ``ERROR_SHARING_VIOLATION``."""

_flush_drive = True


def skip_drive_flush() -> None:
    """Declare that this process writes only temporary data, which need not survive a power failure.

    On macOS, syncs then use plain ``fsync`` and save the 5 to 20 ms of ``F_FULLFSYNC``. Other systems are unaffected.
    """
    global _flush_drive  # noqa: PLW0603 - a property of the process
    _flush_drive = False


if sys.platform == "win32":
    import msvcrt
    from ctypes import wintypes

    from gostore.common.system import win32

    _REPLACE_EXISTING = 1
    _WRITE_THROUGH = 8
    _CANNOT_FLUSH: Final = (1, 5, 50, 87)
    """The errors with which FAT and network drives refuse to flush a directory."""

    _flush = win32.function("kernel32", "FlushFileBuffers", wintypes.BOOL, wintypes.HANDLE)
    _move_file = win32.function(
        "kernel32", "MoveFileExW", wintypes.BOOL, wintypes.LPCWSTR, wintypes.LPCWSTR, wintypes.DWORD
    )

    def sync_file(descriptor: int) -> None:
        """Wait until the contents of an open file are durable. Raises ``OSError``."""
        if not _flush(msvcrt.get_osfhandle(descriptor)):  # os.fsync would report even a full disk as EBADF.
            raise win32.last_error()

    def _sync_entries(descriptor: int) -> None:
        try:
            sync_file(descriptor)
        except OSError as error:
            if error.winerror not in _CANNOT_FLUSH:
                raise

    def _replace(old: str | os.PathLike[str], new: str | os.PathLike[str]) -> None:
        if not _move_file(os.fspath(old), os.fspath(new), _REPLACE_EXISTING | _WRITE_THROUGH):
            raise win32.last_error(os.fspath(old))

else:

    def sync_file(descriptor: int) -> None:
        """Wait until the contents of an open file are durable. Raises ``OSError``."""
        _sync(descriptor, getattr(os, "fdatasync", os.fsync))

    def _sync_entries(descriptor: int) -> None:
        _sync(descriptor, os.fsync)

    def _sync(descriptor: int, usual: Callable[[int], None]) -> None:
        """Sync with ``usual``, except on macOS, where that would leave the data in the drive's cache."""
        import fcntl  # A browser lacks it.

        if not hasattr(fcntl, "F_FULLFSYNC"):
            return usual(descriptor)
        if _flush_drive:
            try:
                fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
                return None
            except OSError as error:
                if error.errno not in _UNSUPPORTED:  # Network disks offer nothing stronger than fsync.
                    raise
        return os.fsync(descriptor)

    def _replace(old: str | os.PathLike[str], new: str | os.PathLike[str]) -> None:
        os.replace(old, new)


@contextmanager
def _tolerating_no_sync() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise


def sync_and_close_directory(descriptor: int) -> None:
    """Sync and close an open directory. Tolerate file systems that cannot sync directories, such as shared folders."""
    try:
        with _tolerating_no_sync():
            _sync_entries(descriptor)
    finally:
        os.close(descriptor)


def sync_user_file(file: IO[bytes]) -> None:
    """Flush and sync a file at a path of the user's choice, as far as its file system can. Raises ``OSError``."""
    file.flush()
    if sys.platform != "emscripten":  # A browser's files are in memory.
        with _tolerating_no_sync():
            sync_file(file.fileno())


def sync_user_directory(path: bytes) -> None:
    """Sync a directory of the user's choice, unless the user may only write to it. Raises ``OSError``."""
    if sys.platform != "emscripten":
        with suppress(PermissionError):
            sync_directory(os.fsdecode(path))


def create_directories(path: bytes, mode: int = 0o777) -> None:
    """Create a directory with ``mode``, and its missing parents, durably. Raises ``OSError``."""
    missing = [path]
    while not os.path.exists(parent := os.path.dirname(os.path.abspath(missing[-1]))) and parent != missing[-1]:
        missing.append(parent)
    os.makedirs(path, mode, exist_ok=True)
    for created in missing:
        sync_user_directory(os.path.dirname(os.path.abspath(created)))


def sync_directory(path: str | os.PathLike[str]) -> None:
    """Sync a directory, making the creation, renaming and removal of its files durable. Raises ``OSError``."""
    try:
        descriptor = open_directory(path)
    except PermissionError as error:
        # Windows lets users create folders in some directories, such as C:\, that they cannot open for writing.
        if getattr(error, "winerror", None) is None:
            raise
    else:
        sync_and_close_directory(descriptor)


def _retry_while_shared(operation: Callable[[], None]) -> None:
    for delay_s in SHARING_DELAYS_S:
        try:
            return operation()
        except PermissionError as error:
            if getattr(error, "winerror", None) not in _SHARING_ERRORS:
                raise
        sleep(delay_s)
    return operation()


def replace(old: str | os.PathLike[str], new: str | os.PathLike[str]) -> None:
    """Rename a file atomically, like ``os.replace``. Close ``new`` first: Windows replaces no file that is open."""
    _retry_while_shared(lambda: _replace(old, new))


def remove(path: str | os.PathLike[str]) -> None:
    """Remove a file like ``os.unlink``, waiting briefly if another program has it open on Windows."""
    _retry_while_shared(lambda: os.unlink(path))
