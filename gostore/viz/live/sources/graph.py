"""The source of a single graph at full size: ``cluster.view("ring")``, or ``cluster.view(function)``."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING, Any

import networkx as nx

from gostore.common.errors import BadRequest, NotSupported
from gostore.viz.cluster.view_model import Picture, check_layout, graph_picture, graph_ring
from gostore.viz.graphs.layouts import drawing_of, lay_out, tell
from gostore.viz.graphs.replicas import ReplicasPicture
from gostore.viz.graphs.rumour_report import RumourReport
from gostore.viz.live.sources import panes
from gostore.viz.live.sources.panes import GraphPane, PanesSource, marks_for

if TYPE_CHECKING:
    from gostore.viz.graphs.scene import Scene
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.live.key_markers import Mark
    from gostore.viz.live.walkthrough import Walkthrough
    from gostore.viz.status.state import DisplayState


class GraphSource(PanesSource):
    """One pane, which has the whole view, and plays each new rumour by itself."""

    def __init__(self, view: LiveViewController, cluster: Any, graph: Any, layout: Any, update_s: float | None) -> None:
        self._pane = GraphPane.of(cluster, graph, layout)
        try:
            check_layout("auto" if layout is None else layout)
        except ValueError as error:
            raise BadRequest(f"{error}; or set the vertices' pos") from None
        super().__init__(view, cluster, {"": self._pane}, update_s)
        self._is_own_graph = False
        """Whether the shown graph was read from the store, as opposed to one that the user has made."""

    def _empty_picture(self) -> Picture:
        return self._pane.layout.draw(nx.Graph())

    def _names_levels(self) -> bool:
        return self._pane.kind not in ("", "ring", "gossip")

    def _usable_marks(self, marks: list[Mark]) -> list[Mark]:
        return marks_for(self._pane.kind, marks)

    def _read_panes(self) -> None:
        self._pane.read(self.cluster, self._reader)

    def _show_panes(self, moment: DisplayState) -> None:
        self._show(moment, is_own_graph=bool(self._pane.kind))
        self.view.front.publish("graph", self._pane.graph)
        rumour, shown = self._news, self.replays.rumour
        played, self._played = self._played, rumour
        if rumour is not None and (played is None or played.epoch != rumour.epoch):
            self.replays.play_rumour(rumour)
        elif rumour is not None and rumour != played and shown and shown.epoch == rumour.epoch:
            self.replays.play_rumour(rumour, self.view.walkthrough["id"])

    def assign(self, graph: nx.Graph) -> None:
        with self._updating:
            self._pane.graph = graph
            if self.moment is not None:
                self._show(self.moment, is_own_graph=False)

    def _show(self, moment: DisplayState, *, is_own_graph: bool) -> None:
        with self.view.drawing:
            self._pane.advance(moment)
            self._is_own_graph = is_own_graph
            self._news = self._news_in(self._pane.graph) if self._pane.kind == "gossip" else None
        if self._news is None and self._played is not None:
            self.close_walkthrough()
        self._lay_out()

    def scene(self) -> Scene | None:
        """Return the facts for a picture of the store's own graph, or None if another graph is shown."""
        return self.scene_of(self._pane) if self.store and self._pane.episode and self._is_own_graph else None

    def _lay_out(self) -> None:
        pane = self._pane
        with self.view.drawing:
            if pane.episode is None:
                return
            graph = pane.episode[1].graph
            scene = self.scene()
            limit = panes.VERTICES_MAX
            is_too_large = self._wants_vertices and len(graph) > limit
            if scene is not None and pane.can_sketch and (is_too_large or not self._wants_vertices):
                picture: Picture = graph_picture(nx.Graph(), title=pane.kind) | lay_out(scene) | {"facts": []}
                picture["note"] = f"{len(graph):,} vertices exceed {limit:,}, and are not drawn" * is_too_large
            else:
                picture = self._draw_vertices(pane)
                if scene is not None and pane.kind == "gossip" and scene.rumour is not None:
                    picture["story"] = tell(scene, drawing_of(scene))
                elif scene is not None and pane.kind == "replicas" and (table := ReplicasPicture(scene)).is_limited:
                    picture["story"] = tell(scene, table)
            if pane.can_sketch and scene is not None:
                picture["shows_vertices"] = self._wants_vertices
            self._laid_out = picture, graph_ring(graph)
            self.view.publish_picture()

    def prepare_pulse(self, start: Hashable, end: Hashable) -> None:
        if self._pane.can_sketch and not self._wants_vertices and start in self._pane.graph and end in self._pane.graph:
            self._switch_drawing(wants_vertices=True)

    def show_walkthrough(self, walkthrough: Walkthrough) -> None:
        """Play a rumour between the vertices where they stand, instead of moving them into a tree."""
        if not any(node["name"] in self._pane.graph for node in self.snapshot["nodes"]):
            self.replays.rumour = None
            raise NotSupported('this graph has no vertices for the nodes; use cluster.view("gossip")')
        if self._pane.can_sketch and self._pane.kind != "gossip":
            self._switch_drawing(wants_vertices=True)  # Only that drawing has the nodes' vertices.
        if (scene := self.scene()) is not None and scene.rumour is not None:
            report = RumourReport(scene, scene.rumour)
            steps = [step | {"head": report.count_heard(count)} for count, step in enumerate(walkthrough["steps"], 1)]
            walkthrough = walkthrough | {"steps": steps, "members": report.total}
            if scene.rumour is not self._news:
                self._lay_out()
        super().show_walkthrough({key: part for key, part in walkthrough.items() if key not in ("places", "rows")})

    def _check_subject(self, row: str | None) -> None:
        pane = self._pane
        is_ring = pane.graph.graph.get("store_graph") == "ring"
        has_data = pane.can_sketch and pane.kind == "replicas" and row is not None
        if not (pane.can_sketch if row == "members" else is_ring or has_data):
            raise self._refuse_subject(
                'this graph cannot follow that; cluster.view("ring") and view("replicas") follow nodes, files and '
                'stored keys, and view("gossip") follows nodes'
            )
