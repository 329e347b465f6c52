"""The processes of a launched cluster: their states, the signals that change them, and their exits."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from gostore.clusters import Cluster
from gostore.common.address import Address
from gostore.common.errors import BadRequest, ConfigError, GoStoreError, Timeout, error_from_wire
from gostore.common.system.env import resolve
from gostore.common.system.process import signals
from gostore.launch.cluster_dir import NodeDirectory
from gostore.launch.supervisor_client import NodeControl
from gostore.store.client.nodes import ProcessState

EXIT_TIMEOUT_S: Final = 10.0
"""How long to wait for a killed process to exit, in seconds. One that takes longer is stuck in the kernel."""

LAST_EVENTS_TIMEOUT_S: Final = 1.0
"""How long a node may take to send its buffered events before it is killed, paused or stopped, in seconds."""

FULL_DISK_BYTES: Final = 1 << 20
"""With less free space than this, the error for a node that did not start mentions the disk."""


@dataclass(slots=True)
class Process:
    """The launcher's record of one node's process: its address, state and exit status.

    ``settings`` holds the node's own settings, which override those of the cluster.
    """

    name: str
    host: str
    settings: dict[str, Any]
    ports: dict[str, int]
    life: ProcessState = ProcessState.STOPPED
    pid: int | None = None
    status: int | None = None
    """The exit status of the node's latest process. A negative number is the signal that terminated it."""
    started: asyncio.Future[None] | None = None
    start_error: str = ""
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held by the call that is starting, stopping or removing the node."""

    @property
    def address(self) -> Address:
        return Address(self.host, self.ports["tcp"], self.ports["udp"])

    def settle(self, error: GoStoreError | None) -> None:
        """End the wait for this process's start, unless it has ended."""
        if self.started is not None and not self.started.done():
            resolve(self.started, error)
            self.started.exception()  # Mark it as retrieved: another node's error may be raised instead.


_starting_nodes: ContextVar[Iterable[Process]] = ContextVar("starting_nodes", default=())
"""The nodes for whose start the current task is waiting."""


