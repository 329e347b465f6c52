"""The supervisor: a small process that starts, signals and reaps the nodes of one cluster.

Theory of operation
-------------------
There are two ways to start a node. :mod:`gostore.launch.zygote` forks it, which is fastest and the default on Linux.
:mod:`gostore.launch.spawner` starts a new interpreter, which works everywhere. Both speak the protocol of this module.

Protocol. The supervisor's owner, the client process, writes one JSON object per line to the supervisor's standard
input. Replies and events are lines on its standard output:

    {"id": 1, "do": "bind", "node": "n1", "host": "127.0.0.1", "tcp": 0, "udp": 0, "rest": 0}
                                                                ->  {"id": 1, "ports": {"tcp": 40123, ...}}
    (an optional "otherwise": {"tcp": 0, ...} gives fallbacks for ports that are taken)
    {"id": 2, "do": "start", "node": "n1", "config": {...}}     ->  {"id": 2, "pid": 4711}
    {"id": 3, "do": "signal", "node": "n1", "signal": 9}        ->  {"id": 3}
    {"id": 4, "do": "release", "node": "n1"}                    ->  {"id": 4}      (closes unused bound sockets)
    {"event": "hello"}   {"event": "ready", "node": "n1", ...}   {"event": "failed", "node": "n1", "error": [...]}
    {"event": "exit", "node": "n1", "pid": 4711, "status": -9}   (negative: the signal that terminated it)

Ports. ``bind`` comes before ``start``, so the real ports are known before any node runs, and no other process can take
one in between. The child receives its sockets. The supervisor closes its copies, so that a killed node's port refuses
connections.

Termination. No process may outlive the owner, however the owner exits. If the owner sends SIGTERM, exits, or closes the
supervisor's standard input (which a fork of the owner may delay forever), the supervisor kills its children, paused
ones included, waits for them, and exits. Each way to start a node describes how the children die if the supervisor
itself is killed. The supervisor is detached, so no interrupt from a terminal or notebook reaches it or the nodes.
Each node leads a process group, which ends with it, and so do the processes that a service or an app has started.

Below a dask worker, the worker is the owner, and the cluster belongs to a process on another machine. The supervisor
then also ends when its connection to the keeper does (:mod:`gostore.launch.workers.keeper`).
"""

from __future__ import annotations

import json
import os
import socket
import sys
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Any, NoReturn

from gostore.common.errors import BadRequest, ConfigError, GoStoreError, InternalError
from gostore.common.system.descriptors import raise_descriptor_limit
from gostore.common.system.files.durability import skip_drive_flush
from gostore.common.system.files.local_paths import remove_tree
from gostore.common.system.parent_death import is_orphan
from gostore.common.system.platforms import WINDOWS
from gostore.common.system.process.children import private_streams
from gostore.common.system.process.signals import end_groups
from gostore.common.system.socket_options import allow_rebinding
from gostore.launch.supervisor_start import explain_start_error, open_log

LINE_SIZE_BYTES_MAX = 16 * 1024 * 1024
"""The maximum length of a command. A longer line means that the stream is corrupt, and the supervisor exits."""

REAP_TIMEOUT_S = 10.0
"""How long to wait for killed children to exit, in seconds. One that is stuck on a dead disk can take longer."""

OWNER_POLL_S = 1.0
"""The interval at which the supervisor checks that its owner is alive, in seconds, if it cannot wait for its exit."""

STATUS_CRASHED = 70


