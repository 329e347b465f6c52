"""Dijkstra's token ring

The nodes' values are corrupted, and the ring returns to a single privilege. Each change of value along the ring marks a
privileged node.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.algorithms.dijkstra_ring import one_is_privileged


def figure(node: Any) -> Any:
    rule = "equal: add 1" if node.is_bottom else "different: copy"
    return gs.figures.Row("Values and rules", {"value": node.value, "rule": rule})


picture = {"color": "value", "label": "value", "log": False, "chart": False, "figure": figure, "fields": ["value"]}


def simulation(cls: type) -> Cluster:
    ring = gs.role(cls, period_s=1)
    return gs.simulate(ring, 4, latency=0.5)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Exactly one node of a ring shall be privileged, from any initial state.")
    view.caption("Each has a value modulo K.")
    view.caption("A fault now corrupts three of the values.", skip=True)
    for node, value in {"n2": 7, "n3": 3, "n4": 5}.items():
        cluster.ask_sync(node, "corrupt", value)
    view.step(1.1)
    view.caption("Each node sends its value to its successor periodically.")
    view.caption("A node whose value differs from its predecessor's is privileged, and copies it.")  # thumbnail
    view.step(0.8)
    view.caption("Only n1 has another rule: it is privileged when the two values are equal, and then adds 1.")
    view.caption("Until then, the value of n1 flushes the others out.")
    cluster.eventually_sync(one_is_privileged)
    view.caption("K exceeds the number of values on the ring, so n1 always reaches one that nobody has.")
    view.caption("Only n4 is still privileged. That privilege passes from node to node.")
    view.step(4)
    assert one_is_privileged(cluster.instances())
    view.caption("The ring has repaired itself: exactly one node is privileged, now n4, and that stays so.")
