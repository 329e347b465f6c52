"""Chang-Roberts election

Every label starts round the ring, and only the largest returns.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

ring = nx.cycle_graph([3, 5, 1, 4, 2], nx.DiGraph)


def role(node: Any) -> Any:
    return node.leader and ("leader" if node.leader == node.me.name else "follower")


picture = {"color": role, "label": "leader", "edges": False, "fields": ["label", "leader"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, ring, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes of a one-way ring elect the one with the largest label.")
    view.caption("Each sends its own label to its successor.")
    view.step(0.5)
    view.caption("A node passes on a label that is larger than its own, and swallows a smaller one.")  # thumbnail
    view.step(3)
    view.caption("Only the largest label is never swallowed. A node that gets its own label back has therefore won.")
    view.step(2)
    view.caption("The winner's announcement goes round once, and stops at the leader.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["n5"] for node in ring)
    view.caption("All know the leader n5. In the worst order of labels, that takes O(n²) messages.")
