"""Raft with snapshots

The servers discard the entries that a snapshot has replaced. A server that has been down gets the snapshot instead.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, raft

BOTH = ("log", "Snapshots")


def figure(node: Any) -> Any:
    snapshot = node.snapshot
    cells = {"up to entry": snapshot.last_index or None, "its term": snapshot.last_term or None}
    yield gs.figures.Row("Snapshots", cells)
    yield from raft.figure(node)


picture = raft.picture | {"figure": figure}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1", snapshot_interval=2), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The log of a Raft server must not grow for ever.", figure=BOTH)
    view.caption("As usual, the servers elect a leader, and commit a first write.", figure=BOTH, skip=True)
    cluster.ask_sync("n1", "write", 0)
    cluster.faults.kill_sync("n3")
    view.caption("After every second committed entry, a server saves its state as a snapshot.", figure=BOTH)
    cluster.ask_sync("n1", "write", 1)
    view.caption("A snapshot has the index and the term of the last entry in it.", figure=BOTH)
    view.caption("n1 keeps these entries for slow followers, until its next snapshot.", figure=BOTH)
    view.caption("Three more writes follow, while n3 is down.", figure=BOTH, skip=True)
    for value in range(2, 5):
        cluster.ask_sync("n1", "write", value)
    assert len(cluster.instances()["n1"].log.entries) < 5
    view.caption("With their second snapshot, n1 and n2 have discarded the entries 1 and 2 (…).", figure=BOTH)
    cluster.faults.restart_sync("n3")
    view.caption("n3 returns, and needs entry 2, which no log has any more.", figure=BOTH)
    view.caption("Once the leader notices that, it sends its snapshot instead.", figure=BOTH)  # thumbnail
    cluster.eventually_sync(lambda nodes: nodes["n3"].snapshot.last_index > 0)
    view.caption("The snapshot has replaced the state and the log of n3. Later entries follow as usual.", figure=BOTH)
    cluster.eventually_sync(lambda nodes: nodes["n3"].machine.read() == 4)
    view.caption("n3 has the latest state, although it has never received the entries 2 to 4.", figure=BOTH)
    assert len(cluster.delivered("n3")) < 5
