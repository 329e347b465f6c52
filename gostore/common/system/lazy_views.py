"""Loads diagrams, widgets and players by name, for the lower layers whose objects display themselves with them.

``cluster.plot()`` and ``journal.space_time()`` belong to packages below ``viz`` and ``explore``, and need
notebook libraries that a cluster does not. This module is the only way for them to reach upward. import-linter cannot
see imports by name, so a contract in ``pyproject.toml`` lists the packages that may use this module.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable
from typing import Any, Final

from gostore.common.errors import NotSupported
from gostore.common.system.extras import how_to_install

HOMES: Final = {
    "ClusterView": "gostore.viz.live.widget",
    "HistoryDiagram": "gostore.viz.history_diagram",
    "Recording": "gostore.viz.live.film_player",
    "Steps": "gostore.viz.debugger.step_player",
    "film_cluster": "gostore.viz.live.widget",
    "graph_of": "gostore.viz.cluster.networkx_graph",
    "message_diagram": "gostore.viz.messages.diagram",
    "open_failure": "gostore.explore.play.player",
    "placement_svg": "gostore.viz.stills.placement_svg",
    "play_counterexample": "gostore.viz.live.film_player",
    "plot_cluster": "gostore.viz.figures",
    "plot_store_graph": "gostore.viz.store_graph_plot",
    "plot_timeline": "gostore.viz.load_timeline",
    "repeat_run": "gostore.explore.replay.recording_replay",
    "situations_of": "gostore.explore.play.situation_table",
    "situations_of_search": "gostore.explore.play.situation_table",
    "space_time": "gostore.viz.spacetime.model",
    "store_graph": "gostore.viz.cluster.store_graphs",
    "take_over": "gostore.explore.play.player",
    "view_graphs": "gostore.viz.live.widget",
    "violation": "gostore.viz.spacetime.violation",
}
"""The module that defines each class or function that :func:`load_view` can load."""


def load_view(name: str, method: str) -> Callable[..., Any]:
    """Import and return the diagram, widget or player class or function ``name``.

    ``method`` names the caller, for the error message.

    Raises :class:`NotSupported` if the notebook packages are not installed.
    """
    try:
        view: Callable[..., Any] = getattr(importlib.import_module(HOMES[name]), name)
    except ImportError as error:
        raise NotSupported(f"{method}() needs {error.name}; {how_to_install('notebook', error.name)}") from None
    return view
