"""Creates the event loop of real processes: uvloop if available, adjusted so that timers never fire early."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, Final, TypeVar

T = TypeVar("T")

HALF_TICK_S: Final = 0.000_500_1
"""The delay added to every timer so that uvloop, which rounds to milliseconds, never fires it early, in seconds.

A timer that fires early finds nothing due and is rescheduled at once, which spins the loop 20 to 40 times until the
millisecond is over. The value is slightly more than half a millisecond, because adding whole milliseconds to the loop's
time often gives slightly less in floating point.
"""


def new_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop: uvloop with timers that never fire early, or asyncio's default if uvloop is missing."""
    try:
        import uvloop
    except ImportError:  # uvloop does not support Windows.
        return asyncio.new_event_loop()

    class Loop(uvloop.Loop):
        """A uvloop event loop whose timers never fire early."""

        def call_at(  # type: ignore[override] # as uvloop's own is typed
            self, when: float, callback: Any, *args: Any, context: Any = None
        ) -> asyncio.TimerHandle:
            handle: asyncio.TimerHandle = super().call_at(when + HALF_TICK_S, callback, *args, context=context)
            return handle

    loop: asyncio.AbstractEventLoop = Loop()
    return loop


def run(main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine like ``asyncio.run``, but on a loop from :func:`new_loop`."""
    with asyncio.Runner(loop_factory=new_loop) as runner:
        return runner.run(main)
