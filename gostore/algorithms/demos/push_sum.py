"""Push-sum

Five nodes with the values 0 to 40 learn their average, 20. The colour is a node's estimate.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.complete_graph(5)
nx.set_node_attributes(graph, {node: 10 * node for node in graph}, "value")


def figure(node: Any) -> Any:
    return gs.figures.Row("Shares", {"sum": node.total, "weight": node.weight, "sum / weight": node.estimate})


picture = {
    "color": "estimate",
    "label": "estimate",
    "figure": figure,
    "fields": {"Share": lambda share: f"{share.total:.3g} / {share.weight:.2g}"},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes compute the average of their values.")
    view.caption("Each begins with its value as its sum, and the weight 1.")
    view.caption("Its estimate is the sum divided by the weight.")
    view.caption("In each period, a node keeps half of both, and sends half to a random node.")  # thumbnail
    view.step(0.1)
    view.caption("A receiver adds both to its own.")
    view.caption("So the total of all sums and that of all weights never change, unless a message is lost.")
    view.step(0.1)
    view.caption("The shares mix, so every estimate approaches the average, 20.", figure="estimate", skip=True)
    view.step(0.2)
    view.caption("The error shrinks exponentially. Four more periods pass.", figure="estimate", skip=True)
    view.step(0.4)
    assert all(abs(node.estimate - 20) < 5 for node in cluster.instances().values())
    view.caption("Every estimate is now near 20, although no node has seen all values.")
