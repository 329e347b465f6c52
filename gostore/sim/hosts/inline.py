"""Simulated processes for a Python without greenlet, such as that of a browser.

No call can be suspended here, so a process has one thread, and a crash lands only between two iterations of its event
loop. A blocking call takes effect at once, and keeps the CPU busy afterwards. Between iterations, an exception unwinds
the loop; the thread's function is called again to continue it.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from selectors import SelectorKey
from typing import Any, Final, NoReturn

from gostore.sim.hosts.event_loop import HostLoop
from gostore.sim.hosts.process import HostProcess, HostThread
from gostore.sim.hosts.selector import HostSelector
from gostore.sim.machines.determinism_guard import forbid
from gostore.sim.machines.handles import PlainTimer

BLOCKED_S_MAX: Final = 3600.0
"""The longest virtual time for which one iteration or job may block. Beyond it, the code probably loops for ever."""


class _Suspended(BaseException):
    """Unwinds the thread."""


def _refuse(what: str) -> NoReturn:
    forbid(f"{what} needs greenlet, which only a local installation has; use `await` here")


class _InlineThread(HostThread):
    def _run(self) -> None:
        process = self.process
        kernel = self.process.scheduler
        kernel.process = process
        process.thread = self
        asyncio._set_running_loop(None)
        try:
            self._functions[0]()
        except _Suspended:
            pass
        finally:
            kernel.process = kernel.entered = None

    def suspend(self) -> NoReturn:
        raise _Suspended


class _InlineSelector(HostSelector):
    """Alternates between suspending the thread and, when that has been woken, reporting the ready sockets."""

    _is_suspended = True
    _timer: PlainTimer | None = None

    def select(self, timeout: float | None = None) -> list[tuple[SelectorKey, int]]:
        process = self._process
        thread = self._process.thread
        self._is_suspended = not self._is_suspended
        if self._is_suspended:
            self._is_interrupted = False
            process.scheduler.waiting[self] = {thread: self._has_news}
            if timeout == 0 or self._has_news():
                thread.wake()
            elif timeout is not None:
                self._timer = process.set_timer(timeout + process.debt_s, thread.wake)
            thread.suspend()
        process.scheduler.waiting.pop(self, None)
        if self._timer is not None:
            self._timer.cancel()
        return super().select(0)


class InlineLoop(HostLoop):
    """The main event loop of an :class:`InlineProcess`, with an executor that needs no thread."""

    selector_class = _InlineSelector
    _job_starts_s = _job_ends_s = 0.0

    def time(self) -> float:
        return self._process.time()

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        """Run a job in one piece after a seeded delay. The time for which it blocks delays only its result."""
        future = self.create_future()
        process = self._process

        def run() -> None:
            debt_s = process.debt_s
            outcome: tuple[Callable[[Any], None], Any]
            try:
                outcome = future.set_result, func(*args)
            except Exception as error:
                outcome = future.set_exception, error
            duration_s = process.debt_s - debt_s
            process.debt_s = debt_s
            ends_s = self.time() + duration_s
            if getattr(executor, "_max_workers", 0) == 1:
                ends_s = self._job_ends_s = max(ends_s, self._job_ends_s + duration_s)
            self.call_at(ends_s, _unless_cancelled, future, *outcome)

        self._job_starts_s = max(self._job_starts_s, self.time() + process.wake_s())  # jobs start in order
        self.call_at(self._job_starts_s, _unless_cancelled, future, run)
        return future


def _unless_cancelled(future: asyncio.Future[Any], function: Callable[..., None], *args: Any) -> None:
    if not future.cancelled():
        function(*args)


class InlineProcess(HostProcess):
    """A process whose only thread runs on the scheduler's stack."""

    thread_class = _InlineThread

    def time(self) -> float:
        return self.scheduler.now + self.debt_s

    def wall_s(self) -> float:
        return super().wall_s() + self.debt_s

    def start_thread(self, function: Callable[[], object], handle: threading.Thread) -> HostThread:
        if self.threads:
            _refuse("starting a thread")
        return super().start_thread(function, handle)

    def wait(self, subject: object, is_ready: Callable[[], object], timeout_s: float | None = None) -> bool:
        if timeout_s != 0 and not is_ready():
            _refuse("a blocking wait (asyncio.run, a socket, a lock, threading.Event)")
        return bool(is_ready())

    def _sleep(self, seconds: float) -> None:
        self.debt_s += seconds
        if self.debt_s > BLOCKED_S_MAX:
            _refuse(f"blocking for {BLOCKED_S_MAX:g} s, as in an endless loop,")
