"""The live view's controller for a plain web page, which has no widget to carry its state."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from gostore.common.view_arguments import UPDATE_S
from gostore.viz.live.cluster_interface import ViewSource
from gostore.viz.live.control.controller import TRAITS, FrontEnd, LiveViewController
from gostore.viz.live.sources.choice import source_of


class PageController(LiveViewController):
    """A live view controller that passes ``{"traits": {name: value}}`` and ``{"message": content}`` to a callback.

    A page's readers need not have the cluster's secret, so the nodes are asked for values only with ``show_values``.
    """

    def __init__(
        self, source: ViewSource, publish: Callable[[dict[str, Any]], None], *, show_values: bool = False
    ) -> None:
        def send_traits(*names: str) -> None:
            if self.refresher.is_running and self.refresher.is_seen:
                publish({"traits": {name: getattr(self, name) for name in names}})

        front = FrontEnd(
            publish=lambda name, _: send_traits(name) if name in TRAITS else None,
            send=lambda message: publish({"message": message}),
            send_traits=lambda: send_traits(*TRAITS),
        )
        super().__init__(front, lambda view: source_of(view, source, UPDATE_S, {}, shows_values=show_values))
        self.refresher.start()
        front.send_traits()
