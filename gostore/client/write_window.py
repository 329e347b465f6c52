"""Congestion control for a client's writes: an adaptive limit on the number of writes in flight.

This class is kept for programs that use it. Connections use :mod:`gostore.comm.flow_control`.

Uploading a tree starts dozens of writes at once. On a busy machine, each would take as long as all of them together,
time out and be retried, which slows the machine further. The window therefore works as in TCP (Jacobson, Karels:
"Congestion Avoidance and Control", 1988). It starts small and grows by one with each fast reply (slow start). A slow
reply halves it, at most once for all writes that were in flight together. After the first decrease, it grows by only a
fraction per reply (congestion avoidance).

The timeout of a write starts only when the window admits it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

FIRST: Final = 4
"""The initial number of writes in flight. It doubles with each round of fast replies, so an idle cluster fills quickly.

With a larger value, most of twenty clusters that start together on two CPU cores would time out.
"""
LEAST: Final = 4
"""The minimum size of the write window. With a single write in flight, the cluster would idle during its slowest sync.
"""
MOST: Final = 4096

SLOW_S: Final = 4.0
"""The latency, in seconds, above which a write counts as slow and halves the window. It is well below the timeout."""

THROTTLED: Final = frozenset((("fs", "store"), ("fs", "write"), ("db", "commit"), ("db", "commits"), ("db", "run")))
"""The ``(service, function)`` pairs that the write window limits: the writes that do not wait for another call."""


class WriteWindow:
    """Limits the writes that one connection has in flight.

    The limit grows while replies are fast and halves when they are slow.
    """

    def __init__(self) -> None:
        self.size = float(FIRST)
        self.under_way = 0
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._was_cut = False
        self._cut_s = float("-inf")

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Wait until the limit on writes in flight admits another, and count the ``with`` block as that write.

        The block's duration adjusts the limit.
        """
        if self.under_way >= self.size or self._waiting:
            await self._wait()
        else:
            self.under_way += 1
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        try:
            yield
        finally:
            self.under_way -= 1
            self._learn(start_s, loop.time())
            self._admit()

    async def _wait(self) -> None:
        """Queue a write until :meth:`_admit` finds room for it under the limit on writes in flight."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        try:
            await future
        except asyncio.CancelledError:
            if future.done() and not future.cancelled():  # It was already given a slot.
                self.under_way -= 1
                self._admit()
            raise

    def _learn(self, begun_s: float, now_s: float) -> None:
        if now_s - begun_s <= SLOW_S:
            self.size = min(self.size + (1.0 / self.size if self._was_cut else 1.0), MOST)
        elif begun_s > self._cut_s:  # Writes that started before the last decrease say nothing about the current size.
            self.size = max(min(self.size, self.under_way + 1) / 2, LEAST)
            self._cut_s = now_s
            self._was_cut = True

    def _admit(self) -> None:
        while self._waiting and self.under_way < self.size:
            future = self._waiting.popleft()
            if not future.done():
                self.under_way += 1
                future.set_result(None)
