"""Link reversal

A link next to the destination n0 fails, and the routes turn round. The colour is a node's height, and its arrow is its
next hop.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    return gs.figures.Row("Routes", {"height": node.height, "next hop": node.next_hop})


picture = {
    "color": "height",
    "edges": "next_hop",
    "label": "height",
    "log": False,
    "figure": figure,
    "fields": ["level"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, nx.cycle_graph(5), latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Every node needs a route to n0, which is the lowest.")
    view.caption("Each has a height, with its name breaking ties, and tells its neighbours.")
    view.caption("Links point downhill, so routes have no loops.")
    cluster.wait_settled_sync()
    view.caption("Each node routes to its lowest neighbour. Now the link from n1 to n0 will fail.")
    view.caption("A node without a lower neighbour rises above them all, which reverses all its links.")
    cluster.fail_link_sync(0, 1)
    view.step(0.5)
    view.caption("That may leave a neighbour without a way down, which then rises too.")
    cluster.wait_settled_sync()
    view.caption("Every route leads to n0 again, and only nodes that had lost their route have moved.")  # thumbnail
    assert nx.has_path(cluster.graph(edges="next_hop"), 1, 0)
