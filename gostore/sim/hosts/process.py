"""A simulated process and its threads.

Theory of operation
-------------------
A process is a :class:`~gostore.sim.machines.loop.SimLoop` whose callbacks resume greenlets, so it has the CPU, the
pauses and the crashes of any simulated node. A thread runs until it blocks; it is never preempted. Every blocking call
is built on :meth:`HostProcess.wait`, which names the object that it waits for, and :meth:`Kernel.notify`, which wakes
the threads that wait for an object. A crash simply never resumes them.
"""

from __future__ import annotations

import _thread
import asyncio
import itertools
import math
import sys
import threading
import traceback
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import Context
from functools import partial
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple, NoReturn

from gostore.sim.hosts.carrier import CARRIER, HAS_GREENLET
from gostore.sim.hosts.contacts import ClientContacts
from gostore.sim.hosts.cpython import Function, ThreadLocalStorage, unpatched
from gostore.sim.hosts.generators import HostGenerators
from gostore.sim.hosts.large_values import LargeValues
from gostore.sim.hosts.own_variables import OwnVariables
from gostore.sim.hosts.task_failures import TaskRegistry, comes_from_network
from gostore.sim.machines import determinism_guard
from gostore.sim.machines.errors import DeterminismError
from gostore.sim.machines.handles import PlainHandle, PlainTimer
from gostore.sim.machines.loop import SimLoop
from gostore.sim.machines.scheduler import Scheduler

if HAS_GREENLET:
    from greenlet import getcurrent, greenlet

    from gostore.sim.hosts.unwinding import ProcessEnded, unwind

if TYPE_CHECKING:
    from gostore.sim.hosts.files import HostFiles
    from gostore.sim.hosts.modules import ModuleTables
    from gostore.sim.hosts.world import HostNode


WAKE_S: Final = 0.000_1
"""The mean time until a new or unblocked thread runs. It lets the seed decide the order of threads."""

BUSY_READINGS: Final = 10_000
BUSY_WAIT_S: Final = 0.05
"""The time that a thread takes to read its clocks :data:`BUSY_READINGS` times without blocking."""

THREADS_MAX: Final = 10_000
"""The most live threads of one process."""

real_thread_id: Final = unpatched(_thread.get_ident)


def current_process() -> HostProcess | None:
    """Return the simulated process whose code is running on the calling real thread, if any."""
    return getattr(determinism_guard._worlds.get(real_thread_id()), "process", None)


def report_callback_error(error: BaseException) -> None:
    """Make the run raise the error of a function that C code has called, and that therefore cannot raise it."""
    process = current_process()
    if process is not None:
        process.scheduler.abort(error, process.name)
    else:
        traceback.print_exception(error)


class Replacement(NamedTuple):
    """The simulated version of a function or method. It gets the process before the other arguments.

    If it returns ``NotImplemented``, the original is called.
    """

    owner: Any
    name: str
    simulated: Function


class Kernel(Scheduler):
    """The scheduler of simulated hosts, with the state that their processes share."""

    modules: ModuleTables

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self.process: HostProcess | None = None
        """The process that is running one of its threads."""
        self.loaded: HostProcess | None = None
        """The process whose modules and other globals are in place."""
        self.on_unload: Callable[[HostProcess], None] = lambda process: None
        """Called after a process has run, when the variables have the values of the surrounding program."""
        self.shared: Sequence[object] = ()
        """The objects of the surrounding program of which no process gets a copy."""
        self.waiting: dict[object, dict[HostThread, Callable[[], object]]] = {}
        """The threads that wait for each object, with their conditions."""
        self.lock_owners: weakref.WeakKeyDictionary[Any, list[HostThread]] = weakref.WeakKeyDictionary()
        """The owner of each held lock, once for each time that it has acquired the lock."""
        self.file_changes: list[tuple[str, float, int]] | None = None
        """If it is a list, it gets the host, the time and a hash of the stack before and after each file change."""
        self.contacts = ClientContacts()
        self.large_values = LargeValues()
        self.thread_ids = itertools.count(1)
        self.streams: dict[str, Any] = {}
        """The surrounding program's ``stdout`` and ``stderr``."""
        self.generators = HostGenerators()
        self.has_covered_classes = False
        """Whether the classes with finalizers have been looked for since the surrounding program last ran."""

    def drive(self, **limits: Any) -> None:
        CARRIER.run(self, partial(super().drive, **limits), self.halt)

    def notify(self, subject: object) -> None:
        """Wake the threads that wait for ``subject`` and whose conditions now hold."""
        for thread, is_ready in self.waiting.get(subject, {}).items():
            if is_ready():
                thread.wake()

    def load(self, process: HostProcess | None) -> None:
        """Put the globals of a process in place, or with None those of the surrounding program."""
        if process is not self.loaded:
            if self.loaded is not None:
                self.loaded.swap_globals()
            self.modules.switch(process)
            if self.loaded is not None:
                self.on_unload(self.loaded)
            if process is not None:
                process.swap_globals()
            self.generators.switch_to(process)
            self.loaded = process

    @contextmanager
    def unloaded(self) -> Iterator[None]:
        """Give the variables the values of the surrounding program within the block."""
        running = self.loaded
        self.load(None)
        try:
            yield
        finally:
            self.load(running)

    def leave(self) -> None:
        super().leave()
        self.load(None)


