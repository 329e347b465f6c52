"""Starts child interpreters that are detached from the terminal, and whose process id is that of the interpreter."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Any


def start_detached(
    command: Sequence[str], *, env: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[bytes]:
    """Start a process like ``subprocess.Popen``, out of reach of Ctrl-C in a terminal or an interrupt in a notebook.

    On POSIX systems, it leads a new session. On Windows, it has a hidden console of its own.
    """
    if sys.platform == "win32":
        options["creationflags"] = subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW
    else:
        options["start_new_session"] = True
    return start_process(command, env=env, **options)


def start_process(
    command: Sequence[str], *, env: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[bytes]:
    """Start a process like ``subprocess.Popen``. If it is this Python, bypass the launcher of a Windows venv.

    That ``python.exe`` only starts the real interpreter and waits for it, so pausing or measuring it would miss the
    interpreter. ``multiprocessing`` avoids it in the same way.
    """
    if sys.platform == "win32":
        base: str = getattr(sys, "_base_executable", sys.executable)
        if command[0] == sys.executable != base:
            command = [base, *command[1:]]
            env = {**(os.environ if env is None else env), "__PYVENV_LAUNCHER__": sys.executable}
    return subprocess.Popen(command, env=env, **options)
