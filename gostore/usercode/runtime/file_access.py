"""Notices when a module that a simulated node has imported uses the real disk, which all nodes and runs share.

An audit hook sees each access, also through ``pathlib`` or ``sqlite3``. It slows the interpreter down a little and
cannot be removed, so it is installed only once such a module has a means to reach a file.
"""

from __future__ import annotations

import builtins
import functools
import sys
from types import FrameType
from typing import Any, Final

FILE_MODULES: Final = ("os", "pathlib", "shutil", "tempfile", "io", "sqlite3", "shelve", "dbm", "glob", "fileinput")
INDIRECT_MODULES: Final = ("gzip", "bz2", "lzma", "zipfile", "tarfile", "codecs", "configparser", "numpy")
"""The modules that exist to use files, and others that open a file if they are given its name."""

ON_FILE: Final = "__on_file__"
"""The builtin of a node's code that is called with the modules on the stack, and the path of the file that they use."""

_EVENTS: Final = frozenset(
    {"open", "sqlite3.connect", "os.listdir", "os.scandir", "os.mkdir", "os.remove", "os.rename"}
)
_UNRELATED: Final = ("gostore", "importlib", "_frozen_importlib", "_frozen_importlib_external", "linecache")
"""The packages that read source code, which is no state of the node."""


@functools.cache
def watch_files() -> None:
    """Install the audit hook, once."""
    sys.addaudithook(_on_event)


def watched_open(*args: Any, **options: Any) -> Any:
    """Open a file as the builtin ``open`` does, with the hook installed."""
    watch_files()
    return builtins.open(*args, **options)


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS or isinstance(arguments[0], int | None):  # An integer is a descriptor that is open already.
        return
    path = str(arguments[0])
    if path in (":memory:", "/dev/null", "nul"):
        return
    frame: FrameType | None = sys._getframe().f_back
    modules = []  # The nodes may share a stateless class, whose frames then have the program's builtins.
    while frame is not None:
        name = str(frame.f_globals.get("__name__"))
        modules.append(name)
        if report := frame.f_builtins.get(ON_FILE):
            report(modules, path)
            return
        if name.partition(".")[0] in _UNRELATED and frame.f_code is not watched_open.__code__:
            return
        frame = frame.f_back
