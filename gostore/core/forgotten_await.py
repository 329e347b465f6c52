"""Tells a notebook's user when a cell's value is a call of GoStore that lacks its ``await``.

Python warns about a coroutine that is never awaited only when it is discarded. IPython keeps a cell's value in ``Out``,
so the commonest case would show nothing but ``<coroutine object ...>``.
"""

from __future__ import annotations

import inspect
import sys
from types import CodeType, CoroutineType
from typing import Any


def explain_in_notebook(code: CodeType) -> None:
    """Make IPython, if it is running, display a notice for each unstarted coroutine that runs ``code``."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    if shell is None:
        return

    def show(coroutine: CoroutineType[Any, Any, Any], printer: Any, cycle: bool) -> None:
        if coroutine.cr_code is code and inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED:
            name = coroutine.__name__
            printer.text(f"{name}(...) was not awaited, so it has not run: write `await` before it, or use {name}_sync")
        elif previous is not None:
            previous(coroutine, printer, cycle)
        else:
            printer.text(repr(coroutine))

    previous = shell.display_formatter.formatters["text/plain"].for_type(CoroutineType, show)
