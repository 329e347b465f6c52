"""Plumtree

The first broadcast prunes the overlay to a tree, and the second uses it. After a crash, announcements repair the tree.
The arrows are its links.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.convert_node_labels_to_integers(nx.grid_2d_graph(3, 2), label_attribute="pos")


def figure(node: Any) -> Any:
    links = {"eager": " ".join(sorted(node.eager)) or None, "lazy": " ".join(sorted(node.lazy)) or None}
    return gs.figures.Row("Links", links | {"values": len(node.received)})


picture = {
    "color": {"received": lambda node: len(node.received)},
    "edges": "eager",
    "label": {"received": lambda node: len(node.received)},
    "log": False,
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": ["value"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=0.05, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("A broadcast should cost as little as on a tree, and be as robust as gossip.")
    view.caption("A node pushes a new value on its eager links. At first, all links are eager.")
    cluster.ask_sync(0, "broadcast", "a")
    view.step(0.075)
    view.caption("A node that gets a duplicate makes that link lazy, and tells the sender to prune it too.")
    view.caption("The eager links that remain form a spanning tree.")
    cluster.wait_settled_sync()
    view.caption("The next value follows the tree. Lazy links carry only its identifier.")  # thumbnail
    cluster.ask_sync(0, "broadcast", "b")
    cluster.wait_settled_sync()
    relay = max((1, 2), key=lambda node: len(cluster.instances()[f"n{node}"].eager))
    cluster.faults.kill_sync(f"n{relay}")
    view.caption(f"n{relay} crashes, which cuts the tree.")
    view.caption("A node that hears of a value, but does not get it in time, grafts the announcing link.")
    view.caption("That link becomes eager, and brings the value.")
    cluster.ask_sync(0, "broadcast", "c")
    cluster.wait_settled_sync()
    assert all(len(cluster.delivered(node)) == 3 for node in graph if node != relay)
    view.caption("The tree is repaired, and every running node has all three values.")
