"""The zygote: a small fork server that starts the nodes of a cluster.

Theory of operation
-------------------
Starting an interpreter and importing a node's modules takes longer than all the rest of the start-up, so it is done
once. ``python -m gostore.launch.zygote`` imports the node's code and then forks a child for each requested node, which
takes milliseconds and shares the imported memory. (The standard library's forkserver keeps its caller's process group
and standard input, so an interrupt in a notebook would reach the nodes.)

Protocol. The zygote's owner, the client process, writes one JSON object per line to the zygote's standard input.
Replies and events are lines on its standard output:

    {"id": 1, "do": "bind", "node": "n1", "host": "127.0.0.1", "tcp": 0, "udp": 0, "rest": 0}
                                                                ->  {"id": 1, "ports": {"tcp": 40123, ...}}
    (an optional "otherwise": {"tcp": 0, ...} gives fallbacks for ports that are taken)
    {"id": 2, "do": "start", "node": "n1", "config": {...}}     ->  {"id": 2, "pid": 4711}
    {"id": 3, "do": "signal", "node": "n1", "signal": 9}        ->  {"id": 3}
    {"id": 4, "do": "release", "node": "n1"}                    ->  {"id": 4}      (closes unused bound sockets)
    {"event": "hello"}   {"event": "ready", "node": "n1", ...}   {"event": "failed", "node": "n1", "error": [...]}
    {"event": "exit", "node": "n1", "pid": 4711, "status": -9}   (negative: the signal that terminated it)

Ports. ``bind`` comes before ``start``, so the real ports are known before any node runs, and no other process can take
one in between. The child inherits its sockets. The zygote and the other children close their copies, so that a killed
node's port refuses connections.

Termination. No process may outlive the owner, however the owner exits:
  * If the owner sends SIGTERM, or exits (detected with a pidfd), or the zygote's standard input is closed (which a fork
    of the owner may delay forever), the zygote kills its children, waits for them, and exits. SIGKILL terminates a
    stopped child too.
  * If the zygote itself is killed, the kernel kills the children (PR_SET_PDEATHSIG). Each child checks its parent's id
    afterwards, in case the parent was already dead. On systems without this call, each child has a thread that waits
    for the closing of a pipe whose other end only the zygote holds.
The zygote runs in a separate session, so no interrupt from a terminal or notebook reaches it or the nodes.

The zygote has one thread and no event loop, because the children would inherit either in an inconsistent state.
"""

from __future__ import annotations

import gc
import json
import os
import pkgutil
import select
import selectors
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import Any, NoReturn

from gostore.config import NodeConfig
from gostore.core.errors import BadRequest, ConfigError, GoStoreError, InternalError
from gostore.launch.lazy_ca_certificates import defer_certificate_loading
from gostore.launch.zygote_start import explain_fork_error
from gostore.system.parent_death import die_with_parent

LINE_SIZE_BYTES_MAX = 16 * 1024 * 1024
"""The maximum length of a command. A longer line means that the stream is corrupt, and the zygote exits."""

REAP_TIMEOUT_S = 10.0
"""How long to wait for killed children to exit, in seconds. One that is stuck on a dead disk can take longer."""

OWNER_POLL_S = 1.0
"""The interval at which the zygote checks that its owner is alive, in seconds, if the kernel has no pidfd."""

STATUS_CRASHED = 70

Entry = Callable[[NodeConfig, dict[str, socket.socket], int], int]


@dataclass
class Child:
    """A node process that the fork server has started, with the pipe on which it reports the outcome of its start."""

    node: str
    pid: int
    ready_fd: int
    unread: bytearray = field(default_factory=bytearray)


