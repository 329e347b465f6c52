"""Viewstamped Replication

The primary crashes, and a view change hands the best log of a majority to the next node in turn, which has missed a
write.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, majority, send


def log(node: Any) -> Any:
    return [command_text(command) for command in node.log]


def state(node: Any) -> Any:
    if node.is_leader:
        return "primary"
    return "backup" if node.last_normal_view == node.view else "changing"


def figure(node: Any) -> Any:
    size = len(node.me.nodes())
    yield gs.figures.Row("Numbers", {"view": node.view, "op": len(node.log), "commit": node.commit_number})
    if node.is_leader and node.log:
        copies = [node.me.name, *(name for name, length in node.logged.items() if length >= len(node.log))]
        yield gs.figures.Tally(f"Copies of operation {len(node.log)}", copies, majority(size), among=size)
    if node.change.starters:
        yield gs.figures.Tally(
            f"Nodes that have moved to view {node.view}", node.change.starters, majority(size), among=size
        )
    if node.change.logs:
        lengths = {name: log.op_number for name, log in node.change.logs.items()}
        yield gs.figures.Tally("Reported logs, with their lengths", lengths, majority(size), among=size)


picture = {
    "color": state,
    "label": "view",
    "log": log,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": ["view", "op_number"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.02)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas keep one log, despite crashes. One is the primary, and the others are backups.")
    view.caption("The view number determines the primary: n1 in view 0, then n2, and so on.", figure="Numbers")
    view.caption("The primary numbers each request, and backups log them in that order.", figure="log")
    cluster.faults.loss_sync(1.0, source="n1", target="n2")
    send(cluster, "n1", "write", 1)
    view.step(0.03)
    view.caption(
        "Once a majority has logged an operation, the primary executes it, and answers. n2 has missed this one.",
        figure="Copies",
    )
    view.step(0.03)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes.")
    view.caption(
        "A backup that hears no primary moves to the next view, tells all, and ignores the old view from then on."
    )
    cluster.eventually_sync(lambda nodes: any(node.view for node in nodes.values()))
    view.caption("When a majority has moved, each reports its log to the next primary.")
    view.caption("That takes the log of the latest normal view, and of these the longest.")
    cluster.eventually_sync(lambda nodes: nodes["n2"].is_leader)
    view.caption("Majorities overlap, so n2 now has the committed write, and starts view 1.")  # thumbnail
    assert cluster.ask_sync("n2", "cas", 1, 2)
    view.caption("The new primary serves requests, and the write that it had missed has survived.", figure="log")
