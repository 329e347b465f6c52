"""Paths on the local disk, with the restrictions of Windows: reserved names, and a limit of 260 characters.

See "Naming Files, Paths, and Namespaces" in the Win32 documentation. A launch imports this module first of all, so its
imports are small.
"""

from __future__ import annotations

import ntpath
import os
import re
import stat
from contextlib import suppress
from typing import AnyStr, Final

from gostore.common.system.files.durability import SHARING_DELAYS_S
from gostore.common.system.original_functions import sleep
from gostore.common.system.platforms import WINDOWS

PATH_LENGTH_MAX: Final = 247
"""The longest path of a directory that Windows accepts without the prefix for extended-length paths."""

_EXTENDED: Final = "\\\\?\\"
_EXTENDED_SHARE: Final = "\\\\?\\UNC\\"
_DEVICE: Final = "\\\\.\\"

_FORBIDDEN: Final = r'(?i)[\x00-\x1f<>:"\\|?*]|[. ]\Z|\A(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|\Z)'


def is_forbidden_on_windows(name: str) -> bool:
    """Return whether Windows would refuse a file name or take it for something else: a device, a stream or a path."""
    return re.search(_FORBIDDEN, name) is not None


def is_forbidden_name(name: str | bytes) -> bool:
    """Return whether this system forbids a file name on every disk. Windows also forbids bytes that are not UTF-8."""
    if not WINDOWS:
        return False
    try:
        return is_forbidden_on_windows(name if isinstance(name, str) else name.decode())
    except UnicodeDecodeError:
        return True


def extended_path[AnyStr: (bytes, str)](path: AnyStr) -> AnyStr:
    """Return a form of the path below which paths of any length work. Only Windows needs another form.

    Windows does not normalize such a path, so append only single names to it, with ``os.path.join``.
    """
    if not WINDOWS:
        return path
    text = ntpath.abspath(os.fsdecode(path))
    if not text.startswith((_EXTENDED, _DEVICE)):
        text = _EXTENDED_SHARE + text[2:] if text.startswith("\\\\") else _EXTENDED + text
    return text if isinstance(path, str) else os.fsencode(text)


def long_path[AnyStr: (bytes, str)](path: AnyStr, room: int = 0) -> AnyStr:
    """Return :func:`extended_path` if the path plus ``room`` characters is too long for Windows, or else the path."""
    return extended_path(path) if WINDOWS and len(ntpath.abspath(path)) + room > PATH_LENGTH_MAX else path


def expand_home(path: str | os.PathLike[str]) -> str:
    """Replace a leading ``~`` or ``~user`` in a user's path with that home directory."""
    return os.path.expanduser(os.fspath(path))


def plain_path(path: str) -> str:
    """Undo :func:`extended_path`, for a message."""
    if WINDOWS and path.startswith(_EXTENDED_SHARE):
        return "\\\\" + path.removeprefix(_EXTENDED_SHARE)
    return path.removeprefix(_EXTENDED) if WINDOWS else path


def temporary_folder() -> str:
    """Return the directory for temporary files. POSIX systems spare the dozen imports that ``tempfile`` would cost."""
    if WINDOWS:
        import tempfile

        return tempfile.gettempdir()
    return os.environ.get("TMPDIR") or "/tmp"  # noqa: S108 - the usual default of TMPDIR


def allow_removal(path: str | bytes) -> None:
    """Clear the read-only attribute, with which Windows neither removes nor replaces a file or directory."""
    if WINDOWS:
        with suppress(OSError):
            if not os.lstat(path).st_mode & stat.S_IWRITE:
                os.chmod(path, stat.S_IWRITE)


def remove_tree(path: str | os.PathLike[str]) -> None:
    """Delete a directory tree as far as possible. On Windows, wait briefly for files that are still open."""
    import shutil

    root = extended_path(os.fspath(path))
    shutil.rmtree(root, ignore_errors=True)
    if not WINDOWS:
        return
    for delay_s in SHARING_DELAYS_S:
        if not os.path.lexists(root):
            return
        sleep(delay_s)
        shutil.rmtree(root, ignore_errors=True)
