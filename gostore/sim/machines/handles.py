"""Callback and timer handles of the simulated event loop."""

from __future__ import annotations

from contextvars import Context
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from gostore.sim.machines.scheduler import Scheduler


Call = tuple[Any, ...]
"""A callback followed by its arguments. They share one tuple so that the call does not have to build another."""


def _nothing() -> None:
    """Do nothing. This replaces a cancelled callback, so that the callback is freed before it would have been due."""


_NOTHING: Final = (_nothing,)


class SimHandle:
    """A cancellable callback that is scheduled on a simulated event loop, like ``asyncio.Handle``."""

    __slots__ = ("_cancelled", "_context", "call")

    cancelled_timer = False
    plain = False
    """Whether the callback can run without its loop being set as asyncio's running loop, which is slow to switch."""

    def __init__(self, call: Call, context: Context) -> None:
        self.call = call
        self._context = context
        self._cancelled = False

    def cancel(self) -> None:
        self._cancelled = True
        self.call = _NOTHING

    def cancelled(self) -> bool:
        return self._cancelled


class SimTimer(SimHandle):
    """A cancellable callback that is scheduled for a given virtual time, like ``asyncio.TimerHandle``."""

    __slots__ = ("_scheduler", "_when", "cancelled_timer")

    def __init__(self, when: float, call: Call, context: Context, scheduler: Scheduler) -> None:
        self.call = call
        self._context = context
        self._cancelled = False
        self.cancelled_timer = False
        self._when = when
        self._scheduler: Scheduler | None = scheduler  # None once the timer has left the heap

    def cancel(self) -> None:
        if not self._cancelled:
            self._cancelled = True
            self.call = _NOTHING
            if self._scheduler is not None:
                self.cancelled_timer = True
                self._scheduler.timer_cancelled()

    def when(self) -> float:
        return self._when


class PlainHandle(SimHandle):
    """A faster handle for a callback that does not use asyncio, or that passes the event loop to it explicitly."""

    __slots__ = ()
    plain = True


class PlainTimer(SimTimer):
    """A faster timer for a callback that does not use asyncio, or that passes the event loop to it explicitly."""

    __slots__ = ()
    plain = True
