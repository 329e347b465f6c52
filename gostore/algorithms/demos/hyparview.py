"""HyParView

Six nodes join an overlay, which repairs itself after a crash. The arrows are the active views.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    yield gs.figures.Row("Active views: the neighbours", list(node.active))
    yield gs.figures.Row("Passive views: spare nodes", node.passive)


picture = {"color": False, "edges": "active", "label": False, "log": False, "figure": figure, "fields": ["node"]}


def simulation(cls: type) -> Cluster:
    overlay = gs.role(cls, active_size=3)
    return gs.simulate(overlay, 6, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes shall stay connected despite crashes, although each has only a few neighbours.")
    view.caption(
        "The neighbours are a node's active view. Its passive view has spare nodes.", figure=["Active", "Passive"]
    )
    view.caption("All nodes join through one contact, n1.", figure="Active")
    view.step(0.01)
    view.caption("The contact takes a new node in.", figure="Active")
    view.caption(
        "If its active view is full, it moves a random neighbour to its passive view, and tells it so.", figure="Active"
    )
    view.step(0.02)
    view.caption("The contact also starts random walks.", figure="Active")
    view.caption("The node at which a walk ends becomes a neighbour of the new node.", figure="Active")
    view.step(0.42)
    view.caption("Periodic shuffles along random walks refresh the passive views.", figure="Passive")
    cluster.faults.kill_sync("n1")
    view.caption(
        "Neighbours exchange keep-alives, so they will notice that n1 has crashed.", figure="Active", skip=True
    )
    cluster.eventually_sync(lambda nodes: any("n1" in node.silent for node in nodes.values()))
    view.caption("A node drops a silent neighbour, and replaces it by a spare node that answers.")  # thumbnail
    cluster.eventually_sync(lambda nodes: all("n1" not in node.active for node in nodes.values()))
    view.step(0.1)
    assert all(node.active for node in cluster.instances().values())
    view.caption("No active view has n1 any more, and every node still has neighbours.", figure="Active")
