"""The simulation environment: machines, the network between them, and methods to run them and inject faults.

    with World(seed=7) as world:
        node = world.add_node("n1", main=serve)     # serve(node) is the coroutine function of the machine's process
        answer = world.run(ask(), timeout_s=10)     # a coroutine of a client; works inside a notebook cell, too
        world.crash("n1"); world.restart("n1")
        print(world.now, world.trace.sha256)

Times are virtual seconds since the start of the simulation. The seed determines everything that happens in it.
"""

from __future__ import annotations

import logging
import math
import time
import weakref
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context
from random import Random
from typing import Any, ClassVar, Self

from gostore.common.errors import ConfigError
from gostore.common.system.env import LOG_FORMAT, Env
from gostore.common.user_arguments import check_positive_number
from gostore.common.usercode.module_origin import on_first_import
from gostore.common.usercode.runtime.environment import ServiceEnvironment
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.sim.machines import determinism_guard, finalizer_suppression
from gostore.sim.machines.clock import SimClock, SimStamps
from gostore.sim.machines.deferred import deferred
from gostore.sim.machines.disk import SimDisk
from gostore.sim.machines.errors import LimitError, SimulationError
from gostore.sim.machines.links import latency_factor
from gostore.sim.machines.loop import Processor, SimLoop, SimTask
from gostore.sim.machines.net import CLIENT, Host, NetConfig, Network
from gostore.sim.machines.scheduler import EPOCH_S, Scheduler
from gostore.sim.machines.trace import Trace, trace_factory

on_first_import.append(determinism_guard.suspended)

Main = Callable[["SimNode"], Coroutine[Any, Any, Any]]

# The default limits of a run, the first being an hour of virtual time. A scenario that never ends is an error.
VIRTUAL_S_MAX = 3600.0
CALLBACKS_MAX = 200_000_000

# The number of most recent log lines that a node keeps.
LOG_LINES_MAX = 1_000

# The duration of a sync is log-normal. Its median, in seconds, is about what a solid-state disk needs for one file.
SYNC_S = 0.000_3
SYNC_SIGMA = 0.5


