"""The zygote: the supervisor that starts each node with ``fork``, which is the default on Linux.

Starting an interpreter and importing a node's modules takes longer than all the rest of the start-up, so it is done
once. The zygote imports the node's code and then forks a child for each requested node, which takes milliseconds and
shares the imported memory. (The standard library's forkserver keeps its caller's process group and standard input, so
an interrupt in a notebook would reach the nodes.)

The zygote detects its owner's exit with a pidfd. If the zygote itself is killed, the kernel kills the children
(PR_SET_PDEATHSIG). Each child checks its parent's id afterwards, in case the parent was already dead. In a sandbox
without this call, each child has a thread that waits for the closing of a pipe whose other end only the zygote holds.

The zygote has one thread and no event loop, because the children would inherit either in an inconsistent state.
"""

from __future__ import annotations

import gc
import os
import pkgutil
import select
import selectors
import signal
import socket
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from gostore.common.system.parent_death import die_with_parent
from gostore.launch.supervisor import (
    LINE_SIZE_BYTES_MAX,
    OWNER_POLL_S,
    REAP_TIMEOUT_S,
    Supervisor,
    run_node_and_exit,
    serve,
)
from gostore.store.config import NodeConfig, process_config

assert sys.platform != "win32", "Windows has no fork"

Entry = Callable[[NodeConfig, dict[str, socket.socket], int], int]


@dataclass
class Child:
    """A node process that the fork server has started, with the pipe on which it reports the outcome of its start."""

    node: str
    pid: int
    ready_fd: int
    unread: bytearray = field(default_factory=bytearray)


class Zygote(Supervisor):
    """A supervisor that forks its nodes. Each child calls ``entry(config, sockets, ready_fd)``."""

    def __init__(self, entry: Entry, commands: int, answers: int, owner: int, lifeline: int | None = None) -> None:
        super().__init__(commands, answers, owner, lifeline)
        self._entry = entry
        self._pid = os.getpid()
        self._owner_fd = -1
        self._children: dict[str, Child] = {}
        self._selector = selectors.DefaultSelector()
        self._unread = bytearray()
        self._wake_read, self._wake_write = os.pipe()
        self._life_read, self._life_write = os.pipe()

    def _listen(self) -> None:
        for descriptor in (self._commands, self._wake_read, self._wake_write):
            os.set_blocking(descriptor, False)
        signal.set_wakeup_fd(self._wake_write, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.signal(signal.SIGTERM, lambda *_: self._end())
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        self._selector.register(self._commands, selectors.EVENT_READ, self._on_commands)
        self._selector.register(self._wake_read, selectors.EVENT_READ, self._on_wake)
        if self._lifeline is not None:
            self._selector.register(self._lifeline, selectors.EVENT_READ, self._end)
        if hasattr(os, "pidfd_open"):
            try:
                self._owner_fd = os.pidfd_open(self._owner)
                self._selector.register(self._owner_fd, selectors.EVENT_READ, self._end)
            except OSError:  # The owner has exited, or the kernel is old. The parent's id decides.
                self._owner_fd = -1
        if os.getppid() != self._owner:
            self._end()

    def _handle_next(self) -> None:
        timeout_s = OWNER_POLL_S if self._owner_fd < 0 else None
        for key, _ in self._selector.select(timeout_s):
            key.data()
        if self._owner_fd < 0 and os.getppid() != self._owner:
            self._end()

    def _on_commands(self) -> None:
        lines, closed = _read_lines(self._commands, self._unread)
        for line in lines:
            self._command(line)
        if closed or len(self._unread) > LINE_SIZE_BYTES_MAX:
            self._end()

    def _send_signal(self, node: str, number: int) -> None:
        # The pid cannot have been reused: an exited child stays a zombie until it is reaped here.
        os.kill(self._pids[node], number)

    def _create(self, node: str, config: dict[str, Any], sockets: dict[str, socket.socket], log: int) -> int:
        ready_read, ready_write = os.pipe()
        try:
            pid = _fork(ready_read)
            if pid == 0:
                run_node_and_exit(lambda: self._run_child(config, sockets, log, ready_write))
        finally:
            os.close(ready_write)
        os.set_blocking(ready_read, False)
        child = self._children[node] = Child(node, pid, ready_read)
        self._selector.register(ready_read, selectors.EVENT_READ, lambda: self._on_report(child))
        return pid

    def _run_child(self, config: dict[str, Any], sockets: dict[str, socket.socket], log: int, ready_fd: int) -> int:
        """Set up a freshly forked child (signals, output, descriptors), run the node in it, and return its status."""
        os.setpgid(0, 0)
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, signal.SIG_DFL)
        os.dup2(log, 1)
        os.dup2(log, 2)
        _close_all_but([0, 1, 2, ready_fd, self._life_read, *(bound.fileno() for bound in sockets.values())])
        die_with_parent(self._pid, self._life_read)
        gc.enable()
        return self._entry(process_config(config), sockets, ready_fd)

    def _on_report(self, child: Child) -> None:
        """Read a child's startup report (ready, or why it failed) and forward it to the launching process."""
        if child.ready_fd < 0:
            return  # Its exit was handled in the same iteration, which also drained the pipe.
        lines, closed = _read_lines(child.ready_fd, child.unread)
        for line in lines:
            self._reported(child.node, line)
        if closed:
            self._forget_pipe(child)

    def _forget_pipe(self, child: Child) -> None:
        if child.ready_fd >= 0:
            self._selector.unregister(child.ready_fd)
            os.close(child.ready_fd)
            child.ready_fd = -1

    def _on_wake(self) -> None:
        self._read_signals()
        self._reap()

    def _read_signals(self) -> None:
        with suppress(BlockingIOError):
            os.read(self._wake_read, 4096)

    def _reap(self) -> None:
        for child in list(self._children.values()):
            pid, wait_status = os.waitpid(child.pid, os.WNOHANG)
            if pid:
                # Forward any report that is still in the pipe before the exit event.
                if child.ready_fd >= 0:
                    self._on_report(child)
                self._forget_pipe(child)
                del self._children[child.node]
                self._exited(child.node, os.waitstatus_to_exitcode(wait_status))

    def _kill_all(self) -> None:
        for child in self._children.values():
            os.kill(child.pid, signal.SIGKILL)
        deadline = time.monotonic() + REAP_TIMEOUT_S
        for child in self._children.values():
            while os.waitpid(child.pid, os.WNOHANG)[0] == 0 and time.monotonic() < deadline:
                select.select([self._wake_read], [], [], 0.01)
                self._read_signals()


