"""An asyncio event loop that runs on virtual time. Each node has one, and all of them share one scheduler.

Theory of operation
-------------------
A node uses asyncio's standard calls, so the simulator is an event loop. asyncio's own machinery (C tasks and futures,
streams, locks, timeouts) runs on it unchanged. The loop provides only what that machinery needs: ready callbacks,
timers and transports.

*CPU.* A node has one CPU. Every callback takes ``Processor.callback_s``, and every byte sent or received adds
``Processor.byte_s`` (:meth:`SimLoop.charge`). Callbacks that become ready meanwhile wait in ``_ready``. ``_spin`` runs
them one after the other, each as soon as the CPU is free, until the queue is empty or another event of the simulation
is due first; in that case it leaves a wake-up in the scheduler's heap. A node can therefore be overloaded, and the
callbacks of several nodes interleave in the order of virtual time.

*CPU contention.* On a busy machine, other processes compete for the CPU. Whenever an idle node gets work, and whenever
a node has run for ``SLICE_S``, it first waits for its next time slice (:attr:`SimLoop.turn_s`). Everything that arrives
meanwhile waits too, so timers fire late and replies are slow.

*Process faults.* A fault of a process is applied to its loop. A *paused* loop keeps collecting ready callbacks but runs
none, like a stopped process whose timers fire late when it resumes. A *crashed* loop never runs or schedules anything
again, but keeps references to everything that it had (``_held``).

*A crash runs no finally block.* A suspended coroutine that is garbage collected receives ``GeneratorExit`` and runs its
``finally`` blocks, so a dead node would still act. A loop therefore holds strong references to its unfinished tasks
and, after a crash, to all its pending callbacks. (asyncio itself holds tasks only weakly, so on a real loop
unreferenced tasks vanish unpredictably.) When the simulation is closed,
:mod:`gostore.sim.machines.finalizer_suppression` frees them without running them.

*Order.* asyncio keeps tasks in sets (``asyncio.wait``, task groups), whose iteration order depends on hashes. Here,
tasks and futures hash by order of creation instead of by address. Default task names are numbered per simulation, not
per process.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import sys
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextvars import Context, copy_context
from dataclasses import dataclass
from heapq import heappush
from typing import TYPE_CHECKING, Any, NoReturn

from gostore.common.system.event_loop import contains_exit
from gostore.sim.machines import determinism_guard
from gostore.sim.machines.clock import SimClock
from gostore.sim.machines.handles import PlainHandle, SimHandle, SimTimer
from gostore.sim.machines.scheduler import Scheduler
from gostore.sim.machines.trace import mark

if TYPE_CHECKING:
    from gostore.sim.machines.net import Host

# A loop removes finished tasks from its task list when the list reaches this length, or twice the number of tasks that
# were unfinished at the last sweep if that is more.
SWEEP_MIN = 256

# The time slice on a busy machine: a process runs for this many seconds before it must wait for the CPU again.
SLICE_S = 0.003

# The most uncaught errors that a loop keeps for inspection. Later ones are only logged and counted.
ERRORS_KEPT_MAX = 100


@dataclass(frozen=True, slots=True)
class Processor:
    """The CPU cost model of a simulated node: the service time per callback and per byte.

    The defaults match a Python process that communicates over loopback, within a factor of two.
    """

    callback_s: float = 5e-6
    """CPU seconds per callback, whatever it does. With the default, 200,000 callbacks per second saturate a node."""
    byte_s: float = 1e-9
    """CPU seconds per byte sent or received. The default corresponds to 1 GB/s."""

    def __post_init__(self) -> None:
        if self.callback_s < 0 or self.byte_s < 0:
            raise ValueError(f"{self}: service times cannot be negative")


class SimTask(asyncio.Task[Any]):
    """A task that hashes by order of creation, so that sets of tasks iterate in the same order in every run."""

    __slots__ = ("_order",)

    def __init__(self, coro: Coroutine[Any, Any, Any], *, loop: SimLoop, order: int, **options: Any) -> None:
        self._order = order  # set it first: asyncio's constructor puts the task into a set
        super().__init__(coro, loop=loop, **options)

    def __hash__(self) -> int:
        return self._order

    def cancel(self, msg: Any = None) -> bool:
        loop: Any = self.get_loop()
        if loop.scheduler.on_cancel is not None:
            loop.scheduler.on_cancel(self)
        return super().cancel(msg)


class SimFuture(asyncio.Future[Any]):
    """A future with a deterministic hash. It gets a serial number when it is first hashed, which most never are."""

    __slots__ = ("_order",)

    def __hash__(self) -> int:
        try:
            return self._order
        except AttributeError:
            loop: Any = self.get_loop()  # a SimLoop, or the event loop of a simulated host
            self._order: int = int(loop.scheduler.next_order())
            return self._order


class SimLoop(asyncio.AbstractEventLoop):
    """The event loop of one process of a simulated node, on virtual time. A restarted node gets a new loop.

    ``name`` and ``index`` identify the loop in traces, ``host`` is its machine in the network, and ``clock`` is its
    wall clock.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        name: str,
        host: Host,
        clock: SimClock,
        processor: Processor,
        log: logging.Logger,
    ) -> None:
        self.scheduler = scheduler
        self.name = name
        self.host = host
        self.clock = clock
        self.processor = processor
        self.log = log
        self.index = len(scheduler.loops)
        self.errors: list[str] = []
        self.errors_count = 0
        self.dead = False
        self.paused = False
        self._ready: deque[SimHandle] = deque()
        self._armed = False  # true if a wake-up is in the heap, _spin is running, or the loop must not run
        self._token = 0  # wake-ups with a different token are stale and ignored
        self._free_at = 0.0  # the virtual time at which the CPU finishes its current work
        self.debt_s = 0.0  # CPU time that the running callback costs in addition to callback_s
        trace = scheduler.trace
        self._marks = trace.buffer
        self._shown = trace.show_callback if trace.sink is not None else None
        self._callback_s = processor.callback_s
        self.turn_s: Callable[[], float] | None = None
        """On a busy machine, a function that samples the seconds until the next time slice; otherwise None."""
        self._slice_ends_at = 0.0
        self._tasks: list[SimTask] = []
        self._sweep_at = SWEEP_MIN
        self._held: list[Any] = []  # objects that must stay alive after a crash
        self._exception_handler: Callable[[asyncio.AbstractEventLoop, dict[str, Any]], Any] | None = None
        self._task_factory: Callable[..., Any] | None = None
        scheduler.loops.append(self)

    def __repr__(self) -> str:
        if self.dead:
            state = "dead"
        elif self.paused:
            state = "paused"
        else:
            state = "alive"
        return f"<SimLoop {self.name} {state}>"

    # -- callbacks and timers

    def time(self) -> float:
        return self.scheduler.now

    def call_soon(  # type: ignore[override]
        self, callback: Callable[..., Any], *args: Any, context: Context | None = None
    ) -> Any:
        call = (callback, *args) if args else (callback,)
        handle = SimHandle(call, copy_context() if context is None else context)
        if self.dead:
            handle._cancelled = True
            self._held.append(handle)
            return handle
        self._ready.append(handle)
        if not self._armed:
            self._arm()
        return handle

    def post_soon(self, handle: SimHandle) -> None:
        """Queue a callback as :meth:`call_soon` does, given its handle."""
        (self._held if self.dead else self._ready).append(handle)
        if not self._armed:  # a crashed loop stays armed
            self._arm()

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., Any], *args: Any, context: Context | None = None
    ) -> Any:
        if self.scheduler.running and not determinism_guard.inside():
            raise RuntimeError(f"{self!r}: another thread cannot call into a simulation; it could not be replayed")
        return self.call_soon(callback, *args, context=context)

    def call_later(  # type: ignore[override]
        self, delay: float, callback: Callable[..., Any], *args: Any, context: Context | None = None
    ) -> Any:
        return self.call_at(self.scheduler.now + delay, callback, *args, context=context)

    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[..., Any], *args: Any, context: Context | None = None
    ) -> Any:
        call = (callback, *args) if args else (callback,)
        return self.start(SimTimer(when, call, copy_context() if context is None else context, self.scheduler))

    def start(self, timer: SimTimer) -> SimTimer:
        """Schedule ``timer`` to fire at its due time, and return it. On a crashed loop, the timer is cancelled."""
        scheduler = self.scheduler
        if self.dead:
            timer._cancelled = True
            self._held.append(timer)
        elif not scheduler.dead:  # Scheduler.at, inlined for speed
            scheduler.seq = seq = scheduler.seq + 1
            when = timer._when
            now = scheduler.now
            heappush(scheduler.heap, (when if when > now else now, seq, self._fire, timer))
        return timer

    def _fire(self, timer: SimTimer) -> None:
        """Handle a timer that is due: post its callback to the loop, unless it was cancelled."""
        timer._scheduler = None
        if timer._cancelled:
            self.scheduler.cancelled -= 1
        else:
            self.post(timer)

    def post(self, handle: SimHandle) -> None:
        """Submit a callback from the simulator, such as a timer or a packet. It runs once the node's CPU is free."""
        if self._armed:
            (self._held if self.dead else self._ready).append(handle)
            return
        # Never run it inside another node's callback, which may have called the simulator (to inject a fault, for
        # example).
        scheduler = self.scheduler
        if self._free_at <= scheduler.now and not scheduler.busy and self.turn_s is None:
            self._armed = True
            if scheduler.running:
                self._run(handle)
            else:  # the user's program intervenes between two steps
                with scheduler.stepping():
                    self._run(handle)
        else:
            self._ready.append(handle)
            self._arm()

    def post_at_once(self, handle: SimHandle) -> None:
        """Like :meth:`post`, but the callback waits only for queued ones, not for the CPU time of the previous one."""
        if not self._armed:
            self._free_at = min(self._free_at, self.scheduler.now)
        self.post(handle)

    def run_if_idle(self, context: Context, method: Callable[[Any, Any], None], owner: Any, argument: Any) -> bool:
        """Call ``method(owner, argument)`` and return True if the CPU is free. Only an entry of the heap may call this.

        It has the effect of :meth:`post` with a :class:`PlainHandle`, in half the time. It writes nothing to the trace,
        so the method must add its own :data:`~gostore.sim.machines.trace.mark`.
        """
        scheduler = self.scheduler
        now = scheduler.now
        if self._armed or self._free_at > now or self.turn_s is not None:
            return False
        token = self._token
        self._free_at = now + self._callback_s
        self._armed = scheduler.busy = True
        scheduler.current = self
        scheduler.count += 1
        try:
            context.run(method, owner, argument)
        except SystemExit, KeyboardInterrupt:
            self._rearm_after_interrupt(now + self._callback_s)
            raise
        except BaseException as error:
            self._callback_failed(PlainHandle((method,), context), error)
        finally:
            scheduler.busy = False
        if scheduler.predicate is not None:
            scheduler.check()
        if self._token == token:
            if self._ready:
                self._arm()
            else:
                self._armed = False
        return True

    def waiting_for(self, function: Callable[..., None]) -> list[tuple[Any, ...]]:
        """Return the arguments of the calls of ``function`` that wait until this node is resumed or its CPU is free."""
        return [handle.call[1:] for handle in self._ready if handle.call[0] == function]

    def _arm(self) -> None:
        self._armed = True
        if self.turn_s is not None:
            self._wait_for_turn(self.turn_s)
        self.scheduler.at(self._free_at, self._spin, self._token)

    def _wait_for_turn(self, draw: Callable[[], float]) -> None:
        """Simulate CPU contention: a node that was idle or has used up its time slice waits ``draw()`` seconds."""
        now = self.scheduler.now
        if self._free_at < now or self._free_at >= self._slice_ends_at:
            self._free_at = max(self._free_at, now) + draw()
            self._slice_ends_at = self._free_at + SLICE_S

    def _spin(self, token: int) -> None:
        """Run a simulated node's ready callbacks on a scheduler wake-up, unless it is stale or the node stopped."""
        if token == self._token and not self.paused and not self.dead:
            if self._ready:
                self._run(self._ready.popleft())
            else:
                self._armed = False

    def _run(self, handle: SimHandle) -> None:  # noqa: PLR0912  # splitting it would be slower
        """Run ``handle`` and then the ready callbacks, until none is left or another simulated event is due.

        Each callback runs at the virtual time at which the node's simulated CPU becomes free.
        """
        # This loop takes a tenth of a simulation's run time, so it avoids repeated lookups and calls.
        scheduler = self.scheduler
        ready = self._ready
        token = self._token
        marks = self._marks
        callback_s = self._callback_s
        scheduler.current = self
        scheduler.busy = True
        try:
            while True:
                if not handle._cancelled:
                    now = scheduler.now
                    scheduler.count += 1
                    if marks is not None:
                        marks += mark(now, self.index)
                    if self._shown is not None:
                        self._shown(now, self.index, handle.call[0])
                    if scheduler.entered is not self and not handle.plain:
                        self._enter()
                    try:
                        handle._context.run(*handle.call)
                    except (SystemExit, KeyboardInterrupt) as error:
                        if not handle._context.run(contains_exit, self, error):
                            self._rearm_after_interrupt(now + callback_s)
                            raise
                    except BaseException as error:  # the loop's exception handler reports it, as with any asyncio loop
                        self._callback_failed(handle, error)
                    free_at = now + callback_s
                    if self.debt_s:
                        free_at += self.debt_s
                        self.debt_s = 0.0
                    self._free_at = free_at
                    if scheduler.predicate is not None:
                        scheduler.check()
                    if self._token != token:  # the callback paused or crashed this loop
                        return
                    if not ready:
                        break
                    # Return to the scheduler if it must stop here, or if another event is due before the next callback.
                    heap = scheduler.heap
                    stops = scheduler.count >= scheduler.count_stop or free_at > scheduler.until
                    if stops or (heap and heap[0][0] <= free_at):
                        self._arm()
                        return
                    scheduler.now = free_at
                elif not ready:
                    break
                handle = ready.popleft()
            self._armed = False
        finally:
            scheduler.busy = False

    def _enter(self) -> None:
        """Make this loop asyncio's running loop, and the owner of asynchronous generators that start from now on."""
        self.scheduler.entered = self
        asyncio._set_running_loop(self)
        sys.set_asyncgen_hooks(None, self._asyncgen_dropped)

    def _rearm_after_interrupt(self, free_at: float) -> None:
        """Schedule a new wake-up after Ctrl-C or ``SystemExit`` interrupted a callback, so the loop stays usable."""
        self._free_at = free_at
        self._arm()

    def charge(self, size_bytes: int) -> None:
        """Charge the running callback the CPU time for sending or receiving ``size_bytes`` bytes."""
        self.debt_s += size_bytes * self.processor.byte_s

    def run_after_work(self, seconds: float, handle: SimHandle) -> None:
        """Keep the CPU busy for ``seconds`` from the start of the running callback, then run ``handle`` first."""
        self.debt_s += max(0.0, seconds - self._callback_s)
        self._ready.appendleft(handle)

    def _asyncgen_dropped(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Close an abandoned, unfinished asynchronous generator in a new task, as asyncio does."""
        if self.dead or self.scheduler.dead:
            return
        if self.scheduler.current is self:
            self.create_task(generator.aclose())
        else:
            # The garbage collector found the generator while other code was running, so keep it suspended.
            self._held.append(generator)

    # -- tasks and futures

    def create_future(self) -> SimFuture:
        return SimFuture(loop=self)

    def create_task(self, coro: Any, *, name: str | None = None, context: Context | None = None, **options: Any) -> Any:
        if self.scheduler.dead:
            coro.close()  # the coroutine has not started, so closing it runs none of its code
        if self._task_factory is not None:
            options = options if context is None else {**options, "context": context}
            task = self._task_factory(self, coro, **options)
            if name is not None:
                task.set_name(name)
        else:
            order = self.scheduler.next_order()
            # asyncio numbers unnamed tasks per process. Names can appear in logs, so number them per simulation.
            name = name if name is not None else f"Task-{order}"
            task = SimTask(coro, loop=self, order=order, name=name, context=context, **options)
        if self.scheduler.dead:
            task._log_destroy_pending = False
            return task
        tasks = self._tasks
        tasks.append(task)
        if len(tasks) >= self._sweep_at:
            self.sweep()
        return task

    def tasks(self) -> list[SimTask]:
        """Return the unfinished tasks in order of creation."""
        return [task for task in self._tasks if not task.done()]

    @property
    def unfinished(self) -> bool:
        """Whether this simulated loop may hold suspended coroutines: it has an unfinished task or retained objects.

        Objects are retained so that their finalizers do not run after a simulated crash.
        """
        return bool(self._held) or any(not task.done() for task in self._tasks)

    @property
    def ready(self) -> int:
        """The number of callbacks that are waiting for this simulated node's CPU."""
        return len(self._ready)

    def sweep(self) -> None:
        """Drop the references to finished tasks, so that they and their results can be freed."""
        self._tasks = self.tasks()
        self._sweep_at = max(SWEEP_MIN, 2 * len(self._tasks))

    def set_task_factory(self, factory: Any) -> None:
        self._task_factory = factory

    def get_task_factory(self) -> Any:
        return self._task_factory

    # -- pause and crash

    def pause(self) -> None:
        """Stop running callbacks, like a process that receives SIGSTOP. Callbacks that become due are queued."""
        if not self.paused and not self.dead:
            self.paused = True
            self._armed = True
            self._token += 1

    def resume(self) -> None:
        """Resume a paused loop, starting with the callbacks that became due during the pause."""
        if self.paused and not self.dead:
            self.paused = False
            if self._ready:
                self._arm()
            else:
                self._armed = False

    def crash(self) -> None:
        """Crash the simulated node's event loop. None of its code runs again, not even a ``finally`` block."""
        if not self.dead:
            self.dead = self._armed = True
            self._token += 1
            self._held.extend(self._ready)
            self._ready.clear()

    def hold(self, thing: Any) -> None:
        """Keep an object alive until the simulation is closed, so that its finalizer does not run after a crash."""
        self._held.append(thing)

    def dispose(self) -> None:
        """Release all tasks and callbacks when the simulation closes.

        None of their code runs, because :mod:`gostore.sim.machines.finalizer_suppression` has disabled their
        finalizers.
        """
        self.dead = self._armed = True
        for task in self._tasks:
            task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._tasks.clear()
        self._ready.clear()
        self._held.clear()

    # -- uncaught errors

    def _callback_failed(self, handle: SimHandle, error: BaseException) -> None:
        callback = getattr(handle.call[0], "__qualname__", type(handle.call[0]).__name__)
        self.call_exception_handler({"message": f"Exception in callback {callback}", "exception": error})

    def set_exception_handler(self, handler: Any) -> None:
        self._exception_handler = handler

    def get_exception_handler(self) -> Any:
        return self._exception_handler

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        if self.dead or self.scheduler.dead:
            return
        if self._exception_handler is None:
            self.default_exception_handler(context)
            return
        try:
            self._exception_handler(self, context)
        except SystemExit, KeyboardInterrupt:
            raise
        except BaseException as error:
            self.default_exception_handler({"message": "Unhandled error in exception handler", "exception": error})

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        message = context.get("message") or "Unhandled exception in event loop"
        self.errors_count += 1
        if len(self.errors) < ERRORS_KEPT_MAX:
            self.errors.append(f"{message}: {error!r}" if error is not None else message)
        self.log.error("%s", message, exc_info=error)
        if error is not None and self.scheduler.on_uncaught is not None:
            self.scheduler.on_uncaught(self.name, error)

    # -- the rest of asyncio's loop interface

    def is_running(self) -> bool:
        return self.scheduler.running and not self.dead

    def is_closed(self) -> bool:
        return self.dead or self.scheduler.dead

    get_debug = staticmethod(bool)  # returns False without running Python code; every new future calls it

    def set_debug(self, enabled: bool) -> None:
        """Do nothing. asyncio's debug mode measures real time, so it stays off."""

    def run_forever(self) -> NoReturn:
        raise RuntimeError(f"{self!r} is controlled by its simulation: use World.run(coroutine)")

    def run_until_complete(self, future: Any) -> NoReturn:
        if asyncio.iscoroutine(future):
            future.close()
        raise RuntimeError(f"{self!r} is controlled by its simulation: use World.run(coroutine)")

    def stop(self) -> NoReturn:
        raise RuntimeError(f"{self!r} is controlled by its simulation: use World.crash(name)")

    def close(self) -> None:
        """Do nothing. A simulated loop ends only when its node crashes or the simulation is closed."""

    async def shutdown_asyncgens(self) -> None:
        """Do nothing. Each abandoned asynchronous generator is closed when it is dropped."""

    async def shutdown_default_executor(self, timeout: float | None = None) -> None:
        """Do nothing, because a simulated loop has no executor."""

    def run_in_executor(  # type: ignore[override]
        self, executor: Any, func: Callable[..., Any], *args: Any
    ) -> NoReturn:
        determinism_guard.forbid(
            f"run_in_executor({getattr(func, '__qualname__', func)}): a thread's timing cannot be replayed"
        )

    def subprocess_exec(self, *_: Any, **__: Any) -> NoReturn:
        determinism_guard.forbid(determinism_guard.PROCESSES)

    subprocess_shell = subprocess_exec

    # -- the network

    async def create_datagram_endpoint(
        self, protocol_factory: Any, local_addr: Any = None, remote_addr: Any = None, **options: Any
    ) -> Any:
        return await self.host.net.create_datagram_endpoint(self, protocol_factory, local_addr, remote_addr, **options)

    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        return await self.host.net.streams.create_server(self, protocol_factory, host, port, **options)

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        return await self.host.net.streams.create_connection(self, protocol_factory, host, port, **options)

    async def sock_connect(self, sock: Any, address: Any) -> None:
        await self.host.net.streams.sock_connect(self, sock, address)

    async def getaddrinfo(
        self, host: Any, port: Any, *, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
    ) -> list[Any]:
        """Resolve a literal IPv4 address, ``localhost`` or a node name. Raises ``socket.gaierror`` for other hosts."""
        return self.host.net.getaddrinfo(self.host, host, port, family, type, proto)

    async def getnameinfo(self, sockaddr: Any, flags: int = 0) -> tuple[str, str]:
        if flags & (socket.NI_NUMERICHOST | socket.NI_NUMERICSERV):
            return str(sockaddr[0]), str(sockaddr[1])
        return self.host.net.name_of(sockaddr[0]), str(sockaddr[1])
