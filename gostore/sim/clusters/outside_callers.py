"""Decides which of the program's concurrent callers keep advancing a simulation, and lets the others sleep.

A caller that *polls* takes every turn of its event loop, to advance the simulation or to see whether its task has
ended. With n polling callers, n calls thus cost n² turns. In a large group, one caller polls for all, and the others
sleep until their tasks have ended.

A small group keeps polling. The turns decide which caller continues first when two tasks end in the same instant, so
the runs of existing seeds depend on them. In a large group, callers continue in the order in which their tasks end.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any, Final

POLLERS_MAX: Final = 128
"""The largest group in which all callers poll. That costs each call up to a few milliseconds of CPU time."""


class OutsideCallers:
    """The callers on one event loop that await tasks of one simulation."""

    def __init__(self) -> None:
        self.pollers = 0
        self._sleepers: dict[asyncio.Task[Any], asyncio.Future[None]] = {}
        self._ended: deque[asyncio.Task[Any]] = deque()

    @property
    def has_spare_poller(self) -> bool:
        return self.pollers > (1 if self._sleepers else POLLERS_MAX)

    async def sleep(self, task: asyncio.Task[Any]) -> None:
        """Stop polling until the task has ended, or until no other caller polls."""
        woken = self._sleepers[task] = asyncio.get_running_loop().create_future()
        self.pollers -= 1
        try:
            await woken
        finally:
            if self._sleepers.pop(task, None) is not None:  # The caller was cancelled.
                self.pollers += 1

    def note_end(self, task: asyncio.Task[Any]) -> None:
        """Record the end of a task. This runs inside the simulation, which any thread may be advancing."""
        if task in self._sleepers:
            self._ended.append(task)

    def wake_ended(self) -> None:
        """Wake the callers whose tasks have ended."""
        while self._ended:
            if (woken := self._sleepers.pop(self._ended.popleft(), None)) is not None:
                self._wake(woken)

    def leave(self) -> None:
        """Count off a caller that returns. If it was the last to poll, the latest sleeper takes over."""
        self.pollers -= 1
        self.wake_ended()
        if self._sleepers and not self.pollers:
            self._wake(self._sleepers.popitem()[1])

    def _wake(self, woken: asyncio.Future[None]) -> None:
        self.pollers += 1
        if not woken.cancelled():
            woken.set_result(None)
