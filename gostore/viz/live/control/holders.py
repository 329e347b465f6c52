"""Finds out whether the user's program still refers to a widget, which ipywidgets itself keeps alive for ever."""

from __future__ import annotations

import builtins
import gc
import sys
from collections.abc import Callable
from types import FrameType, MethodType
from typing import Any

from gostore.common.notebook_markup import running_shell


def is_in_variable(widget: object) -> bool:
    """Return whether a global variable refers to a widget. Unlike the other checks, this one searches no heap."""
    shell = running_shell()
    variables, hidden = (shell.user_ns, shell.user_ns_hidden) if shell else (vars(sys.modules["__main__"]), {})
    return any(value is widget and hidden.get(name) is not widget for name, value in list(variables.items()))


def is_observed(widget: Any) -> bool:
    """Return whether the program has registered an observer of a widget's traits, or a link to one."""
    from traitlets import EventHandler  # A web page runs without the notebook's packages.

    handlers = [one for by_type in widget._trait_notifiers.values() for some in by_type.values() for one in some]
    return not all(isinstance(handler, EventHandler) for handler in handlers)  # These belong to the widget's class.


def is_held(widget: Any) -> bool:
    """Return whether a container, an object, or the program's closure or bound method refers to a widget.

    IPython's history of results does not count. Nor does ipywidgets' own table.
    """
    known = [vars(builtins)]
    ignored: Any = MethodType | FrameType
    if (shell := running_shell()) is not None:
        known += shell.user_ns, shell.user_ns_hidden, shell.user_ns.get("_oh"), vars(shell.displayhook)
        ignored |= type(shell.last_execution_result)
    # This follows vars(), which creates the dictionary that it returns. No closure here may refer to the widget.
    for holder in gc.get_referrers(widget):
        if isinstance(holder, MethodType) and _is_public(holder):
            return True
        is_table = type(holder) is dict and holder.get(widget.model_id) is widget
        if not (is_table or isinstance(holder, ignored) or id(holder) in map(id, known)):
            return True
    return False


def is_in_function(reference: Callable[[], object]) -> bool:
    """Return whether a running function refers to a weakly referenced object.

    The garbage collector does not see a running function's variables, so they are the references that it cannot count.
    """
    holders = gc.get_referrers(reference())
    counted = sum(one is reference() for one in gc.get_referents(*holders))
    return sys.getrefcount(reference()) > counted + 1  # its argument


def _is_public(method: MethodType) -> bool:
    """Return whether a bound method is part of its widget's interface. A view's own callbacks are all private."""
    return not method.__name__.startswith("_") and hasattr(type(method.__self__), method.__name__)
