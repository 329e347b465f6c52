"""Makes a child process exit when its parent dies, even if the parent is killed or the child is stopped."""

from __future__ import annotations

import os
import select
import signal
import threading

from gostore.system import libc

PR_SET_PDEATHSIG = 1
STATUS_ORPHANED = 71


_prctl = libc.function("prctl")
"""The C library's ``prctl``, or None. It is loaded in the parent, so that a forked child need not load it."""


def prctl(option: int, argument: int) -> bool:
    """Call Linux's ``prctl`` and return whether it succeeded. Returns False on other systems."""
    return _prctl is not None and _prctl(option, argument, 0, 0, 0) == 0


def die_with_parent(parent: int, life_fd: int) -> None:
    """Make this process exit when its parent dies. ``parent`` is the parent's process id, obtained before the fork.

    ``life_fd`` is the read end of a pipe whose write end only the parent holds. Without ``PR_SET_PDEATHSIG``, a thread
    waits for that pipe to close; a stopped child then exits only once it is continued.
    """
    if prctl(PR_SET_PDEATHSIG, signal.SIGKILL):
        # The parent may have died before the prctl call.
        if os.getppid() != parent:
            os._exit(STATUS_ORPHANED)
        os.close(life_fd)
    else:
        exit_when_pipe_closes(life_fd)


def exit_when_pipe_closes(pipe: int) -> None:
    """Start a thread that terminates this process as soon as all write ends of the pipe are closed."""
    watched = select.poll()
    watched.register(pipe, 0)  # A hang-up is reported even with an empty event mask.

    def watch() -> None:
        watched.poll()
        os._exit(STATUS_ORPHANED)

    threading.Thread(target=watch, name="lifeline", daemon=True).start()
