"""Lays out the successive graphs of a live view so that their vertices keep their places and colours."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

import networkx as nx

from gostore.viz.cluster.graph_annotations import annotate_store_graph
from gostore.viz.cluster.value_colors import ValueColors
from gostore.viz.cluster.view_model import GraphLayout, Picture, fits_circle, given_position, graph_picture
from gostore.viz.layout.stable_places import Place, can_extend, find_room

ABSENT_MAX: Final = 16
"""The vertices whose places stay reserved after they have disappeared, as a killed node may."""


class StableLayout:
    """Remembers the places of the vertices that it has drawn."""

    def __init__(self, layout: GraphLayout = "auto") -> None:
        self._layout = layout
        self._colors = ValueColors()
        self._places: dict[Hashable, Place] = {}
        self._is_stretched = False

    def draw(self, graph: nx.Graph) -> Picture:
        picture = self._place(graph)
        annotate_store_graph(picture, graph)
        return picture

    def _place(self, graph: nx.Graph) -> Picture:
        is_placed = self._layout == "auto" and all(map(given_position, graph.nodes.values()))
        # A layout function may be random, so it is called only for new vertices. A small circle has no room for them.
        is_circle = self._layout == "auto" and not self._is_stretched and fits_circle(graph)
        is_due = (is_circle or not isinstance(self._layout, str)) and not self._places.keys() >= set(graph)
        if is_placed or is_due or self._layout == "tree" or not can_extend(self._places, graph):
            picture = graph_picture(graph, layout=self._layout, colors=self._colors)
            self._places = {name: (node["x"], node["y"]) for name, node in zip(graph, picture["nodes"], strict=True)}
            self._is_stretched = picture["stretch"]
            return picture
        for name in [name for name in self._places if name not in graph][:-ABSENT_MAX]:
            del self._places[name]
        for name in graph:
            if name not in self._places:
                neighbours = nx.all_neighbors(graph, name)
                self._places[name] = find_room(self._places, neighbours, on_circle=self._layout == "ring")
        return graph_picture(graph, places=self._places, colors=self._colors) | {"stretch": self._is_stretched}
