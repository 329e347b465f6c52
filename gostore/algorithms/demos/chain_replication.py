"""Chain replication

Writes pass from the head to the tail, and the chain closes the gap that a crash leaves. The failure detector is an
oracle here, so the film has no heartbeats.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, send


def log(node: Any) -> Any:
    return [command_text(command) for command in node.log]


def place(node: Any) -> Any:
    if node.predecessor is None:
        return "head"
    return "tail" if node.successor is None else "middle"


def figure(node: Any) -> Any:
    unacknowledged = [command_text(command) for command in node.log[node.commit_index :]]
    yield gs.figures.Row("Passed on, and not yet acknowledged", unacknowledged)
    yield gs.figures.Row(
        "The chain, as each node knows it", node.chain, marked=[len(node.chain) - 1], note="filled: the tail"
    )


picture: dict[str, Any] = {
    "color": place,
    "edges": "successor",
    "label": {"committed": "commit_index"},
    "layout": "left-to-right",
    "log": log,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": ["number", "received"],
}


def simulation(cls: type) -> Cluster:
    chain = gs.role(cls, detector=gs.algorithms.PerfectDetector)
    return gs.simulate(chain, 4, latency=0.04)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas keep one log, despite crashes. They stand in a line, from head to tail.")
    view.caption("The head numbers each write. Each node stores it, and passes it on in order.", figure="log")
    send(cluster, "n1", "write", 1)
    view.step(0.1)
    view.caption("At the tail, all have the write, so it is committed. The tail sends the result.")  # thumbnail
    view.step(0.04)
    view.caption("An acknowledgement passes back.", figure="Passed")
    view.caption("Until it arrives, a node keeps the write, in case it must send it again.", figure="Passed")
    cluster.wait_settled_sync()
    view.caption("Only the tail answers reads.", figure="log")
    view.caption(
        "While the next write is on its way, it returns the old value, and so never one that could still be lost.",
        figure="log",
    )
    send(cluster, "n1", "write", 2)
    view.step(0.06)
    assert cluster.ask_sync("n4", "read") == 1
    cluster.faults.kill_sync("n3")
    view.caption("n3 crashes before the write reaches it. A failure detector that never errs tells all.", figure="log")
    view.caption("n4 reports what it has, and its new predecessor sends the rest.", figure="log")
    cluster.wait_settled_sync()
    cluster.faults.kill_sync("n4")
    view.caption(
        "The tail crashes too. Its predecessor has all that the tail had, and takes its place.", figure="The chain"
    )
    view.caption("The new tail commits its pending writes. A crashed head is likewise replaced by its successor.")
    cluster.wait_settled_sync()
    assert cluster.ask_sync("n2", "read") == 2
    view.caption("Two of four replicas are gone, and a read still returns the latest write.", figure="log")
