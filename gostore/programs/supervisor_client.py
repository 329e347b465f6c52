"""The client of the supervisor process (:mod:`gostore.programs.supervisor`) that runs a cluster's external programs."""

from __future__ import annotations

import contextlib
import signal
import socket
import subprocess
import sys
import threading
import weakref
from collections.abc import Sequence
from typing import Any, Final

from gostore.core.errors import GoStoreError
from gostore.programs.process import ProgramProcess
from gostore.programs.supervisor import receive, send
from gostore.system.descriptors import connections_max
from gostore.usercode.module_origin import on_first_import

SUPERVISOR_EXITED: Final = "the supervisor process of the programs has exited"


class ProgramError(GoStoreError):
    """An external program could not be started, violated the protocol, or exited."""

    code = "program_error"


class SupervisorClient:
    """Starts and kills the external programs of one cluster by sending commands to a supervisor process.

    The supervisor starts with the first program. It exits when the cluster is closed or this process exits.
    """

    def __init__(self) -> None:
        self.requests: dict[tuple[str, int], int] = {}
        """Maps (client, msg_id) to the number of a pending request. All nodes share this table, because one node may
        reply to a request that another node forwarded.
        """
        self.node_names: set[str] = set()
        """The nodes that have ever run the program. A restarted node may still send to one that has left since."""
        self.goes_on = False
        """Whether a program has printed output without receiving input. Such a run is not exactly reproducible."""
        self.watched = True
        """Whether the operating system has allowed idle detection for every program so far."""
        self._supervisor: socket.socket | None = None
        self._numbers = 0
        self._lock = threading.Lock()
        self._finalizer: Any = None

    def start(self, command: Sequence[str], directory: str, log: str, now_s: float) -> tuple[int, str, ProgramProcess]:
        """Start a program and return its number, its working directory and a handle to its process.

        The program runs in ``directory`` if that exists, otherwise in a temporary directory. ``log`` is the file for
        its stderr; if it is empty, a temporary file is used. Raises :class:`ProgramError`.
        """
        if self._supervisor is None:
            self._start_supervisor()
        assert self._supervisor is not None
        self._numbers = number = self._numbers + 1
        with self._lock:
            pid, working_dir, log, error = self._call("start", number, command, directory, log)
            if error:
                raise ProgramError(f"{command[0]} {error}")
            _, pipes, _, _ = socket.recv_fds(self._supervisor, 1, 2)
        return number, working_dir, ProgramProcess(pid, pipes[0], pipes[1], log, now_s)

    def how_ended(self, number: int) -> str:
        """Describe, for an error message, how a program that has closed its stdout terminated."""
        with self._lock:
            status = self._call("status", number)
        if status is None:
            return "has closed its standard output"
        return f"was ended by {signal.Signals(-status).name}" if status < 0 else f"has ended with status {status}"

    def kill(self, number: int) -> None:
        """Have the supervisor process kill a node's external program and all its descendants."""
        if self._supervisor is not None:
            with self._lock:
                self._call("kill", number)

    def close(self) -> None:
        """Kill all programs and delete their temporary files. Calling it again has no effect."""
        if self._finalizer is not None:
            self._finalizer()
            self._supervisor = None

    def _start_supervisor(self) -> None:
        connections_max()  # raises the limit on open files: each program needs several descriptors
        with contextlib.ExitStack() as stack:
            for enter in on_first_import:  # a simulation forbids starting processes; allow this one
                stack.enter_context(enter())
            self._supervisor, other = socket.socketpair()
            with other:
                process = subprocess.Popen(
                    [sys.executable, "-P", "-m", "gostore.programs.supervisor", str(other.fileno())],
                    pass_fds=[other.fileno()], stdin=subprocess.DEVNULL, start_new_session=True,
                )  # fmt: skip
        self._finalizer = weakref.finalize(self, _close, process, self._supervisor)

    def _call(self, *command_parts: Any) -> Any:
        assert self._supervisor is not None
        try:
            send(self._supervisor, command_parts)
            return receive(self._supervisor)
        except (EOFError, OSError):
            raise ProgramError(SUPERVISOR_EXITED) from None


def _close(process: subprocess.Popen[bytes], keeper: socket.socket) -> None:
    keeper.close()
    process.wait()
