"""Breadth-first search

The search spreads from a corner of a grid, one hop in each round. The colour is a node's depth, and its arrow points to
its parent.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.convert_node_labels_to_integers(nx.grid_2d_graph(3, 2), label_attribute="pos")


def figure(node: Any) -> Any:
    return gs.figures.Row("The tree", {"depth": node.depth, "parent": node.parent})


picture = {"color": "depth", "edges": "parent", "label": "depth", "figure": figure, "fields": ["depth"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes build a tree of paths with the fewest hops, in synchronous rounds.")
    view.caption("The root has depth 0, and invites its neighbours.")
    view.caption("A node that gets its first invitation takes the sender as its parent, and that depth plus 1.")
    view.caption("It invites its other neighbours in the next round.")
    cluster.wait_rounds_sync(1)
    view.caption("A node that is in the tree ignores all further invitations.")  # thumbnail
    cluster.wait_settled_sync()
    view.caption("Round d reaches exactly the nodes at distance d, so the first invitation is always a shortest one.")
    view.caption("Without rounds, that would not hold.")
    depths = dict(cluster.graph().nodes(data="depth"))
    assert depths == nx.shortest_path_length(graph, 0)
    view.caption("Every node has a path to the root with the fewest hops.")
