"""Permissions, symbolic links and the kinds of local files, translated to their POSIX meaning.

Windows has a read-only attribute instead of permission bits, and lets only privileged users create symbolic links.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
from typing import IO, Any, Final

from gostore.common.system.files.local_paths import plain_path
from gostore.common.system.platforms import WINDOWS

NO_LINKS: Final = "this user may not create symbolic links; turn on Developer Mode in the settings of Windows"

_PRIVILEGE_NOT_HELD: Final = 1314
_JUNCTION: Final = 0xA000_0003

_GET_GENERATION: Final = 0x80087601
"""The request number of Linux's ``FS_IOC_GETVERSION`` ioctl on 64-bit machines, which reads an inode's generation."""


def permission_bits(status: os.stat_result) -> int:
    """Return a file's permissions. On Windows they are 755, 644 or 444, so that a copy elsewhere is not open to all."""
    if not WINDOWS:
        return status.st_mode & 0o777
    if stat.S_ISDIR(status.st_mode):
        return 0o755
    return 0o644 if status.st_mode & stat.S_IWRITE else 0o444


def has_permissions(status: os.stat_result, bits: int | None) -> bool:
    """Return whether a file has the permissions ``bits``, as far as this system can represent them."""
    if not WINDOWS or bits is None:
        return permission_bits(status) == bits
    return stat.S_ISDIR(status.st_mode) or not (status.st_mode ^ bits) & stat.S_IWRITE


def is_link(status: os.stat_result) -> bool:
    """Return whether the result of ``lstat`` describes a symbolic link, or a junction on Windows."""
    return stat.S_ISLNK(status.st_mode) or (WINDOWS and getattr(status, "st_reparse_tag", 0) == _JUNCTION)


def read_link(path: bytes) -> bytes:
    """Return the target of a symbolic link, with slashes as separators. Raises ``OSError``."""
    target = os.readlink(path)
    return os.fsencode(plain_path(os.fsdecode(target)).replace("\\", "/")) if WINDOWS else target


def create_link(target: bytes, path: bytes) -> None:
    """Create a symbolic link at ``path``. Raises ``OSError``, with advice if Windows denies the privilege."""
    try:
        os.symlink(target.replace(b"/", os.fsencode(os.sep)), path)
    except ValueError:  # The target has a NUL, or on Windows bytes that are not UTF-8.
        raise OSError(errno.EINVAL, "this system does not allow the link's target") from None
    except OSError as error:
        if getattr(error, "winerror", None) == _PRIVILEGE_NOT_HELD:
            raise PermissionError(errno.EPERM, NO_LINKS) from None
        raise
    if WINDOWS and not os.path.lexists(path):  # Wine reports success and does nothing.
        raise OSError(errno.ENOTSUP, "this disk does not support symbolic links")


def is_seekable(file: IO[Any]) -> bool:
    """Return whether an open file can be rewound. On Windows, ``seekable()`` is true even for pipes."""
    if not file.seekable():
        return False
    try:
        return not WINDOWS or stat.S_ISREG(os.fstat(file.fileno()).st_mode)
    except OSError, AttributeError:  # The file is in memory.
        return True


def inode_generation(file: str | os.PathLike[str]) -> int:
    """Return the inode generation of ``file``, or 0 if the operating system or file system does not provide one."""
    if sys.platform == "linux":
        import fcntl

        descriptor = os.open(file, os.O_RDONLY)
        try:
            return int.from_bytes(fcntl.ioctl(descriptor, _GET_GENERATION, bytes(8))[:4], sys.byteorder)
        except OSError:
            return 0
        finally:
            os.close(descriptor)
    else:
        return 0
