"""Locks on open files, which the system releases when the descriptor is closed or its process dies.

POSIX systems use ``flock``. Windows uses the filelock package, which locks the first byte of
the file. That byte cannot be read through another descriptor, so lock a separate file and not the data itself.
(filelock takes the same lock on POSIX, but importing it would delay every launch by 80 ms.)
"""

from __future__ import annotations

import contextlib
import errno
import os
import sys
from collections.abc import Sequence
from typing import Final

from gostore.common.system.files.binary_io import open_file, read_at
from gostore.common.system.original_functions import sleep

PROBE_RETRIES: Final = 3
"""How often :func:`open_locked` tries again, in case another process holds the lock only for :func:`is_locked`."""

PROBE_PAUSE_S: Final = 0.01

if sys.platform == "win32":
    _HOLDER_OFFSET: Final = 1

    def lock(descriptor: int, *, wait: bool = False, is_shared: bool = False) -> None:
        """Lock a file, always exclusively. Without ``wait``, raises ``BlockingIOError`` if it is locked already."""
        import filelock

        if not filelock.lock_descriptor(descriptor, blocking=wait):
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))

    def unlock(descriptor: int) -> None:
        """Release a lock at once. After ``os.close`` alone, Windows may take some time to do so."""
        import filelock

        filelock.unlock_descriptor(descriptor)

else:
    _HOLDER_OFFSET: Final = 0

    def lock(descriptor: int, *, wait: bool = False, is_shared: bool = False) -> None:
        """Lock a file. Without ``wait``, raises ``BlockingIOError`` if it has a conflicting lock already."""
        import fcntl

        try:
            fcntl.flock(descriptor, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | (0 if wait else fcntl.LOCK_NB))
        except PermissionError as error:  # Some network file systems report a conflict in this way.
            if error.errno != errno.EACCES:
                raise
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN)) from None

    def unlock(descriptor: int) -> None:
        """Release a lock at once, even if a forked process holds a copy of the descriptor."""
        import fcntl

        fcntl.flock(descriptor, fcntl.LOCK_UN)


def is_same_file(path: str | os.PathLike[str], status: os.stat_result) -> bool:
    """Return whether ``path`` still leads to the lock file with this status. While it is open, its inode is unique."""
    try:
        return os.path.samestat(os.stat(path), status)
    except FileNotFoundError, NotADirectoryError:
        return False


def open_locked(path: str | os.PathLike[str]) -> int:
    """Open or create a lock file, lock it and return its descriptor, which :func:`release` closes.

    Raises ``OSError``, in particular ``BlockingIOError`` if the file is locked already.
    """
    descriptor = open_file(path, os.O_RDWR | os.O_CREAT)
    try:
        for _ in range(PROBE_RETRIES):
            with contextlib.suppress(BlockingIOError):
                lock(descriptor)
                return descriptor
            sleep(PROBE_PAUSE_S)
        lock(descriptor)
    except OSError as error:
        os.close(descriptor)
        error.filename = os.fspath(path)
        raise
    return descriptor


def release(descriptor: int) -> None:
    """Unlock and close a descriptor from :func:`open_locked`."""
    try:
        unlock(descriptor)
    finally:
        os.close(descriptor)


def is_locked(path: str | os.PathLike[str]) -> bool:
    """Return whether a lock file is locked. A missing or unreadable file is not. The test briefly takes the lock."""
    try:
        descriptor = open_file(path, os.O_RDONLY)
    except OSError:
        return False
    try:
        # Concurrent tests must not see each other, and NFS locks a file exclusively only if it is open for writing.
        lock(descriptor, is_shared=True)
        unlock(descriptor)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    finally:
        os.close(descriptor)
    return False


def any_locked(paths: Sequence[str | os.PathLike[str]]) -> bool:
    """Return whether a process of this machine has locked one of the files. On Linux, the test takes no lock."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError), open("/proc/locks", encoding="ascii") as table:
            held = set(table.read().split())
            for path in paths:
                with contextlib.suppress(OSError):
                    status = os.stat(path)
                    if f"{os.major(status.st_dev):02x}:{os.minor(status.st_dev):02x}:{status.st_ino}" in held:
                        return True
            return False
    return any(map(is_locked, paths))


def record_holder(descriptor: int) -> None:
    """Write this process's id into the lock file that it holds. It only serves messages, so a full disk is ignored."""
    with contextlib.suppress(OSError):
        os.ftruncate(descriptor, 0)
        os.lseek(descriptor, 0, os.SEEK_SET)
        os.write(descriptor, b" " * _HOLDER_OFFSET + b"%d\n" % os.getpid())


def recorded_holder(path: str | os.PathLike[str]) -> int | None:
    """Return the process id that :func:`record_holder` wrote into a lock file, or None if there is none."""
    try:
        descriptor = open_file(path, os.O_RDONLY)
        try:
            return int(read_at(descriptor, 32, _HOLDER_OFFSET))
        finally:
            os.close(descriptor)
    except OSError, ValueError:
        return None