class Zygote:
    """The fork server: binds sockets, forks nodes and signals them at its owner's request.

    ``commands`` and ``answers`` are file descriptors. ``owner`` is the id of the process that it must not outlive.
    """

    def __init__(self, entry: Entry, commands: int, answers: int, owner: int) -> None:
        self._entry = entry
        self._commands = commands
        self._answers = answers
        self._owner = owner
        self._pid = os.getpid()
        self._owner_fd = -1
        self._bound: dict[str, dict[str, socket.socket]] = {}
        self._children: dict[str, Child] = {}
        self._selector = selectors.DefaultSelector()
        self._unread = bytearray()
        self._ended = False
        self._wake_read, self._wake_write = os.pipe()
        self._life_read, self._life_write = os.pipe()
        self._do: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
            "bind": self._bind,
            "start": self._start,
            "signal": self._signal,
            "release": self._release,
        }

    def run(self) -> None:
        """Serve requests until the process that launched this fork server exits or terminates it.

        All child processes, the nodes, are then killed.
        """
        self._listen()
        try:
            self._send({"event": "hello", "pid": os.getpid()})
            while not self._ended:
                for key, _ in self._selector.select(OWNER_POLL_S if self._owner_fd < 0 else None):
                    key.data()
                if self._owner_fd < 0 and os.getppid() != self._owner:
                    self._end()
        except BrokenPipeError:
            pass  # The owner has closed its end of the pipe.
        finally:
            self._kill_all()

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
        if hasattr(os, "pidfd_open"):
            try:
                self._owner_fd = os.pidfd_open(self._owner)
                self._selector.register(self._owner_fd, selectors.EVENT_READ, self._end)
            except OSError:  # The owner has exited, or the kernel is old. The parent's id decides.
                self._owner_fd = -1
        if os.getppid() != self._owner:
            self._end()

    def _end(self) -> None:
        self._ended = True

    # commands and replies

    def _on_commands(self) -> None:
        lines, closed = _read_lines(self._commands, self._unread)
        for line in lines:
            self._command(line)
        if closed or len(self._unread) > LINE_SIZE_BYTES_MAX:
            self._end()

    def _command(self, line: bytearray) -> None:
        request = json.loads(line)
        try:
            do = self._do.get(request["do"])
            if do is None:
                raise BadRequest(f"do = {request['do']!r}: known are {', '.join(self._do)}")
            answer = do(request)
        except GoStoreError as error:
            answer = {"error": error.to_wire()}
        except Exception as error:
            traceback.print_exc()
            answer = {"error": InternalError(f"{type(error).__name__}: {error}").to_wire()}
        self._send({"id": request.get("id"), **answer})

    def _send(self, message: dict[str, Any]) -> None:
        data = memoryview(json.dumps(message).encode() + b"\n")
        while data:
            data = data[os.write(self._answers, data) :]

    def _bind(self, request: dict[str, Any]) -> dict[str, Any]:
        node, host = request["node"], request["host"]
        if node in self._children:
            raise BadRequest(f"{node} has its sockets already")
        self._release(request)  # Close sockets left by a start that failed.
        sockets: dict[str, socket.socket] = {}
        try:
            for name in ("tcp", "udp", "rest"):
                port = request[name]
                if port >= 0:
                    otherwise = request.get("otherwise", {}).get(name, port)
                    sockets[name] = _bind_one(node, name, host, port, otherwise)
        except BaseException:
            for bound in sockets.values():
                bound.close()
            raise
        self._bound[node] = sockets
        return {"ports": {name: bound.getsockname()[1] for name, bound in sockets.items()}}

    def _release(self, request: dict[str, Any]) -> dict[str, Any]:
        for bound in self._bound.pop(request["node"], {}).values():
            bound.close()
        return {}

    def _signal(self, request: dict[str, Any]) -> dict[str, Any]:
        child = self._children.get(request["node"])
        if child is None:
            raise BadRequest(f"{request['node']} is not running")
        # The pid cannot have been reused: an exited child stays a zombie until it is reaped here.
        os.kill(child.pid, request["signal"])
        return {}

    # children

    def _start(self, request: dict[str, Any]) -> dict[str, Any]:
        node, config = request["node"], request["config"]
        sockets = self._bound.pop(node, None)
        if sockets is None:
            raise BadRequest(f"{node} has no sockets: bind them first")
        with ExitStack() as ends:  # Closes the parent's copies of the child's descriptors.
            for bound in sockets.values():
                ends.callback(bound.close)
            log = _open_log(node, config["data_dir"])
            ends.callback(os.close, log)
            try:
                ready_read, ready_write = os.pipe()
                ends.callback(os.close, ready_write)
                pid = _fork(ready_read)
            except OSError as error:
                raise ConfigError(f"{node}: {explain_fork_error(error)}") from None
            if pid == 0:
                self._child(config, sockets, log, ready_write)
        os.set_blocking(ready_read, False)
        child = self._children[node] = Child(node, pid, ready_read)
        self._selector.register(ready_read, selectors.EVENT_READ, lambda: self._on_report(child))
        return {"pid": pid}

    def _child(self, config: dict[str, Any], sockets: dict[str, socket.socket], log: int, ready_fd: int) -> NoReturn:
        """Set up a freshly forked child (signals, output, descriptors), run the node in it, and exit."""
        status = STATUS_CRASHED
        try:
            signal.set_wakeup_fd(-1)
            for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                signal.signal(number, signal.SIG_DFL)
            os.dup2(log, 1)
            os.dup2(log, 2)
            keep = [0, 1, 2, ready_fd, self._life_read, *(bound.fileno() for bound in sockets.values())]
            _close_all_but(keep)
            die_with_parent(self._pid, self._life_read)
            gc.enable()
            status = self._entry(NodeConfig.from_dict(config), sockets, ready_fd)
        except SystemExit as stop:
            status = stop.code if isinstance(stop.code, int) else STATUS_CRASHED
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(status)

    def _on_report(self, child: Child) -> None:
        """Read a child's startup report (ready, or why it failed) and forward it to the launching process."""
        if child.ready_fd < 0:
            return  # Its exit was handled in the same iteration, which also drained the pipe.
        lines, closed = _read_lines(child.ready_fd, child.unread)
        for line in lines:
            report = json.loads(line)
            if "error" in report:
                self._send({"event": "failed", "node": child.node, "error": report["error"]})
            else:
                self._send({"event": "ready", "node": child.node, **report.get("ready", {})})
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
                status = os.waitstatus_to_exitcode(wait_status)
                self._send({"event": "exit", "node": child.node, "pid": child.pid, "status": status})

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


