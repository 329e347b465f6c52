"""Echo

A wave of explorers builds a spanning tree, and the echoes return along it. Each arrow points to a node's parent.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.convert_node_labels_to_integers(nx.grid_2d_graph(3, 2), label_attribute="pos")


def state(node: Any) -> Any:
    if node.is_done:
        return "done"
    return "waiting" if node.parent or node.is_root else None


def figure(node: Any) -> Any:
    cells = {"parent": node.parent, "heard from": node.heard, "subtree": node.size}
    return gs.figures.Row(
        "The wave", cells, marked=["heard from"] if node.is_done else [], note="filled: from all neighbours"
    )


picture = {"color": state, "edges": "parent", "label": "size", "figure": figure, "fields": ["size"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The root n0 wants to reach all nodes, and to know when it has.")
    view.caption("It sends an explorer to each neighbour.")
    view.step(0.5)
    view.caption("A node's first explorer makes the sender its parent. It sends explorers to all its other neighbours.")
    view.step(1)
    view.caption("A later explorer only counts as that neighbour's answer, and is not passed on.")  # thumbnail
    view.step(1)
    view.caption("A node that has heard from all neighbours, by explorers or echoes, sends an echo to its parent.")
    view.caption("Here it carries the size of its subtree.")
    cluster.wait_settled_sync()
    view.caption("The root has heard from all neighbours, so the wave is over.")
    view.caption("The parents form a spanning tree, and each edge has carried two messages.")
    assert cluster.delivered(0) == [len(graph)]
