"""Stores the pictures of widgets that another widget shows, such as an ``HBox``, a ``Tab`` or an ``Output``.

The output of such a container has only its id, and without the kernel JupyterLab draws no other part of that output.
Each widget in it therefore gets an output of its own, a *stand-in*, which the page hides while the widget is live.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Final

import ipywidgets

from gostore.common.notebook_markup import is_cell_running, running_shell, volatile
from gostore.viz.static_image import show

CAPTURED_MAX: Final = 8
"""A cell stores the latest pictures that its ``Output`` widgets have got, since a loop may replace many."""

_captured: Final[deque[Callable[[], dict[str, Any]]]] = deque(maxlen=CAPTURED_MAX)


def stand_in(bundle: dict[str, Any]) -> dict[str, Any]:
    """Return the stand-in for a widget's output. It has nothing that nbval compares."""
    pictures = {kind: content for kind, content in bundle.items() if kind != "text/plain"}
    return pictures | {"text/html": volatile(f'<div class="gostore-stand-in">{bundle["text/html"]}</div>')}


def watch_containers() -> None:
    """Add stand-ins whenever IPython displays a container from now on. Its own output stays as it is."""
    if (shell := running_shell()) is not None:
        shell.display_formatter.mimebundle_formatter.for_type(ipywidgets.DOMWidget, _bundle_of)


def _bundle_of(widget: Any) -> Any:
    _display_stand_ins([widget], set())
    return widget._repr_mimebundle_(include=None, exclude=None)  # as IPython calls it


def _display_stand_ins(widgets: Iterable[Any], known: set[int]) -> None:
    from gostore.viz.widget_base import FallbackWidget  # That module imports this one.

    for widget in widgets:
        if id(widget) in known or not isinstance(widget, ipywidgets.Widget):
            continue
        known.add(id(widget))
        if isinstance(widget, FallbackWidget) and widget.comm is not None:
            widget.add_output(is_stand_in=True)
        elif widget.has_trait("children") and isinstance(widget.children, list | tuple):
            widget.observe(_on_children, "children")
            _display_stand_ins(widget.children, known)


def _on_children(change: Any) -> None:
    if is_cell_running():
        _display_stand_ins(change["new"], set(map(id, change["old"])))


def note_capture(bundle_of: Callable[[], dict[str, Any]]) -> None:
    """If an ``Output`` has captured a widget's display, add a stand-in when the cell has ended, and the capture too."""
    if not is_cell_running():
        return
    widgets = list(ipywidgets.widgets.widget._instances.values())
    if bundle_of not in _captured and any(isinstance(one, ipywidgets.Output) and one.msg_id for one in widgets):
        _captured.append(bundle_of)
        events = running_shell().events
        if _after_cell in events.callbacks["post_run_cell"]:  # It has to follow the views' own callback.
            events.unregister("post_run_cell", _after_cell)
        events.register("post_run_cell", _after_cell)


def _after_cell(_: object) -> None:
    while _captured and not is_cell_running():
        show(stand_in(_captured.popleft()()), None)
