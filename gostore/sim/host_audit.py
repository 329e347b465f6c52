"""The last line of a host's isolation: an audit hook (PEP 578) that refuses every change to the real machine.

Patches replace a function under its name, so code that holds the original can get past them. CPython raises an audit
event inside the original itself, however it was obtained. A hook cannot be removed; this one is added when hosts first
run, and does nothing unless the calling thread is running the code of a host.
"""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable
from typing import Any, Final

from gostore.sim.determinism_guard import forbid
from gostore.sim.host_files import DEVICES
from gostore.sim.host_loop import HostLoop

_EFFECTS: Final = {
    "would change the real disk": (
        "open os.remove os.rename os.mkdir os.rmdir os.truncate os.link os.symlink os.chmod os.chown os.chflags "
        "os.utime os.setxattr os.removexattr sqlite3.connect _winapi.CreateFile _winapi.CreateJunction"
    ),
    "would use the real network": (
        "socket.bind socket.connect socket.sendto socket.sendmsg socket.getaddrinfo socket.gethostbyname "
        "socket.gethostbyaddr socket.getnameinfo socket.sethostname syslog.syslog"
    ),
    "would start or change a real process": (
        "subprocess.Popen os.system os.exec os.fork os.forkpty os.posix_spawn os.spawn os.startfile os.kill os.killpg "
        "os.chdir signal.pthread_kill _winapi.CreateProcess _posixsubprocess.fork_exec"
    ),
}
_EFFECT_OF: Final = {event: effect for effect, events in _EFFECTS.items() for event in events.split()}

_CHANGING_FLAGS: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_BYTECODE_WRITERS: Final = ("importlib._bootstrap_external", "_frozen_importlib_external", "_pytest.assertion.rewrite")
"""The modules that write ``__pycache__``. That is the interpreter's work, and no program can observe it."""


def _is_harmless(event: str, args: tuple[Any, ...]) -> bool:
    if event == "open":
        path, _, flags = args
        return not flags & _CHANGING_FLAGS or path in (1, 2, *DEVICES)
    return event == "sqlite3.connect" and args[0] == ":memory:"


def _caches_bytecode() -> bool:
    frame = sys._getframe(2)
    while frame.f_back is not None and frame.f_globals.get("__name__") in ("os", "gostore.sim.host_patches"):
        frame = frame.f_back
    return frame.f_globals.get("__name__") in _BYTECODE_WRITERS


@functools.cache
def add_hook(running_host: Callable[[], HostLoop | None]) -> None:
    """Refuse changes to the real machine whenever ``running_host()`` returns a host that has a simulated disk."""

    def hook(event: str, args: tuple[Any, ...]) -> None:
        if event not in _EFFECT_OF or (loop := running_host()) is None or loop.files is None:
            return
        if not _is_harmless(event, args) and not _caches_bytecode():
            call = f"{event}({', '.join(f'{arg!r:.200}' for arg in args[:2])})"
            forbid(f"{call} {_EFFECT_OF[event]}; this way of calling it is not simulated", loop.scheduler)

    sys.addaudithook(hook)
