"""Tracks whether a notebook cell is running. While one is, the kernel receives no messages from the front end."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any


class CellTracker:
    """Tracks whether the kernel is running a cell, and calls ``changed`` whenever a cell starts or finishes.

    Outside a notebook, ``running`` is always false. :meth:`close` stops the tracking.
    """

    def __init__(self, changed: Callable[[], None]) -> None:
        self.running = False
        self._changed = changed
        self._events: Any = None
        self._shell: Any = None
        if "IPython" in sys.modules:
            from IPython.core.interactiveshell import InteractiveShell

            if InteractiveShell.initialized():
                self._shell = InteractiveShell.instance()
                self._events = self._shell.events
                self._events.register("pre_run_cell", self._begin)
                self._events.register("post_run_cell", self._end)

    @property
    def executing(self) -> bool:
        """Whether a cell's code is being executed, even if the cell began before this tracker was created.

        Unlike ``running``, this is also right in JupyterLite, which does not report the end of a cell that awaits.
        """
        return self._shell is not None and self._shell.displayhook.exec_result is not None

    def _begin(self, *_: object) -> None:
        self.running = True
        self._changed()

    def _end(self, *_: object) -> None:
        self.running = False
        self._changed()

    def close(self) -> None:
        """Unregister from IPython's cell events. Calling it again has no effect."""
        events = self._events
        self._events = None
        if events is not None:
            events.unregister("pre_run_cell", self._begin)
            events.unregister("post_run_cell", self._end)
