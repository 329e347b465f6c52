"""Raft with snapshots

The servers discard the entries that a snapshot has replaced. A server that has been down gets the snapshot instead.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, raft


def figure(node: Any) -> Any:
    cells = {
        "up to entry": node.snapshot.last_index,
        "its term": node.snapshot.last_term,
        "log from": node.log.start + 1,
    }
    yield gs.figures.Row("Snapshots", cells)
    yield from raft.figure(node)


picture = raft.picture | {"figure": figure}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1", snapshot_interval=2), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The log of a Raft server must not grow for ever.", figure="log")
    view.caption("After every second committed entry, each server saves its state as a snapshot.", figure="Snapshots")
    view.caption("A snapshot has the index and the term of the last entry in it.", figure="Snapshots")
    cluster.ask_sync("n1", "write", 0)
    cluster.faults.kill_sync("n3")
    view.caption(
        "n3 is down. With each snapshot, the others discard the entries that the previous one covers.",
        figure=["log", "Snapshots"],
    )
    for value in range(1, 5):
        cluster.ask_sync("n1", "write", value)
    assert len(cluster.instances()["n1"].log.entries) < 5
    cluster.faults.restart_sync("n3")
    view.caption("n3 returns, and lacks entries that the leader has discarded.", figure="Snapshots")
    view.caption("Once the leader notices that, it sends its snapshot instead.", figure="Snapshots")
    cluster.eventually_sync(lambda nodes: nodes["n3"].snapshot.last_index > 0)
    view.caption("The snapshot has replaced the state and the log of n3.", figure=["log", "Snapshots"])
    cluster.eventually_sync(lambda nodes: nodes["n3"].machine.read() == 4)
    view.caption("n3 has the latest state, although it has received only the last entries.")  # thumbnail
    assert len(cluster.delivered("n3")) < 5