class HostThread:
    """A simulated thread. ``handle`` is its ``threading.Thread``."""

    def __init__(self, process: HostProcess, function: Callable[[], object], handle: threading.Thread) -> None:
        self.process = process
        self.handle = handle
        self.ident = next(process.scheduler.thread_ids)
        self.has_just_resumed = False
        self._functions = [function]
        self._greenlet: Any = None
        self._innermost: greenlet
        """The greenlet that continues. It differs if the program runs greenlets of its own, as SQLAlchemy does."""
        self._locals: ThreadLocalStorage
        self._is_runnable = False

    def wake(self, delay_s: float = 0.0) -> None:
        """Let the thread continue once the CPU is free."""
        if not self._is_runnable and not self.process.dead:
            self._is_runnable = True
            if delay_s:
                self.process.set_timer(delay_s, self._resume)
            else:
                self.process.enqueue(self._resume)

    def _resume(self) -> None:
        self._is_runnable = False
        self.has_just_resumed = True
        self.process.clock_readings = 0
        self.process.scheduler.load(self.process)
        self._run()

    def _run(self) -> None:
        if self._greenlet is None:  # both must be created on the carrier thread
            self._greenlet = self._innermost = greenlet(self._main)
            self._locals = ThreadLocalStorage()
        self._enter(self._innermost.switch)

    def _enter(self, switch: Callable[[], object]) -> None:
        process = self.process
        kernel = self.process.scheduler
        kernel.process = process
        process.thread = self
        self._greenlet.parent = getcurrent()
        self._locals.swap()
        try:
            switch()
        finally:
            self._locals.swap()
            asyncio._set_running_loop(None)
            kernel.process = kernel.entered = None
            if not self._greenlet:
                self._locals.free()

    def _main(self) -> None:
        process = self.process
        kernel = self.process.scheduler
        asyncio._set_running_loop(None)
        sys.set_asyncgen_hooks(None, None)
        try:
            self._functions.pop()()
        except ProcessEnded, SystemExit, DeterminismError:
            pass  # sys.exit ends only its thread, and the run itself raises a refusal
        except KeyboardInterrupt as error:
            kernel.fail(error)
        except BaseException as error:
            process.report(error)
        del process.threads[self.ident]
        kernel.notify(self)

    @property
    def is_alive(self) -> bool:
        return self.ident in self.process.threads and not self.process.dead

    def suspend(self) -> None:
        """Return to the scheduler until :meth:`wake` is called."""
        if self.process.scheduler.dead:
            raise ProcessEnded
        loop = asyncio._get_running_loop()
        hooks = tuple(sys.get_asyncgen_hooks())  # the garbage collector cannot look into the original
        task = None if loop is None else asyncio.current_task(loop)
        if task is not None:
            asyncio.tasks._leave_task(task.get_loop(), task)
        self._innermost = getcurrent()
        interruption = self._greenlet.parent.switch()
        asyncio._set_running_loop(loop)
        sys.set_asyncgen_hooks(*hooks)
        if task is not None:
            asyncio.tasks._enter_task(task.get_loop(), task)
        if interruption:
            interruption()

    def variables(self) -> list[object]:
        """Return the values of the local variables on the thread's stack."""
        frames = traceback.walk_stack(self._innermost.gr_frame) if self._greenlet else ()
        return [value for frame, _ in frames for value in frame.f_locals.values()]

    def discard(self) -> None:
        """Free the thread's stack when the simulation closes."""
        if self._greenlet:
            self._enter(partial(unwind, self._innermost))
            sys.set_asyncgen_hooks(None, None)