def _read_lines(descriptor: int, unread: bytearray) -> tuple[list[bytearray], bool]:
    """Read from a non-blocking descriptor. Return the complete lines, and whether the other end is closed.

    ``unread`` buffers an incomplete line between calls.
    """
    try:
        data = os.read(descriptor, 1 << 16)
    except BlockingIOError:
        return [], False
    unread += data
    *lines, rest = unread.split(b"\n")
    unread[:] = rest
    return lines, not data


def _fork(ready_read: int) -> int:
    """Flush the standard streams and fork. If that fails, close the child's report pipe ``ready_read``."""
    try:
        sys.stdout.flush()
        sys.stderr.flush()
        return os.fork()
    except OSError:
        os.close(ready_read)
        raise


def _close_all_but(keep: list[int]) -> None:
    """Close all descriptors except ``keep``, such as other nodes' inherited sockets and the fork server's pipes."""
    for name in os.listdir("/dev/fd"):
        descriptor = int(name)
        if descriptor not in keep:
            try:
                os.close(descriptor)
            except OSError:  # This was the descriptor of the listing itself.
                pass


def _create_zygote(options: dict[str, Any], commands: int, answers: int) -> Zygote:
    entry: Entry = pkgutil.resolve_name(options["entry"])
    gc.freeze()  # Skip the usual collection first: it would take longer than forking five nodes.
    return Zygote(entry, commands, answers, options["owner"], options.get("lifeline"))


def main() -> None:
    """Run the supervisor that forks the nodes."""
    gc.disable()  # Imported objects stay alive, so collecting now would be wasted work.
    serve(_create_zygote)


if __name__ == "__main__":
    main()
