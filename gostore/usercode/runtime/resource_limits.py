"""Memory and CPU time limits for user code that shares its process with other code.

Simulated nodes run in the notebook's process, which a callback could kill by exhausting memory or by never returning.
:mod:`gostore.usercode.runtime.step_limit` counts steps in Python code, and
:mod:`gostore.usercode.runtime.bounded_iterators` counts the values of infinite iterators. This module covers the
remaining work, which happens in C code:

* *Memory.* While nodes run, ``RLIMIT_DATA`` caps the process, and the line that exceeds the cap gets a ``MemoryError``.
  This requires Linux.
* *CPU time.* A signal interrupts a callback that is still running after :data:`CALLBACK_CPU_S`, as Ctrl-C would. This
  requires the main thread, where notebooks run.

Neither limit is deterministic, so a run that reaches one is not reproducible. They serve only to stop runaway code.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Iterator
from types import FrameType
from typing import Final

from gostore.system.available_memory import free_bytes
from gostore.usercode.runtime.step_limit import CALLBACKS

try:
    import resource
except ImportError:  # Windows
    resource = None  # type: ignore[assignment]

CALLBACK_CPU_S: Final = 10.0
"""The CPU time limit of one callback, in seconds.

It catches loops in C; the step limit stops Python loops much earlier.
"""

MEMORY_BYTES_MAX: Final = 1 << 30
"""The memory that one node may allocate beyond its process's initial size, if that much is free.

A larger allocation raises ``MemoryError``.
"""

NODE_BYTES: Final = 256 * 1024
"""The memory that the simulator itself needs per node, in bytes."""

_TICK_S: Final = 1.0


class TakesTooLong(RuntimeError):
    """A callback of user code exceeded its CPU time limit, typically in C code, whose loops cannot be counted."""


def node_bytes_max(nodes: int = 1) -> int:
    """Return the combined memory limit of ``nodes`` nodes in bytes, which is at most half of the free memory."""
    return min(MEMORY_BYTES_MAX * nodes, free_bytes() // 2)


def data_bytes() -> int | None:
    """Return this process's data size in bytes, as ``RLIMIT_DATA`` counts it, or None if it is unavailable."""
    try:
        with open("/proc/self/statm", "rb", buffering=0) as file:
            return int(file.read(256).split()[5]) * os.sysconf("SC_PAGE_SIZE")
    except (OSError, IndexError):
        return None


class ResourceLimits:
    """The memory and CPU time limits for all nodes of one simulation. They are enforced inside :meth:`applied`."""

    def __init__(self, nodes: int) -> None:
        self._bytes_max = node_bytes_max(nodes)
        self._own_bytes = nodes * NODE_BYTES
        self._taken_bytes = 0
        """The net memory, in bytes, allocated during all earlier :meth:`applied` blocks."""
        self._limits: tuple[tuple[int, int], tuple[int, int]] | None = None
        """The ``RLIMIT_DATA`` settings to use while nodes run, and at other times."""
        self._begun = self._ticks = 0
        """The callback counter at the last timer tick, and the number of ticks for which the same callback has been
        running.
        """

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        """Enforce the memory and CPU time limits on user code within the block, which runs the simulation."""
        before = data_bytes()
        if before is not None and resource is not None:
            usual = resource.getrlimit(resource.RLIMIT_DATA)
            allowed = before + min(MEMORY_BYTES_MAX + self._own_bytes, max(0, self._bytes_max - self._taken_bytes))
            if usual[0] < 0 or allowed < usual[0]:
                self._limits = (allowed, usual[1]), usual
        _applied.append(self)
        self.limit()
        try:
            with self._ticking():
                yield
        finally:
            self.lift()
            _applied.remove(self)
            self._limits = None
            if before is not None:
                self._taken_bytes = max(0, self._taken_bytes + (data_bytes() or before) - before)

    def limit(self) -> None:
        if self._limits is not None:
            resource.setrlimit(resource.RLIMIT_DATA, self._limits[0])

    def lift(self) -> None:
        if self._limits is not None:
            resource.setrlimit(resource.RLIMIT_DATA, self._limits[1])

    @contextlib.contextmanager
    def _ticking(self) -> Iterator[None]:
        number: int = getattr(signal, "SIGVTALRM", 0) if hasattr(signal, "setitimer") else 0  # Pyodide has no setitimer
        free = number and signal.getsignal(number) == signal.SIG_DFL
        if not free or threading.current_thread() is not threading.main_thread():
            yield  # other code uses the signal, or this thread cannot receive signals
            return
        signal.signal(number, self._tick)
        signal.setitimer(signal.ITIMER_VIRTUAL, _TICK_S, _TICK_S)
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            signal.signal(number, signal.SIG_DFL)

    def _tick(self, _: int, frame: FrameType | None) -> None:
        self.limit()  # reporting a failure may have lifted the limit
        previous, self._begun = self._begun, next(CALLBACKS)
        if self._begun != previous + 1:  # a new callback has started since the last tick
            self._ticks = 0
            return
        self._ticks += 1
        if self._ticks * _TICK_S >= CALLBACK_CPU_S and _in_class(frame):
            raise TakesTooLong(f"this callback took more than {CALLBACK_CPU_S:.0f} s of CPU time: does it end?")


def _in_class(frame: FrameType | None) -> bool:
    """Return whether code from the source of a user's protocol or policy class is on the call stack of ``frame``."""
    while frame is not None:
        if frame.f_code.co_filename.startswith("<policy "):
            return True
        frame = frame.f_back
    return False


_applied: list[ResourceLimits] = []
"""The stack of limits that are active in this process. The last entry is in effect."""


def lift() -> None:
    """Lift the active memory limit, so that there is enough memory to report a callback's ``MemoryError``."""
    if _applied:
        _applied[-1].lift()
