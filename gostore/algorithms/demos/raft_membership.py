"""Raft with membership changes

A new node replaces a lost one. The cluster then survives a second loss, which would stop plain Raft for ever.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, raft


def members(node: Any) -> str:
    return " ".join(node.members)


def log(node: Any) -> Any:
    cells = raft.log(node)
    kept = list(node.log)
    for position, entry in enumerate(kept, len(cells) - len(kept)):
        if hasattr(entry, "configuration"):
            cells[position] = (entry.term, " ".join(entry.configuration.members))
    return cells


picture = raft.picture | {"label": ["term", members], "log": log}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1"), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Raft shall replace servers while it runs, and never have two separate majorities.")
    view.caption("The set of members, whose majority elects and commits, is itself an entry of the log.")
    view.caption("A server uses the latest such entry that it has, even before it is committed.", figure="log")
    view.caption("The three first members elect n1, and commit a write.", figure="log", skip=True)
    cluster.ask_sync("n1", "write", 1)
    cluster.remove_node_sync("n3")
    view.caption("n3 is lost for good, and the leader removes it.", figure="log")
    view.caption(
        "A change adds or removes only one server, so every old majority overlaps with every new one.", figure="log"
    )
    view.step(0.2)
    cluster.add_node_sync("n4")
    view.caption("n4 joins. It first receives the log, and becomes a member when it has caught up.")  # thumbnail
    cluster.eventually_sync(lambda nodes: "n4" in nodes["n1"].members)
    view.caption(
        "A leader begins a change only after it has committed the previous one, and an entry of its own term.",
        figure="log",
    )
    view.step(0.15)
    cluster.faults.kill_sync("n1")
    view.caption("The leader crashes.")
    view.caption("Two of the first three nodes are gone, but n2 and n4 are a majority of the members.", skip=True)
    assert cluster.ask_sync("n4", "cas", 1, 2)
    view.step(0.1)
    view.caption("The new members have elected a leader, and the first write has survived.", figure="log")