class ProcessTable(dict[str, Process]):
    """Each node's :class:`Process`, by name. The functions give the supervisor, and a node's directory and log."""

    def __init__(
        self, cluster: Cluster, control: Callable[[], NodeControl], directory_of: Callable[[str], NodeDirectory],
        log_end: Callable[[str], str],
    ) -> None:  # fmt: skip
        self._cluster = cluster
        self._control = control
        self._directory_of = directory_of
        self._log_end = log_end

    @contextmanager
    def starting(self, names: Iterable[str]) -> Iterator[None]:
        """In this block, a wait of the cluster fails as soon as one of these nodes has died or was removed."""
        processes = [self[self._cluster.nodes[name].name] for name in names]  # BadRequest if it was removed
        token = _starting_nodes.set(processes)
        try:
            yield
        finally:
            processes.clear()  # Tasks that were created in the block have inherited the list.
            _starting_nodes.reset(token)

    def check_starting(self) -> None:
        """Raise an error if a node of the enclosing :meth:`starting` has died or was removed."""
        for process in _starting_nodes.get():
            if process.life is ProcessState.CRASHED:
                raise self.start_failure(process.name)
            if process.name not in self:
                raise BadRequest(f"{process.name} was removed while it was joining")

    def start_failure(self, name: str) -> ConfigError:
        directory = self._directory_of(name)
        advice = ""
        if directory.free_bytes < FULL_DISK_BYTES:
            advice = f"; the disk of {Path(directory.path).parent} is full, so free some space"
        return ConfigError(f"{name} did not start: it {self._cluster.why_ended(name)}{advice}{self._log_end(name)}")

    @asynccontextmanager
    async def turns(self, action: str, names: Sequence[str]) -> AsyncIterator[None]:
        """Wait until earlier calls have finished with these nodes' processes, and keep later ones out of the block.

        Only a kill never waits, because the earlier call may be a start that hangs. Raises :class:`BadRequest` if a
        node was removed meanwhile.
        """
        processes = [process for name, process in sorted(self.items()) if name in names]
        async with AsyncExitStack() as turns:
            for process in processes:  # The fixed order prevents a deadlock.
                if action != "kill" or not process.turn.locked():
                    await turns.enter_async_context(process.turn)
            for name in names:
                if name not in self:
                    raise BadRequest(f"{action} is not possible: {name} was removed")
            yield

    async def signal(self, process: Process, number: int) -> None:
        known = process.ended.is_set()
        try:
            await self._control().request("signal", node=process.name, signal=number)
        except BadRequest:
            # The process may have exited just before.
            if known or not process.ended.is_set() or number not in (signals.SIGKILL, signals.SIGTERM):
                raise

    async def kill(self, name: str) -> None:
        process = self[name]
        await self.collect_events(name)
        if self.has_lost_directory(name):
            process.life = ProcessState.KILLED
        if process.life.alive:  # Otherwise it has exited meanwhile, or another call is killing it.
            process.life = ProcessState.KILLED
            await self.signal(process, signals.SIGKILL)
        elif process.pid is None:
            return
        await self.wait_ended(process)

    async def stop(self, name: str) -> None:
        await self.collect_events(name)
        await self.signal(self[name], signals.SIGTERM)
        await self.wait_ended(self[name])

    @asynccontextmanager
    async def striking(self, fault: str, names: Sequence[str]) -> AsyncIterator[None]:
        """Hold the :meth:`turns` of a fault's victims, and halt several at once instead of one after the other."""
        async with self.turns(fault, names):
            if len(names) > 1 and fault not in ("resume", "stop"):
                await self._halt_together(names, pause=fault == "pause")
            yield

    async def _halt_together(self, names: Sequence[str], *, pause: bool) -> None:
        """Send all these nodes the signal that kills or pauses them, without a wait between two of them."""
        await self.collect_events(*names)
        alive = [self[name] for name in names if self[name].life.alive]
        for process in alive:
            process.life = ProcessState.PAUSED if pause else ProcessState.KILLED
        number = signals.SIGSTOP if pause else signals.SIGKILL
        await asyncio.gather(*(self.signal(process, number) for process in alive))
        if not pause:
            await asyncio.gather(*map(self.wait_ended, alive))

    async def pause(self, name: str) -> None:
        process = self[name]
        await self.collect_events(name)
        if process.life.alive:
            process.life = ProcessState.PAUSED
        await self.signal(process, signals.SIGSTOP)

    async def collect_events(self, *names: str) -> None:
        """Fetch the buffered events of nodes that are about to stop, because the user may have seen their effects."""
        with suppress(TimeoutError):
            async with asyncio.timeout(LAST_EVENTS_TIMEOUT_S):
                await self._cluster.flush_events(*names)

    async def wait_ended(self, process: Process) -> None:
        try:
            async with asyncio.timeout(EXIT_TIMEOUT_S):
                await process.ended.wait()
        except TimeoutError:
            raise Timeout(
                f"{process.name} (process {process.pid}) is still running {EXIT_TIMEOUT_S:g} s after it was told to end"
            ) from None

    async def ask_to_stop(self, alive: list[Process], timeout_s: float) -> None:
        try:
            for process in alive:
                resumed = process.life is ProcessState.PAUSED
                process.life = ProcessState.STOPPED
                if resumed:
                    await self.signal(process, signals.SIGCONT)
                await self.signal(process, signals.SIGTERM)
            async with asyncio.timeout(timeout_s):
                for process in alive:
                    await process.ended.wait()
        except TimeoutError, GoStoreError:
            pass  # The supervisor kills the remaining nodes.

    # events from the supervisor

    def hear(self, event: dict[str, Any]) -> None:
        if event["event"] == "gone":
            if not event["expected"]:
                for process in self.values():
                    if process.life.alive:
                        self.note_exit(process, -signals.SIGKILL)
            return
        if event["node"] not in self:
            return  # The node was removed and took long to exit.
        process = self[event["node"]]
        if event["event"] == "exit":
            self.note_exit(process, event["status"])
        elif event["event"] == "ready":
            if process.life is ProcessState.STARTING:
                process.life = ProcessState.RUNNING
            process.settle(None)
        else:
            error = error_from_wire(event["error"])
            process.start_error = error.message
            process.settle(type(error)(f"{process.name}: {error.message}{self._log_end(process.name)}"))

    def note_exit(self, process: Process, status: int) -> None:
        process.pid = None
        process.status = status
        if process.life.alive:
            is_intended = status == 0 or self._directory_of(process.name).has_left
            process.life = ProcessState.STOPPED if is_intended else ProcessState.CRASHED
        process.ended.set()
        if self._cluster.connection is not None:
            has_crashed = process.life is ProcessState.CRASHED
            self._cluster.connection.ended(process.name, self._cluster.why_ended(process.name) if has_crashed else "")
        self._cluster.events.ended(process.name, self._cluster.why_ended(process.name))
        process.settle(self.start_failure(process.name))

    def why_ended(self, name: str) -> str:
        process = self[name]
        if process.life is not ProcessState.CRASHED or process.status is None:
            return f"is {process.life}"
        if process.start_error:
            return f"did not start: {process.start_error}"
        if process.status < 0:
            return f"was ended by the signal {signals.signal_name(-process.status)}"
        if self.has_lost_directory(name):  # The node's own explanation went with it.
            directory = self._directory_of(name).path
            return f"ended with status {process.status}; its data directory {directory} was moved or deleted"
        return f"ended with status {process.status}"

    def has_lost_directory(self, name: str) -> bool:
        """Return whether a node has ended by itself, and its data directory is gone."""
        has_crashed = self[name].life is ProcessState.CRASHED
        return has_crashed and self._directory_of(name).is_missing

    def may_answer(self, name: str) -> bool:
        return name not in self or self.answers(name)  # Another program may have started a member.

    def answers(self, name: str) -> bool:
        process = self.get(name)
        if process is None or process.pid is None:  # The connection learns a node's address with its process id.
            return False
        return process.life in (ProcessState.STARTING, ProcessState.RUNNING)
