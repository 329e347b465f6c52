"""Bellman-Ford

The direct edges from n0 are long, so nodes first adopt them and later find shorter detours. Each arrow points to a
node's parent.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.Graph()
graph.add_nodes_from((node, {"pos": place}) for node, place in enumerate([(1, 2), (0, 1), (1, 0.6), (2, 1), (2, 0)]))
graph.add_weighted_edges_from([(0, 1, 1), (0, 2, 5), (0, 3, 9), (1, 2, 2), (2, 3, 2), (3, 4, 1)])


def figure(node: Any) -> Any:
    return gs.figures.Row("Best paths so far", {"distance": node.distance, "through": node.parent})


picture = {
    "color": "distance",
    "edges": "parent",
    "label": "distance",
    "log": False,
    "figure": figure,
    "fields": ["length"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Each node seeks its shortest path to the root n0.")
    view.caption("All begin with an infinite distance, except the root, which sends its distance 0 to its neighbours.")
    view.step(0.5)
    view.caption("A receiver adds the weight of the edge to the distance that it is offered.")
    view.caption("If the sum beats its own distance, it takes the sender as its parent, and tells the others.")
    view.step(1)
    view.caption("A detour can be shorter than a direct edge. Offers that are no better are ignored.")  # thumbnail
    view.step(1)
    view.caption("Each improvement spreads again, so a node may change its parent several times.")
    cluster.wait_settled_sync()
    view.caption("No node knows that the run has ended, but no message is left.")
    view.caption("So no edge offers a shortcut: all paths are the shortest.")
    distances = dict(cluster.graph().nodes(data="distance"))
    assert distances == nx.shortest_path_length(graph, 0, weight="weight")
