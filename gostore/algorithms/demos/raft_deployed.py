"""Raft as it is deployed

A new node joins through a snapshot, and replaces the leader. The cluster serves requests throughout.
"""

import gostore as gs
from gostore.algorithms.demos import Cluster, raft_membership

picture = raft_membership.picture


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1", snapshot_interval=2), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("A deployed Raft needs stable leaders, short logs, fast reads and changing members.")
    view.caption("First, a candidate asks for pre-votes, and raises its term only if a majority agrees.")
    cluster.eventually_sync(lambda nodes: nodes["n1"].is_leader)
    view.caption("Second, snapshots replace old entries. A client sends four writes.", figure="log", skip=True)
    for value in range(4):
        cluster.ask_sync("n1", "write", value)
    view.caption("The leader has discarded its first entries (…), so its log stays short.", figure="log")
    view.caption("Third, a majority promises with each heartbeat not to vote for a while.", figure="Messages")
    view.caption("During that lease, the leader reads without a round trip.", figure="Messages")
    assert cluster.ask_sync("n1", "read", timeout_s=0.01) == 3
    cluster.add_node_sync("n4")
    view.caption("Fourth, members change one at a time. n4 installs the snapshot, and is then added.")  # thumbnail
    cluster.eventually_sync(lambda nodes: "n4" in nodes["n4"].members)
    view.caption("The leader commits its own removal, and steps down.", figure="log")
    cluster.ask_sync("n2", "remove_server", "n1")
    cluster.remove_node_sync("n1")
    view.caption("The remaining members hold a pre-vote and an election, and n4 gets a read.", skip=True)
    assert cluster.ask_sync("n4", "read") == 3
    view.step(0.1)
    view.caption("The first leader is gone, and the newcomer n4 has read the latest value.", figure="log")