class HostProcess(SimLoop):
    """One run of a program on a simulated host, from its start to its exit or crash."""

    thread_class = HostThread
    scheduler: Kernel
    node: HostNode
    thread: HostThread
    """The thread that is running, or that ran last."""
    rng: Random
    """The generator behind the functions of ``random``."""
    timing: Random
    """The generator that decides how long the operating system takes."""
    entropy: Callable[[int], bytes]
    files: HostFiles | None
    """The host's file system. It is None on the client's machine, whose test code uses real files."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self.threads: dict[int, HostThread] = {}
        self.clock_readings = 0
        self.is_isolated = False
        """Whether all the user's modules and the output are the process's own."""
        self.variables: OwnVariables | None = None
        """The variables of the program, if that is a function."""
        self._globals: list[list[Any]] = []
        self._parts: dict[Any, Any] = {}
        self._context = Context()

    def part[T](self, kind: Callable[[], T]) -> T:
        """Return this process's instance of a class, such as its table of sockets. The first call creates it."""
        if kind not in self._parts:
            self._parts[kind] = kind()
        part: T = self._parts[kind]
        return part

    def set_global(self, owner: object, name: str, value: object) -> None:
        """Give the process its own value of an attribute, such as ``sys.argv``, before it first runs."""
        self._globals.append([owner, name, value])

    def swap_globals(self) -> None:
        for entry in self._globals:
            owner, name, value = entry
            namespace = owner.__dict__  # if that were stored, closing would search all of ``sys`` for coroutines
            entry[2] = namespace.get(name)  # the next swap puts it back
            namespace[name] = value
        if self.variables is not None:
            self.variables.swap()

    def report(self, error: BaseException) -> None:
        """Report an exception that no code of the program has handled."""
        if not self.scheduler.dead:
            self.default_exception_handler({"message": "Unhandled exception", "exception": error})

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if error is not None and comes_from_network(error):
            self.log.info("%s: %r", context.get("message"), error)
        else:
            super().default_exception_handler(context)

    # threads

    def start_thread(self, function: Callable[[], object], handle: threading.Thread) -> HostThread:
        if len(self.threads) >= THREADS_MAX:
            raise RuntimeError(f"can't start new thread: a simulated process has at most {THREADS_MAX:,}")
        thread = self.thread_class(self, function, handle)
        thread.wake(self.wake_s() if self.threads else 0.0)
        self.threads[thread.ident] = thread
        return thread

    def wall_s(self) -> float:
        return self.clock.wall_s()

    def count_clock_reading(self) -> None:
        """Let time pass for a thread that keeps reading a clock, because it may be waiting for a deadline."""
        self.clock_readings += 1
        if not self.clock_readings % BUSY_READINGS:
            self.sleep(BUSY_WAIT_S)

    def wake_s(self) -> float:
        return self.timing.expovariate(1 / WAKE_S)

    def enqueue(self, function: Callable[[], None]) -> None:
        self._ready.append(PlainHandle((function,), self._context))
        if not self._armed:
            self._arm()

    def set_timer(self, delay_s: float, function: Callable[[], None]) -> PlainTimer:
        timer = PlainTimer(self.scheduler.now + delay_s, (function,), self._context, self.scheduler)
        self.start(timer)
        return timer

    def wait(self, subject: object, is_ready: Callable[[], object], timeout_s: float | None = None) -> bool:
        """Suspend the running thread until ``is_ready()``, which must have no effect. Return False after a timeout."""
        kernel = self.scheduler
        thread = self.thread
        deadline = math.inf if timeout_s is None else kernel.now + timeout_s
        while not is_ready():
            if kernel.now >= deadline:
                return False
            waiting = kernel.waiting.setdefault(subject, {})
            waiting[thread] = is_ready
            timer = None if deadline == math.inf else self.set_timer(deadline - kernel.now, thread.wake)
            thread.suspend()
            if timer is not None:
                timer.cancel()
            del waiting[thread]
            if not waiting:
                del kernel.waiting[subject]
        return True

    def sleep(self, seconds: float) -> None:
        """Suspend the running thread. With 0, it only lets the others run."""
        if not seconds >= 0:
            raise ValueError("sleep length must be non-negative")
        self._sleep(seconds)

    def _sleep(self, seconds: float) -> None:
        self.thread.wake(seconds)
        self.thread.suspend()

    def exit(self, error: BaseException | None) -> NoReturn:
        """End the process from one of its own threads. ``error`` is the reason, unless the exit is clean."""
        if not self.dead:
            self.node.on_exit(error)
            self.node.stop_process()
        self.thread.suspend()
        raise AssertionError("a thread of a dead process was resumed")

    def sweep(self) -> None:
        self.part(TaskRegistry).sweep()

    def dispose(self) -> None:
        super().dispose()
        self._parts.clear()
        self._globals.clear()
        self.variables = None
