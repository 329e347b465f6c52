"""The supervisor process, which starts a cluster's external programs and kills them with all their descendants.

The cluster's process sends commands over a socket (:mod:`gostore.programs.supervisor_client`). It receives the pipes of
each program, so messages do not pass through the supervisor. When the socket closes for any reason, the supervisor
kills every program and its children.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Final

import msgpack

from gostore.system import pipe_framing
from gostore.system.parent_death import PR_SET_PDEATHSIG, prctl
from gostore.system.process.usage import descendants

END_S: Final = 1.0
"""Seconds to wait for a program to exit after it has closed its stdout."""

_PR_SET_CHILD_SUBREAPER: Final = 36


class ProgramSupervisor:
    """Supervises the processes of all external programs of one cluster. A number identifies each program."""

    def __init__(self) -> None:
        self._programs: dict[int, subprocess.Popen[bytes]] = {}
        self._root = Path(tempfile.mkdtemp(prefix="gostore-programs-"))

    def start(self, number: int, command: list[str], directory: str, log: str) -> tuple[int, str, str, str]:
        """Start a program and return (process id, working directory, path of its stderr log, error message).

        If the program cannot be started, the process id is 0. Otherwise the error message is empty.
        """
        working_dir = directory if directory and Path(directory).is_dir() else str(self._root / f"{number}")
        log = log or str(self._root / f"{number}.log")
        Path(working_dir).mkdir(parents=True, exist_ok=True)
        try:
            with open(log, "ab") as errors:
                # `preexec_fn` is safe here: this process has no other thread that could hold a lock during the fork.
                process = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, cwd=working_dir, bufsize=0,
                    start_new_session=True, preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL),  # noqa: PLW1509
                )  # fmt: skip
        except OSError as error:
            return 0, working_dir, log, f"cannot be started: {error.strerror or error}"
        self._programs[number] = process
        return process.pid, working_dir, log, ""

    def pass_pipes(self, number: int, to: socket.socket) -> None:
        """Send the descriptors of a program's stdin and stdout pipes over the socket ``to``, then close them here."""
        pipes = [pipe for pipe in (self._programs[number].stdin, self._programs[number].stdout) if pipe is not None]
        socket.send_fds(to, [b"."], [pipe.fileno() for pipe in pipes])
        for pipe in pipes:
            pipe.close()

    def status(self, number: int) -> int | None:
        """Return the exit status of a program that has closed its stdout, or None if it does not exit in time."""
        try:
            return self._programs[number].wait(END_S)
        except subprocess.TimeoutExpired:
            return None

    def kill(self, number: int) -> None:
        """Kill a node's external program and all its descendant processes."""
        process = self._programs.pop(number, None)
        if process is None:
            return
        for pid in descendants(process.pid):
            _kill(pid)
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()
        process.wait()

    def close(self) -> None:
        """Kill all programs, even descendants that left their process group, and delete the temporary files."""
        for number in list(self._programs):
            self.kill(number)
        while remaining := descendants(os.getpid()):
            for pid in remaining:
                _kill(pid)
                with contextlib.suppress(ChildProcessError):
                    os.waitpid(pid, 0)
        shutil.rmtree(self._root, ignore_errors=True)


def _kill(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.kill(pid, signal.SIGKILL)


def send(to: socket.socket, value: Any) -> None:
    pipe_framing.send(to.send, msgpack.packb(value))


def receive(source: socket.socket) -> Any:
    """Read one msgpack value from the socket. Raises ``EOFError`` if the other end is closed."""
    return msgpack.unpackb(pipe_framing.receive(source.recv))


def main() -> None:
    prctl(_PR_SET_CHILD_SUBREAPER, 1)
    cluster = socket.socket(fileno=int(sys.argv[1]))
    cluster.set_inheritable(False)
    keeper = ProgramSupervisor()
    try:
        while True:
            method, number, *arguments = receive(cluster)
            result = getattr(keeper, method)(number, *arguments)
            send(cluster, result)
            if method == "start" and result[0]:
                keeper.pass_pipes(number, cluster)
    except (EOFError, OSError):
        pass
    finally:
        keeper.close()


if __name__ == "__main__":
    main()