class SimNode:
    """One simulated machine: its network host, its disk, its clock, and the process that runs on it, if any.

    ``loop`` and ``env`` belong to the running process and are replaced at every start. ``task`` runs the process's main
    coroutine. ``incarnation`` counts the starts, from 1.
    """

    # typeshed marks the methods for descriptors, subprocesses and signals as abstract. In asyncio they just raise.
    loop_class: ClassVar[type[SimLoop]] = SimLoop  # type: ignore[type-abstract]

    def __init__(self, world: World, name: str, host: Host, processor: Processor, main: Main | None) -> None:
        self.name = name
        self.host = host
        self.clock = SimClock(world.scheduler)
        self._disk: SimDisk | None = None
        self.disk_slow_s = 0.0
        """The slow-disk fault: extra seconds that every sync takes."""
        self.processor = processor
        self.busy_s = 0.0
        """The CPU contention fault: the mean time, in seconds, that the process waits for each time slice."""
        self.main = main
        self.incarnation = 0
        self._log_lines: deque[str] | None = None
        self.task: SimTask | None = None
        self.loop: SimLoop
        self.env: Env
        self._scheduler = world.scheduler
        self._rngs: dict[str, Random] = {}
        self._log = self._new_log()

    @property
    def log_lines(self) -> deque[str]:
        """The node's most recent log lines, timestamped with its own wall clock. They are kept across restarts."""
        if self._log_lines is None:
            self._log_lines = deque(maxlen=LOG_LINES_MAX)
        return self._log_lines

    def _new_log(self) -> logging.Logger:
        # Avoid logging.getLogger: its loggers would be shared by all simulations, and are never freed.
        log = logging.Logger(f"gostore.{self.name}", logging.INFO)
        log.addHandler(_LogLineHandler(self.log_lines))
        return log

    def _rng(self, purpose: str) -> Random:
        """Return this machine's generator for a purpose. It takes 3 kB, so it is created on first use."""
        if purpose not in self._rngs:
            self._rngs[purpose] = self._scheduler.rng(f"{purpose}:{self.name}")
        return self._rngs[purpose]

    def __repr__(self) -> str:
        return f"<SimNode {self.name} {self.state}>"

    @property
    def disk(self) -> SimDisk:
        if self._disk is None:
            self._disk = SimDisk(deferred(self._rng, "disk"), sync_s=self._sync_s)
        return self._disk

    @disk.setter
    def disk(self, disk: SimDisk) -> None:
        self._disk = disk

    @property
    def has_disk(self) -> bool:
        """Whether anything has used this machine's disk."""
        return self._disk is not None

    @property
    def address(self) -> str:
        return self.host.address

    @property
    def state(self) -> str:
        """The state of the machine's process: ``running``, ``paused`` or ``down``."""
        if self.loop.dead:
            return "down"
        return "paused" if self.loop.paused else "running"

    def start(self) -> None:
        """Start a new process on this machine, with a new event loop and environment, and run ``main`` in it."""
        scheduler = self._scheduler
        self.incarnation += 1
        self.host.down = False
        self.loop = self.loop_class(scheduler, self.name, self.host, self.clock, self.processor, self._log)
        self.be_busy(self.busy_s)
        self._start_process()

    def _start_process(self) -> None:
        scheduler = self._scheduler
        self.env = Env(
            name=self.name,
            clock=self.clock,
            rng=scheduler.rng(f"node:{self.name}:{self.incarnation}"),
            disk=self.disk,
            log=self._log,
            entropy=scheduler.rng(f"entropy:{self.name}:{self.incarnation}").randbytes,
            python=self._python,
            stamps=SimStamps,
        )
        self.env.on_fatal = self._fatal
        if self.main is not None:
            self.task = self.spawn(self._run_main(self.main), name="main")

    async def _run_main(self, main: Main) -> Any:
        """Run the process's main coroutine. Nobody awaits it, so an exception in it stops the simulation."""
        try:
            return await main(self)
        except Exception as error:
            self._scheduler.abort(error, self.name)
            raise

    def _python(self) -> dict[str, Any]:
        clock = Clock(lambda: self.clock.wall_s() - EPOCH_S, lambda: self._scheduler.now)
        rng = self._scheduler.rng(f"services:{self.name}:{self.incarnation}")
        return ServiceEnvironment(rng, clock, self._scheduler.module_templates).builtins()

    def be_busy(self, wait_s: float) -> None:
        """Simulate CPU contention: the process waits ``wait_s`` seconds on average for each time slice. 0 ends it."""
        self.busy_s = wait_s
        self.loop.turn_s = (lambda: self._rng("turns").expovariate(1.0 / wait_s)) if wait_s > 0.0 else None

    def spawn(self, coroutine: Coroutine[Any, Any, Any], *, name: str) -> SimTask:
        """Start a coroutine on this machine as a task without an owner, and return the task. Meant for tests."""
        # Use a fresh context, so that context variables of the surrounding program do not leak into the simulation.
        task: SimTask = Context().run(self.loop.create_task, coroutine, name=f"{self.name}/{name}")
        return task

    def _sync_s(self) -> float:
        return SYNC_S * latency_factor(self._rng("sync"), SYNC_SIGMA) + self.disk_slow_s

    def _fatal(self, reason: str) -> None:
        """Record a fatal error of the node in the trace and stop its process, as a real process would exit."""
        scheduler = self._scheduler
        scheduler.trace.add(scheduler.now, f"{self.name} fatal: {reason}")
        self.stop_process()

    def stop_process(self) -> None:
        """Kill the process immediately. Its machine stays up and closes its connections."""
        if not self.loop.dead:
            self.loop.crash()
            self.loop.hold((self.env, self.task))
            self.host.net.process_died(self.host)
            self.disk.process_died()

    def cut_power(self) -> None:
        """Cut the machine's power: its process dies, peers are not notified, and unsynced data may be lost."""
        self.host.net.power_cut(self.host)
        self.stop_process()
        self.disk.power_cut()


class _LogLineHandler(logging.Handler):
    """A logging handler that appends the formatted lines to a bounded deque."""

    def __init__(self, lines: deque[str]) -> None:
        super().__init__()
        self._lines = lines
        formatter = logging.Formatter(LOG_FORMAT)
        formatter.converter = time.gmtime  # use UTC, so that the lines are the same in every time zone
        self.setFormatter(formatter)

    def emit(self, record: logging.LogRecord) -> None:
        self._lines.extend(self.format(record).splitlines())


