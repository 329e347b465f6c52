"""Cyclon

All nodes begin with the same contact, and shuffling turns this star into a random graph. The arrows are the entries of
each node's view.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    return gs.figures.Row("Views: entries with their ages", [f"{name}, {age}" for name, age in node.view.items()])


def entries(message: Any) -> Any:
    return " ".join(message.entries) or "nothing"


picture = {
    "color": False,
    "edges": "view",
    "label": False,
    "figure": figure,
    "fields": {"Shuffle": entries, "ShuffleReply": entries},
}


def simulation(cls: type) -> Cluster:
    cyclon = gs.role(cls, view_size=3, shuffle_length=2)
    return gs.simulate(cyclon, 6, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Each node keeps a small view of other nodes, which should be a random sample.")
    view.caption("At first, every node knows only n1.")
    view.caption("In each period, a node ages its entries, and removes the oldest.")
    view.caption("It sends that node a fresh entry for itself, and some random others.")
    cluster.eventually_sync(lambda nodes: not all(node.view for name, node in nodes.items() if name != "n1"))
    view.caption("The partner answers with random entries of its own view.")
    view.caption("Each keeps the new entries in free places, or in place of those that it has sent.")  # thumbnail
    view.step(0.2 - cluster.sim.now)
    view.caption("With every such shuffle, the views mix. Two more periods pass.", skip=True)
    view.step(0.4)
    view.caption("The nodes now know each other, and no longer depend on n1.")
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes. Nobody makes fresh entries for it, so its entries become the oldest.")
    view.caption("A node removes its oldest entry for each shuffle, so these vanish within a few periods.", skip=True)
    cluster.eventually_sync(lambda nodes: all("n1" not in node.view for node in nodes.values()))
    view.caption("The star has become a random graph of the running nodes.")
    assert all(node.view for node in cluster.instances().values())
