"""Raft as it is deployed

A new node joins through a snapshot, and replaces the leader. The cluster serves requests throughout.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, raft_lease, raft_membership, raft_pre_vote, raft_snapshots

picture = raft_membership.picture


def extensions(node: Any) -> Any:
    """Draw the figures of the extensions, which all include those of Raft."""
    figures = (raft_pre_vote.figure, raft_snapshots.figure, raft_lease.lease)
    return list(dict.fromkeys(element for figure in figures for element in figure(node)))


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1", snapshot_interval=2), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(figure=extensions)
    view.caption("A deployed Raft needs stable leaders, short logs, fast reads and changing members.", figure="log")
    view.caption(
        "First, a candidate asks for pre-votes, and raises its term only if a majority agrees.", figure="Pre-votes"
    )
    cluster.eventually_sync(lambda nodes: nodes["n1"].term > 0)
    view.caption("The election follows as in Raft, and a client sends four writes.", figure="Votes", skip=True)
    for value in range(4):
        cluster.ask_sync("n1", "write", value)
    view.caption(
        "Second, each server saves snapshots of its state, and discards old entries (…).", figure=["log", "Snapshots"]
    )
    view.caption(
        "Third, a majority promises with each heartbeat not to vote for a while.", figure=["Lease", "Confirmations"]
    )
    view.caption("During that lease, the leader reads without a round trip.", figure=["Lease", "Messages"])
    assert cluster.ask_sync("n1", "read", timeout_s=0.01) == 3
    cluster.add_node_sync("n4")
    view.caption(
        "Fourth, members change one at a time. The newcomer n4 must first catch up.",
        figure=["log", "Snapshots"],
        skip=True,
    )
    cluster.eventually_sync(lambda nodes: nodes["n4"].snapshot.last_index > 0)
    view.caption("n4 has got the leader's snapshot, in place of the discarded entries.", figure=["log", "Snapshots"])
    view.caption("The leader now appends an entry with the new members.", figure="log", skip=True)  # thumbnail
    cluster.eventually_sync(lambda nodes: "n4" in nodes["n4"].members)
    view.caption("A server uses these members as soon as it stores that entry.", figure=["log", "Copies"])
    view.caption("Another such entry removes the leader itself.", figure="log", skip=True)
    cluster.ask_sync("n2", "remove_server", "n1")
    view.caption("n1 has committed its own removal, and stepped down.", figure="log")
    cluster.remove_node_sync("n1")
    view.caption("The remaining members hold a pre-vote and an election, and n4 gets a read.", figure="log", skip=True)
    assert cluster.ask_sync("n4", "read") == 3
    view.step(0.1)
    view.caption("The first leader is gone, and the newcomer n4 has read the latest value.", figure="log")
