"""Browser stubs for the functions of ``gostore`` that need a local installation.

In the browser (JupyterLite) there are no processes or network connections, so each stub raises an error that explains
this. A notebook prints that message instead of a traceback, and "Run all" continues. The variables that the cell would
have assigned become :class:`BrowserPlaceholder` placeholders, which give a similar message when they are used.
"""

from __future__ import annotations

import dis
import importlib.util
import sys
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any, Final, NoReturn

from gostore.compat import old_attribute
from gostore.core.errors import NotSupported
from gostore.system.browser import IN_TAB

INSTEAD: Final = {"launch": "use gs.simulate(...) here", "sweep": "try some seeds of gs.simulate(...) here"}


class OnlyOnAComputer(NotSupported):
    """Raised in the browser by a function that needs real processes or network connections."""


def refuse(name: str) -> NoReturn:
    """Raise :class:`OnlyOnAComputer` to say that ``gs.<name>`` cannot run in a browser, naming any alternative."""
    alternative = f"; {INSTEAD[name]}" if name in INSTEAD else ""
    _fail(f"gs.{name} needs a local installation, as a browser cannot start processes{alternative}.")


def refuse_without(package: str, what: str, instead: str) -> None:
    """In a browser that lacks ``package``, raise :class:`OnlyOnAComputer` to say that ``what`` needs it."""
    if IN_TAB and importlib.util.find_spec(package) is None:
        _fail(f"{what} needs {package}, which only a local installation has; {instead}.")


def __getattr__(name: str) -> Callable[..., NoReturn]:
    """Return a stub for ``gs.<name>``, which cannot run in a browser. Calling it raises :class:`OnlyOnAComputer`."""
    if name.startswith("_"):
        raise AttributeError(name)
    if name[0].isupper():  # The old name of a class of this module.
        return old_attribute(__name__, name)  # type: ignore[no-any-return]

    def function(*_: Any, **__: Any) -> NoReturn:
        refuse(name)

    function.__name__ = function.__qualname__ = name
    return function


class BrowserPlaceholder:
    """A placeholder for a variable that a notebook cell could not assign because it needs a local installation."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __repr__(self) -> str:
        return f"{self._name} is available only in a local installation."

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):  # Notebooks probe for hooks such as _repr_html_.
            raise AttributeError(name)
        _fail(repr(self))


def _fail(sentence: str) -> NoReturn:
    if "IPython" in sys.modules:
        from IPython.core.interactiveshell import InteractiveShell

        if InteractiveShell.initialized():
            shell: Any = InteractiveShell.instance()
            shell.set_custom_exc((OnlyOnAComputer,), _print_notice)
    raise OnlyOnAComputer(sentence)


def _print_notice(shell: Any, _: type, error: OnlyOnAComputer, trace: TracebackType | None, **__: Any) -> None:
    """Handle :class:`OnlyOnAComputer` in IPython: print its message, not a traceback, and treat the cell as done."""
    while trace is not None and trace.tb_frame.f_globals is not shell.user_ns:
        trace = trace.tb_next
    if trace is not None:
        shell.user_ns.update((name, BrowserPlaceholder(name)) for name in _unassigned_names(trace))
    print(error.message)


def _unassigned_names(trace: TracebackType) -> Iterator[str]:
    """Yield the variable names that the cell would have assigned after the call that failed."""
    for step in dis.get_instructions(trace.tb_frame.f_code):
        if step.offset > trace.tb_lasti and step.opname in ("STORE_NAME", "STORE_GLOBAL"):
            yield str(step.argval)
