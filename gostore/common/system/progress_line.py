"""A progress line that is updated in place, for programs that run in a terminal or a notebook."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from gostore.common.notebook_markup import running_request
from gostore.common.system.browser import IN_TAB

REDRAWN_S: Final = 0.2
"""The minimum interval between updates of the status line, in seconds. In a notebook, each is a browser message."""
SILENT_S: Final = 2.0
"""Work that usually ends sooner shows its progress only after this many seconds."""


def is_notebook() -> bool:
    """Return whether output goes to a notebook."""
    return type(sys.stderr).__module__.startswith(("ipykernel", "pyodide_kernel"))


def is_interactive() -> bool:
    """Return whether stderr is interactive: a terminal or a notebook."""
    return sys.stderr.isatty() or is_notebook()


def is_batch_execution() -> bool:
    """Return whether a program such as nbconvert or nbval runs this notebook cell. Such programs refuse input."""
    if IN_TAB or not is_notebook():
        return False
    return running_request().get("content", {}).get("allow_stdin") is False


class StatusLine:
    """A single line of progress text that is updated in place, in a terminal or a notebook.

    :meth:`clear` removes it completely, also from a saved notebook.
    """

    def __init__(self) -> None:
        self._drawn_s = 0.0
        self._display: Any = None
        self._width = 0

    def show(self, text: str) -> None:
        """Replace the line's text, which may be HTML in a notebook. Updates within :data:`REDRAWN_S` are skipped."""
        if is_batch_execution():  # nobody watches
            return
        if time.monotonic() > self._drawn_s + REDRAWN_S:
            self._drawn_s = time.monotonic()
            self._draw(text)

    def clear(self) -> None:
        if self._display is not None:
            self._draw("")
        elif self._width:
            self._draw("")
            print(end="\r", file=sys.stderr, flush=True)

    def _draw(self, text: str) -> None:
        if not is_notebook():
            print(f"\r{text:{self._width}}", end="", file=sys.stderr, flush=True)
            self._width = len(text)
            return
        from IPython.display import HTML, display

        if self._display is None:
            self._display = display(HTML(text), display_id=True)  # type: ignore[no-untyped-call]
        else:
            # The browser course does not offer a restart while this mark arrives.
            self._display.update(HTML(text), metadata={"gostore_progress": True})  # type: ignore[no-untyped-call]


@contextlib.contextmanager
def delayed_status() -> Iterator[Callable[[str], None]]:
    """Yield a function that shows a status line, if a person watches and the block has lasted :data:`SILENT_S`."""
    line = StatusLine()
    shown_from_s = time.monotonic() + SILENT_S

    def show(text: str) -> None:
        if time.monotonic() >= shown_from_s and is_interactive():
            line.show(text)

    try:
        yield show
    finally:
        line.clear()
