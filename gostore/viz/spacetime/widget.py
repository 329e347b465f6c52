"""The notebook widget of a space-time diagram: a static image that is clickable while a kernel is running."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any

import traitlets

from gostore.viz.assets import HOME, build_widget_module
from gostore.viz.static_image import live_image
from gostore.viz.widget_base import FallbackWidget

if TYPE_CHECKING:
    from gostore.viz.spacetime.model import SpaceTime


class SpaceTimeWidget(FallbackWidget):
    """A space-time diagram widget that highlights the causal past of the event that the reader clicks on.

    ``pasts`` lists, for each row, the rows in its causal past.
    """

    _esm = build_widget_module(HOME / "past.js")
    _css = (HOME / "past.css").read_text(encoding="utf-8")
    svg = traitlets.Unicode().tag(sync=True)
    pasts: Any = traitlets.List().tag(sync=True)

    def __init__(self, diagram: SpaceTime) -> None:
        self._diagram = diagram
        svg = diagram.svg()
        # Derive the id from the content, so that the same run gives the same cell output.
        view_id = hashlib.sha256(svg.encode()).hexdigest()[:16]
        super().__init__(place=view_id, svg=svg, pasts=[list(past) for past in diagram.pasts])

    def still(self) -> str:
        return live_image(self.place, self.svg, f"{self._diagram.title}. {self._diagram.note}")

    def __repr__(self) -> str:
        return repr(self._diagram)
