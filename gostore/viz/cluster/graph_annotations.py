"""Adds what a ``GraphView`` shows beyond a plot of a store's graph: a legend, and labels that the page places.

A vertex may get a radius ``r`` in pixels, and a ``tag`` as ``static/modules/graph_labels.js`` describes it. A user's
function may have changed the graph, so no attribute is taken for granted.
"""

from __future__ import annotations

import math
from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final

from gostore.viz.cluster.crowded_graphs import shorten
from gostore.viz.cluster.state import LOOKS
from gostore.viz.palette import DROP, GONE, INK, MUTED, OKABE_ITO

if TYPE_CHECKING:
    import networkx as nx

    from gostore.viz.cluster.view_model import Picture

NEWS: Final = OKABE_ITO[0]
DOTTED_TOKENS_MAX: Final = 40
COLUMN_HALF_PX: Final = 165
OUTER_X: Final = 0.8
"""Beyond this distance from the middle, a column has its labels on the outer side."""


def annotate_store_graph(picture: Picture, graph: nx.Graph) -> None:
    """Change the picture of one of a store's graphs. A legend of the graph's own stays."""
    annotate = {"ring": _ring, "replicas": _replicas, "gossip": _gossip}.get(graph.graph.get("store_graph", ""))
    if annotate is not None:
        vertices = {node["id"]: data for node, data in zip(picture["nodes"], graph.nodes.values(), strict=True)}
        picture.setdefault("legend", annotate(picture, vertices, graph.graph))


def _state_of(node: dict[str, Any], data: dict[str, Any]) -> str:
    """Return a member's state. One that is paused or has just been killed is still online in the membership."""
    state = str(data.get("state", ""))
    return next(word for word, look in LOOKS.items() if look == node["look"]) if state == "online" else state


def _ring(picture: Picture, vertices: dict[str, Any], about: dict[str, Any]) -> list[list[str]]:
    shares: defaultdict[tuple[str, str], float] = defaultdict(float)
    is_round = all(abs(math.hypot(node["x"], node["y"]) - 1) < 0.001 for node in picture["nodes"])
    for node in picture["nodes"]:
        data = vertices[node["id"]]
        share = float(data.get("share", 0))
        shares[str(data.get("node")), node["color"]] += share
        node["tag"] = {"text": str(data.get("label", node["id"])), "rank": share}
        if is_round:
            middle = math.atan2(node["x"], -node["y"]) - math.pi * share  # of the arc that ends at this token
            node["tag"] |= {"side": [round(math.sin(middle), 4), round(-math.cos(middle), 4)], "on_ring": True}
            node["r"] = 6 if len(vertices) <= DOTTED_TOKENS_MAX else 0.1
    if is_round:
        picture["links"] = [link | {"width": 8, "on_ring": True} for link in picture["links"]]
        picture["facts"].append("clockwise, each owns the arc before it")
    owners = sorted(shares, key=lambda owner: (len(owner[0]), owner))
    return [[f"{name} owns {shares[name, color]:.0%}", color, "dot"] for name, color in owners]


def _replicas(picture: Picture, vertices: dict[str, Any], about: dict[str, Any]) -> list[list[str]]:
    members = sum(data.get("kind") == "node" for data in vertices.values())
    for node in picture["nodes"]:
        data = vertices[node["id"]]
        is_member = data.get("kind") == "node"
        side = [math.copysign(1, node["x"]), 0] if is_member or abs(node["x"]) > OUTER_X else [0, -1]
        rank = 2 if is_member else int(node["color"] == DROP)
        node["tag"] = {"text": shorten(str(data.get("label", node["id"]))), "side": side, "rank": rank}
        node["r"] = max(4, min(16, COLUMN_HALF_PX // members)) if is_member else 4
        node["state"] = "" if node["look"] == "ok" else _state_of(node, data)
    picture["stretch"] = True
    copies = [["copy", MUTED, "thin"], ["leader", MUTED, "line"], ["holder down or silent", GONE, "dashed"]]
    return [*copies, ["missing", DROP, "dashed"], ["not healthy", DROP, "dot"]]


def _gossip(picture: Picture, vertices: dict[str, Any], about: dict[str, Any]) -> list[list[str]]:
    for node in picture["nodes"]:
        node["state"] = _state_of(node, vertices[node["id"]])
    if "legend" in picture:  # The colours have a user's meaning.
        return []
    for link in picture["links"]:
        link["directed"] &= bool(link["label"])
        link["dashed"] |= link["label"] == "suspect"
        if link["label"] in ("suspect", "offline"):  # Rarer beliefs keep their words.
            link["label"] = ""
        elif link["label"] and link["color"] == INK:
            link["color"] = MUTED
        elif vertices[link["b"]].get("heard_from") == link["a"]:
            link |= {"directed": True, "color": NEWS, "width": 3}
    if about.get("news"):
        picture["facts"] = [f"latest news: {about['news']}"]
    beliefs = [["believes up", GONE, "thin"], ["suspects", DROP, "dashed"], ["believes down", INK, "line"]]
    return [*beliefs, ["told the news", NEWS, "line"]]
