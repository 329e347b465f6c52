"""Tracks whether a notebook cell is running. While one is, the kernel receives no messages from the front end."""

from __future__ import annotations

import builtins
import gc
import sys
from collections.abc import Callable
from types import CellType, FrameType, FunctionType, MethodType
from typing import Any

from gostore.core.notebook_markup import running_shell


def current_run() -> Any:
    """Return IPython's record of the cell that is running, which differs for each run; or None."""
    shell = running_shell()
    return shell and getattr(shell.displayhook.exec_result, "info", None)


def is_held(widget: Any, registry: object) -> bool:
    """Return whether a variable, container, object or closure of the notebook's program refers to a widget.

    IPython's history of results does not count. Nor do bound methods, ipywidgets' own table and the ``registry``.
    """
    shell = running_shell()
    variables = shell.user_ns
    hidden = shell.user_ns_hidden
    if any(value is widget and hidden.get(name) is not widget for name, value in list(variables.items())):
        return True
    functions = [one for one in gc.get_referrers(shell.user_global_ns) if isinstance(one, FunctionType)]
    if any(value is widget for function in functions for value in gc.get_referents(*function.__closure__ or ())):
        return True
    known = registry, variables, hidden, variables.get("_oh"), vars(shell.displayhook), vars(builtins)
    return not all(
        isinstance(holder, MethodType | CellType | FrameType | type(shell.last_execution_result))
        or any(holder is one for one in known)
        or (type(holder) is dict and holder.get(widget.model_id) is widget)
        for holder in gc.get_referrers(widget)
    )


class CellTracker:
    """Tracks whether the kernel is running a cell, and calls ``changed`` whenever a cell starts or finishes.

    Outside a notebook, ``running`` is always false. :meth:`close` stops the tracking.
    """

    def __init__(self, changed: Callable[[], None]) -> None:
        self.running = False
        self.has_replaced_outputs = False
        """Whether the cell that has just ended once had an output (:meth:`note_output`), and no cell has one now."""
        self._outputs: dict[str | None, object] = {}  # by a cell's id, its run that has an output, or None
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

    def note_output(self) -> None:
        """Remember that the running cell displays the tracker's owner."""
        run = current_run()
        self._outputs[getattr(run, "cell_id", None)] = run or object()

    def _begin(self, *_: object) -> None:
        self.running = True
        self.has_replaced_outputs = False
        self._changed()

    def _end(self, result: Any = None) -> None:
        run = getattr(result, "info", None)
        cell = getattr(run, "cell_id", None)
        if cell and self._outputs.get(cell, run) is not run:
            self._outputs[cell] = None
            self.has_replaced_outputs = not any(self._outputs.values())
        self.running = False
        self._changed()

    def close(self) -> None:
        """Unregister from IPython's cell events. Calling it again has no effect."""
        events = self._events
        self._events = None
        if events is not None:
            events.unregister("pre_run_cell", self._begin)
            events.unregister("post_run_cell", self._end)
