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
    view.caption(
        "The replicas stand in a line. Every write enters at the head, which numbers it. Each node stores it, and "
        "passes it to its successor in order."
    )
    send(cluster, "n1", "write", 1)
    view.step(0.1)
    view.caption("At the tail, all have the write, so it is committed. The tail sends the result.")  # thumbnail
    view.step(0.04)
    view.caption(
        "An acknowledgement passes back. Until it arrives, a node keeps the write, in case it must send it again."
    )
    cluster.wait_settled_sync()
    view.caption(
        "Only the tail answers reads. While the next write is on its way, it returns the old value, and so never "
        "one that could still be lost."
    )
    send(cluster, "n1", "write", 2)
    view.step(0.06)
    assert cluster.ask_sync("n4", "read") == 1
    cluster.faults.kill_sync("n3")
    view.caption(
        "n3 crashes before the write reaches it. A failure detector that never errs tells all. n4 reports what it "
        "has, and its new predecessor sends the rest."
    )
    cluster.wait_settled_sync()
    cluster.faults.kill_sync("n4")
    view.caption(
        "If the tail crashes, its predecessor becomes the tail. It has all that the tail had, and commits its "
        "pending writes. A crashed head is likewise replaced by its successor."
    )
    cluster.wait_settled_sync()
    assert cluster.ask_sync("n2", "read") == 2