def _bind_one(node: str, name: str, host: str, port: int, otherwise: int) -> socket.socket:
    """Create a non-blocking socket bound to ``port``, or to the fallback port ``otherwise`` if that fails."""
    kind = socket.SOCK_DGRAM if name == "udp" else socket.SOCK_STREAM
    try:
        family, *_, address = socket.getaddrinfo(host, port, type=kind, flags=socket.AI_PASSIVE)[0]
    except OSError as error:
        reason = error.strerror or error
        raise ConfigError(f"{node}: host = {host!r}: {reason}; expected an address of this machine") from None
    bound = socket.socket(family, kind)
    try:
        if kind is socket.SOCK_STREAM:
            # Connections in TIME_WAIT must not keep a restarted node from binding its port.
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind(address)
        if kind is socket.SOCK_STREAM:
            # Listen now, so that peers that start sooner wait in the backlog instead of being refused.
            bound.listen(128)
        bound.setblocking(False)
    except OSError as error:
        bound.close()
        if otherwise != port:
            return _bind_one(node, name, host, otherwise, otherwise)
        setting = {"tcp": "tcp_port", "udp": "udp_port", "rest": "rest.port"}[name]
        raise ConfigError(
            f"{node}: {setting} = {port}: cannot be bound on {host}: {error.strerror}; "
            f"free the port, name another, or take {setting} = 0 for any free one"
        ) from None
    return bound


def _open_log(node: str, data_dir: str) -> int:
    try:
        os.makedirs(data_dir, exist_ok=True)
        os.listdir(data_dir)
        return os.open(os.path.join(data_dir, "node.log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    except OSError as error:
        raise ConfigError(
            f"{node}: data_dir = {data_dir!r}: {error.strerror}; expected a directory that can be read and written"
        ) from None


def _close_all_but(keep: list[int]) -> None:
    """Close all descriptors except ``keep``, such as other nodes' inherited sockets and the fork server's pipes."""
    for name in os.listdir("/dev/fd"):
        descriptor = int(name)
        if descriptor not in keep:
            try:
                os.close(descriptor)
            except OSError:  # This was the descriptor of the listing itself.
                pass


def _private_streams() -> tuple[int, int]:
    """Move the fork server's command and reply pipes off stdin and stdout, and return their new descriptors.

    A stray ``print`` or read then cannot corrupt the protocol.
    """
    commands, answers = os.dup(0), os.dup(1)
    nothing = os.open(os.devnull, os.O_RDWR)
    os.dup2(nothing, 0)
    os.dup2(2, 1)
    os.close(nothing)
    return commands, answers


def main() -> None:
    """Run the zygote (the fork server that starts the nodes).

    Its only argument is a JSON object of options (see :mod:`gostore.launch.zygote_start`).

    ``owner``: the process that it must not outlive. ``entry``: the ``MODULE:FUNCTION`` that runs a node in the child.
    ``remove``: a directory to delete on exit, or null. ``path``: directories to append to the module search path.
    """
    gc.disable()  # Imported objects stay alive, so collecting now would be wasted work.
    options = json.loads(sys.argv[1])
    commands, answers = _private_streams()
    sys.path.extend(directory for directory in options["path"] if directory not in sys.path)
    with defer_certificate_loading():
        entry: Entry = pkgutil.resolve_name(options["entry"])
    gc.freeze()  # Skip the usual collection first: it would take longer than forking five nodes.
    # If this raises, the directory is kept, because the owner needs to read the log in it.
    Zygote(entry, commands, answers, options["owner"]).run()
    if options["remove"]:
        import shutil

        shutil.rmtree(options["remove"], ignore_errors=True)


if __name__ == "__main__":
    main()
