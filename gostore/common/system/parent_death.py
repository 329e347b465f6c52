"""Makes a child process exit when its parent dies, even if the parent is killed or the child is stopped."""

from __future__ import annotations

import functools
import os
import sys
import threading

from gostore.common.system import libc
from gostore.common.system.original_functions import sleep
from gostore.common.system.platforms import LINUX, WINDOWS

PR_SET_PDEATHSIG = 1
STATUS_ORPHANED = 71

POLL_S = 0.1
"""The interval at which a pipe is checked where the system cannot wait for its closing alone, in seconds."""

_SIGKILL = 9

_prctl = libc.function("prctl")
"""The C library's ``prctl``, or None. It is loaded in the parent, so that a forked child need not load it."""


def prctl(option: int, argument: int) -> bool:
    """Call Linux's ``prctl`` and return whether it succeeded. Returns False on other systems."""
    return _prctl is not None and _prctl(option, argument, 0, 0, 0) == 0


def die_with_parent(parent: int, life_fd: int) -> None:
    """Make this process exit when its parent dies. ``parent`` is the parent's process id, obtained in the parent.

    ``life_fd`` is the read end of a pipe whose write end only the parent holds. Without ``PR_SET_PDEATHSIG``, a thread
    waits for that pipe to close; a stopped child then exits only once it is continued.
    """
    if request_death_signal(parent):
        os.close(life_fd)
    else:
        exit_when_pipe_closes(life_fd)


def request_death_signal(parent: int) -> bool:
    """Ask Linux to kill this process when its parent dies, and return whether it will. Other systems cannot."""
    if not prctl(PR_SET_PDEATHSIG, _SIGKILL):
        return False
    if is_orphan(parent):  # The parent died before the prctl call.
        os._exit(STATUS_ORPHANED)
    return True


def is_orphan(parent: int) -> bool:
    """Return whether the process that started this one, whose id is ``parent``, has exited."""
    if WINDOWS:  # It does not reparent orphans.
        import psutil

        return not psutil.pid_exists(parent)
    return os.getppid() != parent


def exit_when_pipe_closes(pipe: int) -> None:
    """Start a thread that terminates this process as soon as all write ends of the pipe are closed.

    The thread reads nothing, so the pipe may carry data. Windows reports the closing only after all data has been read;
    the parent should therefore also call :func:`kill_with_this_process`.
    """

    def watch() -> None:
        _wait_closed(pipe)
        os._exit(STATUS_ORPHANED)

    threading.Thread(target=watch, name="lifeline", daemon=True).start()


if sys.platform == "win32":
    import _winapi
    import msvcrt

    from gostore.common.system.process.windows_job import Job

    _own_job = functools.cache(Job)

    def kill_with_this_process(pid: int) -> None:
        """Have the system kill a process and its future descendants when this process dies. Raises ``OSError``.

        With this process's own id, it covers all children that are started later, from their first instruction.
        """
        _own_job().add(pid)

    def _wait_closed(pipe: int) -> None:
        try:
            while True:  # Ends with the parent.
                _winapi.PeekNamedPipe(msvcrt.get_osfhandle(pipe))
                sleep(POLL_S)
        except OSError:
            return

else:
    import select

    def kill_with_this_process(pid: int) -> None:
        """Do nothing: on POSIX systems, the child itself arranges to exit with its parent."""

    def _wait_closed(pipe: int) -> None:
        watched = select.poll()
        # Linux reports a hang-up even with an empty event mask. Apple's poll does so only to a reader.
        watched.register(pipe, 0 if LINUX else select.POLLIN)
        while not any(events & (select.POLLHUP | select.POLLERR | select.POLLNVAL) for _, events in watched.poll()):
            sleep(POLL_S)  # There is data, which another thread will read.
