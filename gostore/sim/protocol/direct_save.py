"""The fast path of a simulated save: one record is appended and synced without a task, a future or a coroutine.

On the general path, a task runs :meth:`~gostore.protocol.driver.Driver.write`. That takes four callbacks of the node's
loop: the task's start, the timer of the sync, the task's wake-up, and its done callback. Each costs virtual time and is
part of the run's hash, so :class:`DirectSave` has the same four, and :mod:`gostore.sim.protocol.direct_driver`'s
promise holds.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from gostore.protocol.actions import Failed
from gostore.protocol.driver import Driver
from gostore.protocol.saved_value import record_of
from gostore.sim.machines.disk import SimFile
from gostore.sim.machines.handles import PlainHandle, PlainTimer
from gostore.sim.machines.loop import SimLoop


class DirectSave:
    """Appends ``data`` to ``file`` as a record, and tells ``driver`` when it is durable or the disk has failed."""

    __slots__ = ("_context", "_data", "_disk_life", "_driver", "_file", "_loop", "_write_number")

    def __init__(self, driver: Driver, loop: SimLoop, file: SimFile, data: bytes) -> None:
        self._driver = driver
        self._loop = loop
        self._file = file
        self._data = data
        self._context = copy_context()
        self._disk_life = file.disk.life
        self._write_number = 0
        """The number of the first write to the file that the sync does not cover."""

    def start(self) -> None:
        """Schedule the first callback."""
        self._loop.scheduler.next_order()  # as for a task, so that later tasks keep their order
        self._call_soon(self._append)

    def _call_soon(self, step: Callable[[], None]) -> None:
        self._loop.post_soon(PlainHandle((step,), self._context))

    def _append(self) -> None:
        """Write the record to the page cache, and wait for the disk."""
        file = self._file
        try:
            for part in record_of(self._data):
                file.append(part)
        except OSError as error:
            self._fail(error)
            return
        self._write_number = file.next_write_number()
        scheduler = self._loop.scheduler
        wait_s = file.disk.queue_sync(scheduler.now)
        if wait_s > 0:
            wake_up = (self._call_soon, self._finish)
            self._loop.start(PlainTimer(scheduler.now + wait_s, wake_up, self._context, scheduler))
        else:  # like asyncio.sleep(0), this needs no timer
            self._call_soon(self._finish)

    def _finish(self, _resumed: Any = None) -> None:
        """Complete the sync and tell the driver, or wait again if the disk is stalled."""
        file = self._file
        resumed = file.disk.resume_future(self._loop, self._disk_life)
        if resumed is not None:
            resumed.add_done_callback(self._finish, context=self._context)
            return
        try:
            file.complete_sync(self._write_number, file.disk.end_sync(file.name, self._disk_life))
        except OSError as error:
            self._fail(error)
            return
        self._driver.wrote(len(self._data))
        self._call_soon(_end_task)

    def _fail(self, error: OSError) -> None:
        """Terminate the node. Its loop runs no further callback."""
        self._driver._fail(Failed("save", error))


def _end_task() -> None:
    """Do nothing, in place of the done callback of a task."""
