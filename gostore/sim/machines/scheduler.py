"""The discrete-event scheduler: one virtual clock and one heap of pending events for all nodes of a simulation.

Theory of operation
-------------------
The heap holds ``(time, sequence, function, argument)``. The sequence number makes the order total: two entries with the
same time run in the order in which they were scheduled, and nothing depends on a memory address. An entry belongs
either to the simulator (a packet arrives, a fault begins) or to a node (a timer fires, the CPU resumes work). A node's
entries go through its :class:`~gostore.sim.machines.loop.SimLoop`, which runs its ready callbacks one at a time, each
at its own virtual time, until another entry is due first. The whole simulation is therefore a single, exactly
reproducible sequence of callbacks, ordered by virtual time.

A run is a function of the seed alone, because each source of nondeterminism is removed:

* Randomness: :meth:`Scheduler.rng` derives one stream per purpose from the seed, so that an extra sample for one
  purpose does not disturb the others.
* Real time, threads, sockets and entropy: :mod:`gostore.sim.machines.determinism_guard` patches them while the
  simulation runs.
* The garbage collector: it runs finalizers (``finally`` blocks of dropped generators, ``__del__``) when its counters
  reach a threshold, and those depend on what else the process has done. Automatic collection is off while the
  simulation runs; the scheduler collects after a fixed number of callbacks instead.
* Memory addresses: tasks and futures hash by their order of creation (:mod:`gostore.sim.machines.loop`).

The simulation advances only inside :meth:`Scheduler.drive`. That method may be called inside a running event loop (a
notebook cell): it sets aside the outer loop and its current task, and restores them afterwards.
"""

from __future__ import annotations

import asyncio
import gc
import hashlib
import math
import random
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from heapq import heapify, heappop, heappush
from typing import TYPE_CHECKING, Any

from gostore.common.system.caller_signals import ended_by_alarm
from gostore.common.usercode.runtime import virtual_time
from gostore.sim.machines import determinism_guard
from gostore.sim.machines.clock_readings import ClockReadings
from gostore.sim.machines.errors import BreakpointReached, SimulationError, seed_time_suffix
from gostore.sim.machines.trace import Trace

if TYPE_CHECKING:
    from gostore.sim.machines.loop import SimLoop

EPOCH_S = virtual_time.EPOCH_S

# Callbacks between two garbage collections of the young generations, and between two full collections. Smaller values
# use less memory; larger ones are faster. Counting callbacks makes finalizers run at the same point in every run.
COLLECT_YOUNG_EVERY = 50_000
COLLECT_ALL_EVERY = 2_000_000

# The number of new objects from which both young generations are collected when a simulation pauses. The lower number
# applies once the simulation has left a pause to Python's automatic collection, which frees earlier simulations.
COLLECT_NEW_FROM = 20_000
COLLECT_NEW_AGAIN_FROM = 2_000

# Cancelled timers stay in the heap until they are due. When there are more than this many, and they make up more than
# half of the heap, it is rebuilt without them. (A call's timeout is cancelled after a millisecond, but would stay for
# seconds.)
CANCELLED_MAX = 1_000

Entry = tuple[float, int, Callable[[Any], None], Any]


