"""Scheduled callbacks."""

from __future__ import annotations

from contextvars import Context
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from gostore.sim.scheduler import Scheduler


Call = tuple[Any, ...]
"""A callback and its arguments. Together, as calling it then needs no other tuple."""


def _nothing() -> None:
    """Replaces a cancelled callback, which is so released before its time has come."""


_NOTHING: Final = (_nothing,)


class SimHandle:
    """A scheduled callback, as ``asyncio.Handle``."""

    __slots__ = ("_cancelled", "_context", "call")

    cancelled_timer = False
    plain = False
    """Whether the callback needs no running event loop, which takes time to change."""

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
    """A callback for a moment, as ``asyncio.TimerHandle``."""

    __slots__ = ("_scheduler", "_when", "cancelled_timer")

    def __init__(self, when: float, call: Call, context: Context, scheduler: Scheduler) -> None:
        self.call = call
        self._context = context
        self._cancelled = False
        self.cancelled_timer = False
        self._when = when
        self._scheduler: Scheduler | None = scheduler  # while it is in the heap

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
    """A callback that uses nothing of asyncio, or gives it the loop."""

    __slots__ = ()
    plain = True


class PlainTimer(SimTimer):
    """The same for a moment."""

    __slots__ = ()
    plain = True
