"""Raft as it is deployed

A new node joins through a snapshot, and replaces the leader. The cluster serves requests throughout.
"""

import gostore as gs
from gostore.algorithms.demos import Cluster, raft_membership

picture = raft_membership.picture


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1", snapshot_interval=2), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "Four extensions work together. First, a candidate asks for pre-votes, and raises its term only if a "
        "majority would vote for it."
    )
    cluster.eventually_sync(lambda nodes: nodes["n1"].is_leader)
    view.caption("Second, the servers replace their committed entries by snapshots, which keeps the logs short.")
    for value in range(4):
        cluster.ask_sync("n1", "write", value)
    view.caption(
        "Third, a majority promises with each heartbeat not to vote for a while. During that lease, the leader "
        "reads without a round trip."
    )
    assert cluster.ask_sync("n1", "read", timeout_s=0.01) == 3
    cluster.add_node_sync("n4")
    view.caption("Fourth, members change one at a time. n4 installs the snapshot, and is then added.")  # thumbnail
    cluster.eventually_sync(lambda nodes: "n4" in nodes["n4"].members)
    view.caption("The leader commits its own removal, and steps down.")
    cluster.ask_sync("n2", "remove_server", "n1")
    cluster.remove_node_sync("n1")
    view.caption("The new members hold a pre-vote and an election, and have the latest value.")
    assert cluster.ask_sync("n4", "read") == 3
    view.step(0.1)
