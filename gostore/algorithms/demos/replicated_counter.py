"""Replicated counter

Both sides of a partition keep counting. When it heals, each replica gets the additions that it lacks, and none twice.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    return gs.figures.Row("Version vectors: updates applied", dict.fromkeys(node.me.nodes(), 0) | node.version)


def amounts(message: Any) -> Any:
    return " ".join(f"{update.effect:+}" for update in message.updates[:4])


picture = {
    "color": False,
    "label": "total",
    "log": False,
    "figure": figure,
    "requests": [("add", 1), "read"],
    "fields": {"Updates": amounts},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas share a counter, and must end up equal without ever waiting for each other.")
    view.caption("Each replica applies an addition at once, and sends it to the others.")
    view.caption("Additions commute, so their order does not matter. n3 is cut off.")
    cluster.faults.partition_sync(["n3"])
    cluster.ask_sync("n1", "add", 5)
    cluster.ask_sync("n3", "add", -2)
    view.step(0.3)
    view.caption("Each ◆ shows a replica's count of updates by origin, and its total.", figure="Messages")
    view.caption("Each side has its own value. A version vector counts the updates of each origin.")  # thumbnail
    view.step(0.1)
    cluster.faults.heal_sync()
    view.caption("The replicas offer their vectors periodically, and send the updates that the other lacks.")
    view.caption("An update that the vector already counts is ignored.")
    view.step(0.5)
    view.caption("Every replica has applied each update exactly once, so all have the same value.")
    assert [node.value for node in cluster.instances().values()] == [3, 3, 3]
