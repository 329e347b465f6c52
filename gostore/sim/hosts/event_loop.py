"""CPython's own selector event loop, with its transports, on a thread of a simulated process."""

from __future__ import annotations

import asyncio
import math
import socket
from asyncio.selector_events import BaseSelectorEventLoop
from collections import deque
from collections.abc import Callable, Iterator
from contextvars import Context
from typing import Any, Final, NoReturn

from gostore.sim.hosts.cpython import unpatched
from gostore.sim.hosts.process import HostProcess, Replacement, current_process
from gostore.sim.hosts.selector import HostSelector
from gostore.sim.hosts.sockets import SocketTable
from gostore.sim.hosts.task_failures import TaskRegistry
from gostore.sim.machines.determinism_guard import forbid
from gostore.sim.machines.loop import SimFuture, SimTask
from gostore.sim.machines.trace import describe_callback

_NOT_SIMULATED: Final = {
    "subprocess_exec subprocess_shell connect_read_pipe connect_write_pipe": "run the other program as a host",
    "create_unix_server create_unix_connection": "use TCP on localhost",
}
"""Maps the names of the methods of an event loop that are refused to the remedy."""

_SelectorLoop: Final[Any] = asyncio.SelectorEventLoop  # its stubs lack the private members
_all_tasks: Final = unpatched(asyncio.all_tasks)


class _ReadyQueue(deque[Any]):
    """The loop's ready callbacks. Taking one is a step of the simulation, which costs CPU time."""

    def __init__(self, process: HostProcess) -> None:
        self._process = process
        self._tasks = process.part(TaskRegistry)

    def popleft(self) -> Any:
        process = self._process
        kernel = self._process.scheduler
        if not self[0]._cancelled:
            if not process.thread.has_just_resumed:
                process.sleep(0.0)
            process.thread.has_just_resumed = False
            callback = self[0]._callback
            if (task := describe_callback(callback)[1]) is not None:
                self._tasks.add(task)
            if kernel.trace.sink is not None:
                kernel.trace.show_callback(kernel.now, process.index, callback)
        return super().popleft()


class _DueTime(float):
    """The time of a timer. No virtual time passes within a callback, so equal times need the order of their timers."""

    __slots__ = ("order",)
    order: int

    def __lt__(self, other: Any) -> bool:
        if type(other) is _DueTime and self == other:
            return self.order < other.order
        return float.__lt__(self, other)


class HostLoop(_SelectorLoop):  # type: ignore[misc]
    """An event loop of a simulated process. A process may create any number of them, on any of its threads."""

    selector_class = HostSelector

    def __init__(self, process: HostProcess) -> None:
        self._process = process
        self.scheduler = process.scheduler
        BaseSelectorEventLoop.__init__(self, self.selector_class(process))
        self._debug = False  # it must not depend on the options of the interpreter
        self._ready = _ReadyQueue(process)
        self._signal_handlers: dict[int, Any] = {}
        self._unix_server_sockets: dict[Any, Any] = {}
        process.hold(self)

    def __del__(self) -> None:
        """Do not warn about an open loop, because a killed process closes nothing."""

    def time(self) -> float:
        return self.scheduler.now

    # A timer is due if it is less than this far ahead, which must not vanish in the rounding of a late time.
    _clock_resolution = property(lambda self: 4 * math.ulp(max(self.time(), 1.0)), lambda self, value: None)

    # Test code also schedules callbacks from outside the loop, so every new callback wakes it, and it needs no pipe.

    def _call_soon(self, callback: Any, args: Any, context: Context | None) -> Any:
        self._write_to_self()
        return super()._call_soon(callback, args, context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Context | None = None) -> Any:
        due = _DueTime(when)
        due.order = self.scheduler.next_order()
        self._write_to_self()
        return super().call_at(due, callback, *args, context=context)

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Context | None = None) -> Any:
        if self.scheduler.running and current_process() is None:
            raise RuntimeError("a real thread cannot call into a simulation; it could not be replayed")
        return self.call_soon(callback, *args, context=context)

    def _write_to_self(self) -> None:
        if self._selector is not None:
            self._selector.interrupt()

    def _make_self_pipe(self) -> None:
        pass

    _close_self_pipe = _make_self_pipe

    # tasks

    def create_future(self) -> SimFuture:
        return SimFuture(loop=self)

    def create_task(self, coro: Any, *, name: str | None = None, **options: Any) -> Any:
        self._check_closed()
        if self.scheduler.dead:
            coro.close()
        order = self.scheduler.next_order()
        name = f"Task-{order}" if name is None else name
        if self._task_factory is None:
            task = SimTask(coro, loop=self, order=order, name=name, **options)
        else:
            task = super().create_task(coro, name=name, **options)
        self._process.part(TaskRegistry).add(task)
        return task

    def _asyncgen_finalizer_hook(self, generator: Any) -> None:
        if current_process() is self._process:
            super()._asyncgen_finalizer_hook(generator)
        else:  # the time of a garbage collection outside the process does not follow from the seed
            self._process.hold(generator)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        if current_process() is self._process and not self._process.dead:
            super().call_exception_handler(context)
        else:
            self.default_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self._process.call_exception_handler(context)

    # the operating system

    def _add_reader(self, fd: Any, callback: Any, *args: Any, **options: Any) -> Any:
        # An open transport lives as long as its socket, so that no garbage collection closes it.
        if isinstance(transport := getattr(callback, "__self__", None), asyncio.BaseTransport):
            self._process.part(SocketTable)[fd].transport = transport
        return super()._add_reader(fd, callback, *args, **options)

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        return socket.getaddrinfo(host, port, **options)

    async def _sock_sendfile_native(self, *args: Any) -> NoReturn:
        raise asyncio.SendfileNotAvailableError("os.sendfile is not simulated")

    def add_signal_handler(self, sig: int, callback: Any, *args: Any) -> None:
        """Accept a handler that never runs: a simulated process is only killed or paused, which it cannot handle."""
        self._signal_handlers[sig] = callback

    def remove_signal_handler(self, sig: int) -> bool:
        return self._signal_handlers.pop(sig, None) is not None


def _refusal(name: str, remedy: str) -> Callable[..., NoReturn]:
    return lambda *args, **options: forbid(f"loop.{name} is not simulated; {remedy}")


for _names, _remedy in _NOT_SIMULATED.items():
    for _name in _names.split():
        setattr(HostLoop, _name, _refusal(_name, _remedy))


def _become_simulated(process: HostProcess, loop: Any, selector: object = None) -> None:
    if type(loop).__module__.startswith("asyncio."):
        loop.__class__ = HostLoop
    else:
        loop.__class__ = type(type(loop).__name__, (type(loop), HostLoop), {})
    HostLoop.__init__(loop, process)


def replacements() -> Iterator[Replacement]:
    for name in ("SelectorEventLoop", "ProactorEventLoop"):
        if hasattr(asyncio, name):
            yield Replacement(getattr(asyncio, name), "__init__", _become_simulated)
    # The order of a set depends on the order of insertion, and that on the tasks of earlier simulations.
    yield Replacement(asyncio, "all_tasks", lambda process, loop=None: set(sorted(_all_tasks(loop), key=hash)))


def uvloop_replacements(uvloop: Any) -> Iterator[Replacement]:
    """Give asyncio's loop to a program that asks for uvloop, as uvicorn does whenever that is installed."""
    yield Replacement(uvloop.Loop, "__new__", lambda process, cls: HostLoop(process))
    yield Replacement(uvloop, "run", lambda process, main, debug=None, **options: asyncio.run(main, debug=debug))
