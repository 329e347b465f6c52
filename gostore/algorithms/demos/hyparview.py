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
    view.caption(
        "The nodes keep a connected overlay. Each has a small, symmetric active view of neighbours, and a larger "
        "passive view of spare nodes. All join through n1."
    )
    view.step(0.01)
    view.caption(
        "The contact takes a new node in. If its active view is full, it moves a random neighbour to its passive "
        "view, and tells it so."
    )
    view.step(0.02)
    view.caption(
        "The contact also starts random walks. The node at which a walk ends becomes a neighbour of the new node."
    )
    view.step(0.42)
    cluster.faults.kill_sync("n1")
    view.caption(
        "n1 crashes. Neighbours exchange keep-alives, and periodic shuffles along random walks refresh the passive "
        "views."
    )
    cluster.eventually_sync(lambda nodes: any("n1" in node.silent for node in nodes.values()))
    view.caption("A node drops a silent neighbour, and replaces it by a spare node that answers.")  # thumbnail
    cluster.eventually_sync(lambda nodes: all("n1" not in node.active for node in nodes.values()))
    view.step(0.1)
    assert all(node.active for node in cluster.instances().values())
