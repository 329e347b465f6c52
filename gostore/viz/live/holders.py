"""Finds out whether the user's program still refers to a widget, which ipywidgets itself keeps alive for ever."""

from __future__ import annotations

import builtins
import gc
import sys
from collections.abc import Callable
from types import CellType, FrameType, FunctionType, MethodType
from typing import Any

from gostore.core.notebook_markup import running_shell


def is_in_variable(widget: object) -> bool:
    """Return whether a global variable refers to a widget. Unlike the other checks, this one searches no heap."""
    shell = running_shell()
    variables, hidden = (shell.user_ns, shell.user_ns_hidden) if shell else (vars(sys.modules["__main__"]), {})
    return any(value is widget and hidden.get(name) is not widget for name, value in list(variables.items()))


def is_held(widget: Any, registry: object) -> bool:
    """Return whether a container, an object or a notebook's closure refers to a widget.

    IPython's history of results does not count. Nor do bound methods, ipywidgets' own table and the ``registry``.
    """
    known = [registry, vars(builtins)]
    ignored: Any = MethodType | CellType | FrameType
    if (shell := running_shell()) is not None:
        functions = [one for one in gc.get_referrers(shell.user_global_ns) if isinstance(one, FunctionType)]
        if any(value is widget for function in functions for value in gc.get_referents(*function.__closure__ or ())):
            return True
        known += shell.user_ns, shell.user_ns_hidden, shell.user_ns.get("_oh"), vars(shell.displayhook)
        ignored |= type(shell.last_execution_result)
    return not all(
        isinstance(holder, ignored)
        or any(holder is one for one in known)
        or (type(holder) is dict and holder.get(widget.model_id) is widget)
        for holder in gc.get_referrers(widget)
    )


def is_in_function(reference: Callable[[], object]) -> bool:
    """Return whether a running function, or a closure that is not a view's own, refers to a weakly referenced object.

    The garbage collector does not see a running function's variables, so they are the references that it cannot count.
    """
    holders = gc.get_referrers(reference())
    cells = [holder for holder in holders if isinstance(holder, CellType)]
    functions = [one for one in gc.get_referrers(*gc.get_referrers(*cells)) if isinstance(one, FunctionType)]
    own = {
        id(cell)
        for one in functions
        if one.__globals__.get("__package__") == __package__
        for cell in one.__closure__ or ()
    }
    counted = sum(one is reference() for one in gc.get_referents(*holders))
    return any(id(cell) not in own for cell in cells) or sys.getrefcount(reference()) > counted + 1  # its argument
