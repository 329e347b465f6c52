"""Limits the output of a cell in the browser's kernel. ``python.js`` imports it.

Python runs beside the page, which must handle each message of the kernel. A loop that prints would freeze the page, so
that it could neither save the student's text nor restart Python.
"""

from __future__ import annotations

import time
from typing import Any, Final

from pyodide_kernel import ipython_shell, stderr_stream
from pyodide_kernel.display import LiteDisplayPublisher, LiteStream

WRITES_MAX: Final = 4_000
"""The most writes that a cell shows. ``print`` makes two for each of its arguments."""

CHARACTERS_MAX: Final = 500_000

DISPLAY_COST: Final = 10
"""A displayed object counts as this many writes, because it becomes an element of the page."""

UPDATES_PER_S: Final = 30
UPDATES_AT_ONCE: Final = 100
"""Updates of an output, and ``clear_output``, add nothing to the page. Beyond this many, they are only slowed down."""

CLEARED_PER_UPDATE: Final = 5
CLEARED_MAX: Final = 10_000
"""Writes that ``clear_output`` removes have cost the page time and memory. A cell gets them back slowly, up to this
many.
"""

NOTICE: Final = "\nThis cell has printed too much, so its further output is not shown.\n"

_write = LiteStream.write
_publish = LiteDisplayPublisher.publish
_clear_output = LiteDisplayPublisher.clear_output


class OutputBudget:
    """What the running cell may still send to the page."""

    def __init__(self) -> None:
        self._next_update_s = 0.0
        self.renew()

    def renew(self, *_: object) -> None:
        self.writes = WRITES_MAX
        self.characters = CHARACTERS_MAX
        self.cleared = 0
        self.is_spent = False

    def take(self, writes: int, characters: int = 0) -> bool:
        """Return whether an output may be shown. In place of the first one that may not, show a notice."""
        if self.is_spent:
            return False
        self.writes -= writes
        self.characters -= characters
        if min(self.writes, self.characters) < 0:
            self.is_spent = True
            _write(stderr_stream, NOTICE)
        return not self.is_spent

    def clear(self) -> bool:
        """Return whether the output may be cleared, and if so, give back its writes."""
        written = WRITES_MAX - self.writes
        cleared = self.cleared + written
        if cleared > CLEARED_MAX:
            self.cleared = cleared
            return self.take(WRITES_MAX + 1)
        self.pace_update(1 + written // CLEARED_PER_UPDATE)
        self.renew()
        self.cleared = cleared
        return True

    def pace_update(self, updates: int = 1) -> None:
        now_s = time.monotonic()
        self._next_update_s = max(self._next_update_s, now_s - UPDATES_AT_ONCE / UPDATES_PER_S)
        self._next_update_s += min(updates, UPDATES_AT_ONCE) / UPDATES_PER_S
        if self._next_update_s > now_s:
            time.sleep(self._next_update_s - now_s)


budget = OutputBudget()


def write(stream: LiteStream, text: str) -> None:
    if budget.take(1, len(text)):
        _write(stream, text)


def publish(publisher: LiteDisplayPublisher, *args: Any, update: bool = False, **options: Any) -> None:
    if update:
        budget.pace_update()
    if update or budget.take(DISPLAY_COST):
        _publish(publisher, *args, update=update, **options)


def clear_output(publisher: LiteDisplayPublisher, wait: bool = False) -> None:
    if budget.clear():
        _clear_output(publisher, wait)


LiteStream.write = write
LiteDisplayPublisher.publish = publish
LiteDisplayPublisher.clear_output = clear_output
ipython_shell.events.register("pre_run_cell", budget.renew)