class Supervisor(ABC):
    """Binds sockets, starts nodes and signals them at its owner's request. A subclass creates the processes.

    ``commands`` and ``answers`` are file descriptors. ``owner`` is the id of the process that it must not outlive.
    ``lifeline`` is the descriptor of an idle connection, if there is one. The supervisor ends when it becomes readable.
    It is never closed, so the other end sees it close only when this process has cleaned up and exited.
    """

    def __init__(self, commands: int, answers: int, owner: int, lifeline: int | None = None) -> None:
        self._lifeline = lifeline
        self._commands = commands
        self._answers = answers
        self._owner = owner
        self._bound: dict[str, dict[str, socket.socket]] = {}
        self._pids: dict[str, int] = {}
        self._ended = False
        self._do: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
            "bind": self._bind,
            "start": self._start,
            "signal": self._signal,
            "release": self._release,
        }

    def run(self) -> None:
        """Serve requests until the owner exits or terminates this process. All nodes are then killed."""
        self._listen()
        try:
            self._send({"event": "hello", "pid": os.getpid()})
            while not self._ended:
                self._handle_next()
        finally:
            self._kill_all()
            end_groups(self._pids.values())

    @abstractmethod
    def _listen(self) -> None:
        """Begin to watch the commands, the signals, the owner and the lifeline."""

    @abstractmethod
    def _handle_next(self) -> None:
        """Wait for a command, a child's report or exit, or the owner's exit, and handle it."""

    @abstractmethod
    def _create(self, node: str, config: dict[str, Any], sockets: dict[str, socket.socket], log: int) -> int:
        """Start a node's process with copies of its sockets and its log, and return its id. Raises ``OSError``."""

    @abstractmethod
    def _send_signal(self, node: str, number: int) -> None:
        """Send a signal to a node whose exit has not been reported yet."""

    @abstractmethod
    def _kill_all(self) -> None:
        """Kill all nodes, and wait up to :data:`REAP_TIMEOUT_S` for them."""

    def _end(self) -> None:
        self._ended = True

    # commands and replies

    def _command(self, line: bytes | bytearray) -> None:
        request = json.loads(line)
        try:
            do = self._do.get(request["do"])
            if do is None:
                raise BadRequest(f"do = {request['do']!r}: unknown command; known are {', '.join(self._do)}")
            answer = do(request)
        except GoStoreError as error:
            answer = {"error": error.to_wire()}
        except Exception as error:
            traceback.print_exc()
            answer = {"error": InternalError(f"{type(error).__name__}: {error}").to_wire()}
        self._send({"id": request.get("id"), **answer})

    def _send(self, message: dict[str, Any]) -> None:
        data = memoryview(json.dumps(message).encode() + b"\n")
        try:
            while data:
                data = data[os.write(self._answers, data) :]
        except OSError:  # The owner has closed its end of the pipe: EPIPE, or EINVAL on Windows.
            self._end()

    def _bind(self, request: dict[str, Any]) -> dict[str, Any]:
        node = request["node"]
        host = request["host"]
        if node in self._pids:
            raise BadRequest(f"{node} has already bound its sockets")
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
        if request["node"] not in self._pids:
            raise BadRequest(f"{request['node']} is not running")
        self._send_signal(request["node"], request["signal"])
        return {}

    def _start(self, request: dict[str, Any]) -> dict[str, Any]:
        node = request["node"]
        config = request["config"]
        sockets = self._bound.pop(node, None)
        if sockets is None:
            raise BadRequest(f"{node} has no sockets: bind them first")
        with ExitStack() as ends:  # Closes the parent's copies of the child's descriptors.
            for bound in sockets.values():
                ends.callback(bound.close)
            log = self._open_log(node, config["data_dir"])
            ends.callback(os.close, log)
            try:
                self._pids[node] = self._create(node, config, sockets, log)
            except OSError as error:
                raise ConfigError(f"{node}: {explain_start_error(error)}") from None
        return {"pid": self._pids[node]}

    def _open_log(self, node: str, data_dir: str) -> int:
        try:
            os.makedirs(data_dir, exist_ok=True)
            os.listdir(data_dir)
            return open_log(os.path.join(data_dir, "node.log"))
        except OSError as error:
            raise ConfigError(
                f"{node}: data_dir = {data_dir!r}: {error.strerror}; expected a directory that can be read and written"
            ) from None

    # events

    def _reported(self, node: str, line: bytes | bytearray) -> None:
        """Forward a node's startup report (ready, or why it failed) to the owner."""
        report = json.loads(line)
        if "error" in report:
            self._send({"event": "failed", "node": node, "error": report["error"]})
        else:
            self._send({"event": "ready", "node": node, **report.get("ready", {})})

    def _exited(self, node: str, status: int) -> None:
        pid = self._pids.pop(node)
        end_groups([pid])
        self._send({"event": "exit", "node": node, "pid": pid, "status": status})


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
            allow_rebinding(bound)  # A restarted node wants its old port.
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


def run_node_and_exit(node: Callable[[], int]) -> NoReturn:
    """Call ``node`` in a child of the supervisor, and exit with the status that it returns, without any cleanup."""
    status = STATUS_CRASHED
    try:
        status = node()
    except SystemExit as stop:
        status = stop.code if isinstance(stop.code, int) else STATUS_CRASHED
    except BaseException:
        traceback.print_exc()
    finally:
        with suppress(OSError, ValueError):  # The disk is full, or user code has closed a stream.
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(status)


def apply_options(options: dict[str, Any]) -> None:
    """Apply the options of :func:`serve` that concern the nodes to this process. Forked nodes inherit the effect."""
    sys.path.extend(directory for directory in options["path"] if directory not in sys.path)
    if not options["is_durable"]:
        skip_drive_flush()


def serve(create: Callable[[dict[str, Any], int, int], Supervisor]) -> None:
    """Run the supervisor that ``create(options, commands, answers)`` returns, as the main program of this process.

    The only command-line argument is a JSON object of options (see :mod:`gostore.launch.supervisor_start`). ``owner``:
    the process that it must not outlive. ``entry``: the ``MODULE:FUNCTION`` that runs a node in the child. ``remove``:
    a temporary directory to delete on exit, or null. ``path``: directories to append to the module search path.
    ``lifeline``: see :class:`Supervisor`. ``is_durable``: whether the nodes' data must survive a power failure.
    """
    options = json.loads(sys.argv[1])
    commands, answers = private_streams()
    apply_options(options)
    raise_descriptor_limit()
    # If this raises, the directory is kept, because the owner needs to read the log in it.
    create(options, commands, answers).run()
    # Windows cannot remove the directory while a living owner holds its lock. The owner then removes it.
    if options["remove"] and (not WINDOWS or is_orphan(options["owner"])):
        with open(os.devnull, "wb") as nothing:  # Close the log, which is in that directory.
            os.dup2(nothing.fileno(), 1)
            os.dup2(nothing.fileno(), 2)
        remove_tree(options["remove"])
