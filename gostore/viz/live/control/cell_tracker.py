"""Tracks whether a notebook cell is running. While one is, the kernel receives no messages from the front end."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from gostore.common.notebook_markup import is_cell_running, running_shell


class CellTracker:
    """Tracks whether the kernel is running a cell, and calls ``changed`` whenever a cell starts or finishes.

    Cells within a cell are ignored. Outside a notebook, ``running`` is always false. :meth:`close` stops the tracking.
    """

    def __init__(self, changed: Callable[[], None]) -> None:
        self.running = False
        self.has_replaced_outputs = False
        """Whether the cell that has just ended once had an output (:meth:`note_output`), and no cell has one now."""
        self._outputs: dict[str | None, bool] = {}  # by a cell's id, whether its latest run has an output
        self._has_new_output = False
        self._changed = changed
        self._events: Any = None
        if (shell := running_shell()) is not None:
            self._events = shell.events
            self._events.register("pre_run_cell", self._begin)
            self._events.register("post_run_cell", self._end)

    @property
    def executing(self) -> bool:
        """Whether a cell's code is being executed, even if the cell began before this tracker was created.

        Unlike ``running``, this is also right in JupyterLite, which does not report the end of a cell that awaits.
        """
        return is_cell_running()

    def note_output(self) -> None:
        """Remember that the running cell displays the tracker's owner."""
        self._has_new_output = True

    def _begin(self, *_: object) -> None:
        if self.executing:
            return
        if self._has_new_output:  # It is from a widget's callback, or from a cell whose end was not reported.
            self._outputs[None] = True
        self.running = True
        self.has_replaced_outputs = self._has_new_output = False
        self._changed()

    def _end(self, result: Any = None) -> None:
        if self.executing:
            return
        cell = getattr(getattr(result, "info", None), "cell_id", None)  # A cell that was cancelled has no result.
        if self._has_new_output or (cell and cell in self._outputs):
            self._outputs[cell] = self._has_new_output
            self.has_replaced_outputs = not any(self._outputs.values())
        self._has_new_output = False
        self.running = False
        self._changed()

    def close(self) -> None:
        """Unregister from IPython's cell events. Calling it again has no effect."""
        events = self._events
        self._events = None
        if events is not None:
            events.unregister("pre_run_cell", self._begin)
            events.unregister("post_run_cell", self._end)
