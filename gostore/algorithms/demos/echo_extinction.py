"""Echo with extinction

Every node starts a wave, and larger waves swallow smaller ones. A node has the colour of its wave, and an arrow points
to its parent in that wave.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text

LABELS = [5, 2, 1, 3, 4]
graph = nx.cycle_graph(LABELS)
graph.add_edge(2, 3)


def figure(node: Any) -> Any:
    cells = {"wave": node.wave, "parent": node.parent, "heard from": node.heard, "leader": node.leader}
    return gs.figures.Row("Waves", cells)


picture = {
    "color": {"wave": lambda node: f"wave {plain_text(node.wave)}"},
    "edges": "parent",
    "label": "leader",
    "figure": figure,
    "fields": ["label", "leader"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes of any connected graph elect the largest label.")
    view.caption("Each starts a wave with its own label, by sending it to all neighbours.")
    view.step(0.5)
    view.caption("A node joins a larger wave and passes it on. It extinguishes a smaller one.")  # thumbnail
    view.step(1)
    view.caption("The sender of a wave's first message is the parent.")
    view.caption("A node that has its wave from all neighbours echoes it to the parent.")
    cluster.eventually_sync(lambda nodes: all(node.wave == 5 for node in nodes.values()))
    view.caption("Smaller waves never complete, because some node does not answer them.")
    view.caption("Only wave 5 returns to its origin from all neighbours.")
    cluster.eventually_sync(lambda nodes: any(node.leader for node in nodes.values()))
    view.caption("That origin is the leader, and floods the news.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["n5"] for node in graph)
    view.caption("All nodes know the leader n5, which has the largest label.")