class World:
    """A deterministic simulation of machines and their network. The same ``seed`` reproduces the same run.

    ``net`` configures the network, and ``processor`` the default CPU of a machine. ``trace_sink`` receives a readable
    line for everything that happens, which is slow. ``hashed`` enables ``trace.sha256``. Use the object as a context
    manager, or call :meth:`close`.
    """

    node_class: ClassVar[type[SimNode]] = SimNode
    scheduler_class: ClassVar[type[Scheduler]] = Scheduler

    def __init__(
        self,
        seed: int | str = 0,
        *,
        net: NetConfig | None = None,
        processor: Processor | None = None,
        trace_sink: Callable[[str], None] | None = None,
        hashed: bool = True,
    ) -> None:
        self.scheduler = self.scheduler_class(seed, trace_factory.get()(trace_sink, hashed=hashed))
        self.net = Network(self.scheduler, net)
        self.processor = processor if processor is not None else Processor()
        self.nodes: dict[str, SimNode] = {}
        # The finalizer keeps the scheduler, and so all simulated objects, alive until this object is closed or dropped.
        # The garbage collector therefore never frees a suspended coroutine of an open simulation.
        self._finalizer = weakref.finalize(self, _dispose, self.scheduler)

    def __repr__(self) -> str:
        state = "closed" if self.scheduler.dead else f"{len(self.nodes)} nodes, {self.now:.3f} s"
        return f"<World seed={self.seed!r} {state}>"

    # -- properties and statistics

    @property
    def seed(self) -> int | str:
        return self.scheduler.seed

    @property
    def now(self) -> float:
        """The current virtual time, in seconds."""
        return self.scheduler.now

    @property
    def trace(self) -> Trace:
        return self.scheduler.trace

    @property
    def callbacks(self) -> int:
        """The number of callbacks that have run, which identifies the current point of the run (see :meth:`step`)."""
        return self.scheduler.count

    def statistics(self) -> dict[str, int]:
        """Return counts of callbacks, messages (deliveries and drops), uncaught errors and lost datagrams by reason."""
        counts = {
            "callbacks": self.callbacks,
            "messages": self.trace.messages,
            "errors": sum(loop.errors_count for loop in self.scheduler.loops),
        }
        return counts | {f"dropped, {reason}": count for reason, count in sorted(self.net.drops.items())}

    def rng(self, purpose: str) -> Any:
        """Return a seeded random generator for test code, such as a fault injector. Each ``purpose`` has one stream."""
        return self.scheduler.rng(f"harness:{purpose}")

    # -- machines

    def add_node(self, name: str, main: Main | None = None, *, processor: Processor | None = None) -> SimNode:
        """Add a machine, start its process and return the machine.

        ``main(node)`` is the coroutine function of the process; without it the machine idles. Raises ``ValueError`` if
        the name is taken.
        """
        node = self.node_class(self, name, self.net.add_host(name), processor or self.processor, main)
        self.nodes[name] = node
        node.start()
        return node

    def node(self, name: str) -> SimNode:
        """Return the machine ``name``. If there is none, raise a :class:`SimulationError` that lists the machines."""
        node = self.nodes.get(name)
        if node is None:
            known = ", ".join(self.nodes) or "none"
            raise SimulationError(
                f"node {name!r} does not exist; existing nodes: {known}", seed=self.seed, time_s=self.now
            )
        return node

    def client(self, name: str | None = None) -> SimNode:
        """Return the simulated machine that runs the user's calls, creating it on first use.

        It has no main process, and its CPU time is free.
        """
        name = name or self.net.client
        return self.nodes.get(name) or self.add_node(name, processor=Processor(0.0, 0.0))

    # -- machine faults; network faults are methods of ``net``

    def crash(self, name: str) -> None:
        """Kill the process, like SIGKILL: no cleanup runs, the kernel closes its sockets, and written data stays."""
        self._note("crash", name)
        self.node(name).stop_process()

    def power_cut(self, name: str) -> None:
        """Cut the machine's power. Its peers are not notified, and its disk may lose unsynced data."""
        self._note("power_cut", name)
        self.node(name).cut_power()

    def restart(self, name: str) -> SimNode:
        """Start the machine's process again with the same ``main``. A running process is killed first."""
        self._note("restart", name)
        node = self.node(name)
        node.stop_process()
        node.start()
        return node

    def pause(self, name: str) -> None:
        """Pause the process, like SIGSTOP. The machine's kernel keeps handling the network."""
        self._note("pause", name)
        self.node(name).loop.pause()

    def resume(self, name: str) -> None:
        self._note("resume", name)
        self.node(name).loop.resume()

    def _note(self, what: str, name: str) -> None:
        self.trace.add(self.now, f"{what} {name}")

    # -- running

    def at(self, when_s: float, function: Callable[[], None]) -> None:
        """Call ``function`` at virtual time ``when_s``, outside any node, for example to inject a fault."""

        scheduler = self.scheduler

        def call(_: None) -> None:
            scheduler.leave()
            function()

        scheduler.at(when_s, call)

    def run[T](
        self,
        coroutine: Coroutine[Any, Any, T],
        *,
        on: str = CLIENT,
        timeout_s: float = VIRTUAL_S_MAX,
        callbacks_max: int = CALLBACKS_MAX,
    ) -> T:
        """Run a coroutine to completion on the client machine, or on the node ``on``, and return its result.

        Raises the coroutine's exception or :class:`DeterminismError`. Raises :class:`LimitError` if the coroutine takes
        more than ``timeout_s`` of virtual time or more than ``callbacks_max`` callbacks, or if no event is left that
        could wake it.
        """
        try:
            node = self.client() if on == CLIENT else self.node(on)
            self._check_idle()
        except BaseException:
            coroutine.close()
            raise
        task = node.spawn(coroutine, name="run")
        task.add_done_callback(lambda _: self.scheduler.halt())
        try:
            self._drive("the coroutine to end", timeout_s, callbacks_max, task.done)
        except BaseException:
            # Cancel the task, or it would continue during the next run, which does not wait for it.
            task.cancel()
            raise
        result: T = task.result()
        return result

    def run_for(self, seconds: float, *, callbacks_max: int = CALLBACKS_MAX) -> None:
        """Run for ``seconds`` of virtual time. Raises :class:`LimitError` after ``callbacks_max`` callbacks."""
        end = self.now + seconds
        self._check_idle()
        self._drive(f"virtual time {end:g} s", seconds, callbacks_max, lambda: self.now >= end)

    def step(self, callbacks: int = 1) -> int:
        """Run up to ``callbacks`` callbacks, stopping early if no events are left. Return the number that ran."""
        self._check_idle()
        before = self.callbacks
        self.scheduler.drive(count_max=callbacks)
        return self.callbacks - before

    def _check_idle(self) -> None:
        if self.scheduler.running:
            raise SimulationError("the simulation is already running; await instead", seed=self.seed, time_s=self.now)

    def _drive(self, what: str, timeout_s: float, callbacks_max: int, done: Callable[[], bool]) -> None:
        """Run the scheduler within the limits. Unless ``done()`` is true afterwards, raise :class:`LimitError`."""
        scheduler = self.scheduler
        until = scheduler.now + timeout_s
        before = scheduler.count
        scheduler.drive(until=until, count_max=callbacks_max)
        if done():
            return
        if scheduler.count - before >= callbacks_max:
            reason = f"waited for {what}: callbacks_max = {callbacks_max:,} callbacks were not enough"
        elif scheduler.head_time() == math.inf:
            reason = f"waited for {what}: no events are left, so it can never happen"
        else:
            reason = f"waited for {what}: timeout_s = {timeout_s:g} s of virtual time were not enough"
        raise LimitError(reason + self.trouble(), seed=self.seed, time_s=self.now)

    def trouble(self) -> str:
        """Return diagnostic lines for an error message: the nodes that are not running, and recent uncaught errors."""
        lines = [f"\n  {node.name} is {node.state}" for node in self.nodes.values() if node.state != "running"]
        lines += [f"\n  {loop.name}: {error}" for loop in self.scheduler.loops for error in loop.errors[-3:]]
        return "".join(lines[:20])

    # -- closing

    def close(self) -> None:
        """Close the simulation. All nodes stop where they are, and none of their code runs again."""
        self._check_idle()
        self._finalizer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def _dispose(scheduler: Scheduler) -> None:
    """Free everything that a simulation holds without running any of its code (see
    :mod:`gostore.sim.machines.finalizer_suppression`).
    """
    scheduler.dead = True
    if any(loop.unfinished for loop in scheduler.loops):
        finalizer_suppression.silence(scheduler.loops)
    for loop in scheduler.loops:
        loop.dispose()
    scheduler.clear()


def check_world(seed: Any, net: Any, processor: Any, trace_sink: Any, virtual_s_max: Any, callbacks_max: Any) -> None:
    """Validate the user's arguments for a simulation and its limits. Raises :class:`ConfigError` for a bad one."""
    if type(seed) not in (int, str):
        raise ConfigError(f"seed = {seed!r}: expected an integer or a string")
    for name, value, kind in (("net", net, NetConfig), ("processor", processor, Processor)):
        if value is not None and not isinstance(value, kind):
            raise ConfigError(f"{name} = {value!r}: expected a {kind.__module__}.{kind.__name__}")
    if trace_sink is not None and not callable(trace_sink):
        raise ConfigError(f"trace_sink = {trace_sink!r}: expected a function that takes a line, such as print")
    check_positive_number("virtual_s_max", virtual_s_max)
    check_positive_number("callbacks_max", callbacks_max)


def run[T](main: Callable[[World], Coroutine[Any, Any, T]], seed: int | str = 0, **options: Any) -> T:
    """Run ``main(world)`` on the client machine of a new simulation, close that, and return the result."""
    with World(seed, **options) as world:
        return world.run(main(world))


__all__ = ["CLIENT", "SimNode", "World", "run"]
