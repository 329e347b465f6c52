"""Synchronizer α

The nodes of a path run two rounds, and one link is slow. The colour is the number of rounds that a node has completed.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    number = node.completed + 1
    cells = {"round": number, "unacked": node.unacknowledged, "safe neighbours": node.safe[number]}
    return gs.figures.Row(
        "Rounds", cells, marked=["round"] if node.announced == number else [], note="filled: safe in it"
    )


picture = {
    "color": "completed",
    "label": "completed",
    "log": False,
    "figure": figure,
    "requests": [("round", {})],
    "fields": ["round"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, nx.path_graph(4), latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(layout="left-to-right")
    view.caption("The nodes simulate synchronous rounds on an asynchronous network.")
    view.caption("A node sends its values of a round, and each is acknowledged. Here only n0 has one, on a slow link.")
    cluster.faults.delay_sync(3, source="n0", target="n1")
    cluster.ask_sync(0, "round", {"n1": "a"})
    view.caption("A node is safe once all its values of the round are acknowledged, and tells its neighbours.")
    view.caption("The others are safe at once.")
    for node in (1, 2, 3, 0, 1, 2, 3):
        cluster.ask_sync(node, "round", {})
    view.step(0.5)
    view.caption("A node ends a round when it and all its neighbours are safe.")
    view.caption("No value of that round can then still be on its way to it.")
    view.step(2)
    view.caption("n1 waits for n0. Distant nodes run ahead, but neighbours differ by one round at most.")  # thumbnail
    view.step(1)
    cluster.faults.heal_sync()
    view.caption("The value arrives, and is acknowledged. n0 is then safe, and the rest can follow.")
    cluster.wait_settled_sync()
    assert cluster.delivered(1) == [(1, {"n0": "a"}), (2, {})]
    view.caption("All have completed two rounds, and n1 has got the slow value in the right one.")