class Scheduler:
    """The discrete-event scheduler of one simulation. It owns the virtual clock, the event heap and the RNG streams.

    ``seed`` is any integer or string. ``trace`` records everything that happens (see
    :class:`~gostore.sim.machines.trace.Trace`).
    """

    __slots__ = (
        "__weakref__",
        "_collect_all_at",
        "_collect_at",
        "_collect_new_from",
        "_library_random",
        "_order",
        "around",
        "break_at",
        "busy",
        "cancelled",
        "count",
        "count_stop",
        "current",
        "dead",
        "entered",
        "failure",
        "halted",
        "heap",
        "loops",
        "module_templates",
        "now",
        "on_cancel",
        "on_collect",
        "on_uncaught",
        "pause_at",
        "predicate",
        "readings",
        "running",
        "seed",
        "seq",
        "trace",
        "until",
        "user_random",
    )

    def __init__(self, seed: int | str, trace: Trace | None = None) -> None:
        self.seed = seed
        self.now = 0.0
        self.until = math.inf
        self.pause_at = math.inf  # unlike ``until``, the event loops do not see it, so a pause cannot change the run
        self.count = 0  # callbacks run so far; it is the event index for limits and breakpoints
        self.count_stop = 0
        self.break_at = sys.maxsize  # drive raises Stopped before the callback with this index
        self.trace = trace if trace is not None else Trace()
        self.loops: list[SimLoop] = []
        self.module_templates: dict[str, dict[str, Any]] = {}  # see ServiceEnvironment
        self.current: SimLoop | None = None
        self.entered: SimLoop | None = None  # asyncio's running loop; see SimHandle.plain
        self.running = False
        self.busy = False  # whether a node's callback is running
        self.dead = False
        self.halted = False
        self.predicate: Callable[[], bool] | None = None
        self.failure: BaseException | None = None
        self.on_collect: Callable[[], None] | None = None  # called periodically, to bound the memory of a long run
        self.on_cancel: Callable[[asyncio.Task[Any]], None] | None = None  # gets each task before it is cancelled
        self.on_uncaught: Callable[[str, BaseException], None] | None = None  # gets a node's name and its error
        self.around: Callable[[], AbstractContextManager[None]] = nullcontext  # entered inside the determinism guard
        self.user_random: determinism_guard.UserRandom | None = None  # without it, `random` and `uuid` are forbidden
        self.readings = ClockReadings()
        self.cancelled = 0
        self.heap: list[Entry] = []
        self._library_random: random.Random | None = None
        self.seq = 0  # sequence number of the latest heap entry
        self._order = 0
        self._collect_at = COLLECT_YOUNG_EVERY
        self._collect_all_at = COLLECT_ALL_EVERY
        self._collect_new_from = COLLECT_NEW_FROM

    # -- used by nodes, the network and disks

    def rng(self, purpose: str) -> random.Random:
        """Return a new random generator whose stream depends only on the seed and on ``purpose``."""
        digest = hashlib.sha256(f"{self.seed}\0{purpose}".encode()).digest()
        return random.Random(int.from_bytes(digest[:16], "big"))

    @property
    def library_random(self) -> random.Random:
        """The seeded random generator for libraries that would otherwise use the process's global one."""
        if self._library_random is None:
            self._library_random = self.rng("libraries")
        return self._library_random

    def at(self, when: float, function: Callable[[Any], None], argument: Any = None) -> None:
        """Call ``function(argument)`` at virtual time ``when``, or now if that has passed."""
        if self.dead:
            return
        self.seq = seq = self.seq + 1
        heappush(self.heap, (when if when > self.now else self.now, seq, function, argument))

    def waiting_for(self, function: Callable[[Any], None]) -> list[Any]:
        """Return the arguments of all scheduled calls of ``function``, in the order in which they are due."""
        return [entry[3] for entry in sorted(entry for entry in self.heap if entry[2] == function)]

    def after(self, delay_s: float, function: Callable[[Any], None], argument: Any = None) -> None:
        self.at(self.now + delay_s, function, argument)

    def next_order(self) -> int:
        """Return the next serial number. Tasks and futures use these numbers as deterministic hashes."""
        self._order = order = self._order + 1
        return order

    def head_time(self) -> float:
        """Return the virtual time at which the next event is due, or infinity if none is scheduled."""
        return self.heap[0][0] if self.heap else math.inf

    def timer_cancelled(self) -> None:
        """Count a cancelled timer that is still in the heap, and rebuild the heap if there are too many of them."""
        self.cancelled += 1
        if self.cancelled > CANCELLED_MAX and self.cancelled * 2 > len(self.heap):
            # Modify the list in place, because drive() and the event loops hold references to it.
            self.heap[:] = [entry for entry in self.heap if not getattr(entry[3], "cancelled_timer", False)]
            heapify(self.heap)
            self.cancelled = 0

    def fail(self, error: BaseException) -> None:
        """Stop the simulation after the running callback and make :meth:`drive` raise ``error``; the first one wins."""
        if self.failure is None and not self.dead:
            self.failure = error
            self.halt()

    def abort(self, error: BaseException, node: str) -> None:
        """Like :meth:`fail`, for an unexpected exception on ``node``. A note adds the seed and the virtual time."""
        if self.failure is None and not isinstance(error, SimulationError):
            error.add_note(f"This error stopped the simulation{seed_time_suffix(self.seed, self.now, node)}")
        self.fail(error)

    def halt(self) -> None:
        """Stop advancing the simulation: make :meth:`drive` return after the running callback."""
        self.halted = True
        self.count_stop = 0

    def check(self) -> None:
        """Evaluate the simulation's stop condition and halt if it holds. Event loops call this after every callback."""
        assert self.predicate is not None
        try:
            if self.predicate():
                self.halt()
        except Exception as error:
            self.fail(error)

    # -- advancing the simulation

    def drive(
        self,
        *,
        until: float = math.inf,
        pause_at: float = math.inf,
        count_max: int | None = None,
        predicate: Callable[[], bool] | None = None,
    ) -> None:
        """Advance the simulation until a stop condition is met.

        It stops at virtual time ``until`` or ``pause_at``, after ``count_max`` callbacks, when ``predicate()`` holds
        (it is evaluated after every callback), after :meth:`halt`, or when no events are left, whichever comes first.

        Raises the error that was passed to :meth:`fail` (typically :class:`DeterminismError`),
        :class:`BreakpointReached` at ``break_at``, and :class:`SimulationError` if the simulation is closed or already
        running.
        """
        if self.dead:
            raise SimulationError("this simulation is closed", seed=self.seed, time_s=self.now)
        if self.running:
            raise SimulationError("the simulation is already running; await instead", seed=self.seed, time_s=self.now)
        self.halted = False
        self.until = until
        self.pause_at = min(until, pause_at)
        self.predicate = predicate
        if predicate is not None and predicate():
            return
        limit = sys.maxsize if count_max is None else self.count + count_max
        with ended_by_alarm(self.halt):
            with self.stepping():
                while not self.halted and self.count < limit:
                    if self.count >= self._collect_at:
                        self._collect()
                    if self.count >= self.break_at:
                        raise BreakpointReached(f"stopped at event {self.count:,}", seed=self.seed, time_s=self.now)
                    # The inner loop stops at the smallest of these counts, even if a node never becomes idle.
                    self.count_stop = min(limit, self._collect_at, self.break_at)
                    if not self._step():
                        break
            self.predicate = None
            if self.failure is not None:
                failure = self.failure
                self.failure = None
                raise failure
        if not self.halted and self.count < limit and self.pause_at < math.inf:
            self.now = max(self.now, self.pause_at)

    def _step(self) -> bool:
        """Run scheduled events in order. Return True at the callback limit, or False once none is due by the pause."""
        heap = self.heap
        while True:
            if self.count >= self.count_stop:
                return True
            if not heap:
                return False
            when, _, function, argument = entry = heappop(heap)
            if when > self.pause_at:
                heappush(heap, entry)
                return False
            self.now = when
            function(argument)

    def _collect(self) -> None:
        everything = self.count >= self._collect_all_at
        self._collect_at = self.count + COLLECT_YOUNG_EVERY
        if everything:
            self._collect_all_at = self.count + COLLECT_ALL_EVERY
        self.trace.flush()
        self.leave()
        if self.on_collect is not None:
            self.on_collect()
        # Collected objects may belong to the surrounding program, whose finalizers may use real time or files.
        with determinism_guard.suspended():
            gc.collect(2 if everything else 1)

    def leave(self) -> None:
        """Clear the current node and asyncio's running loop, because the code that follows belongs to no node."""
        self.current = self.entered = None
        asyncio._set_running_loop(None)

    @contextmanager
    def stepping(self) -> Iterator[None]:
        """Let simulated code run within a block, and restore the caller's event loop afterwards."""
        outer = asyncio._get_running_loop()
        outer_task = None if outer is None else asyncio.current_task(outer)
        if outer is not None and outer_task is not None:
            asyncio.tasks._leave_task(outer, outer_task)
        hooks = sys.get_asyncgen_hooks()
        collecting = gc.isenabled()
        gc.collect(1)
        gc.disable()
        self.running = True
        try:
            with determinism_guard.installed(self), self.around():
                yield
        finally:
            self.running = False
            self.trace.callbacks = self.count
            self.current = self.entered = None
            asyncio._set_running_loop(outer)
            if outer is not None and outer_task is not None:
                asyncio.tasks._enter_task(outer, outer_task)
            sys.set_asyncgen_hooks(*hooks)
            if collecting:
                self._resume_collection()

    def _resume_collection(self) -> None:
        """Enable the garbage collector, which would at once scan many new objects, and scan them again soon afterwards.

        It would also scan all older objects from time to time, so many short runs would be slower than one long run.
        """
        new_objects, _, _ = gc.get_count()
        gc.enable()
        if new_objects > self._collect_new_from:
            gc.collect(1)  # scans them once, and moves the survivors to the oldest generation
        elif new_objects > COLLECT_NEW_AGAIN_FROM:
            self._collect_new_from = COLLECT_NEW_AGAIN_FROM

    def wall_s(self) -> float:
        """Return the wall-clock time of the running node, or the true simulated time if no node is running."""
        return self.now + EPOCH_S if self.current is None else self.current.clock.wall_s()

    def clear(self) -> None:
        """Discard all scheduled events. This is part of closing a simulation."""
        self.heap.clear()
