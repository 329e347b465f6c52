"""Raft with pre-vote

A follower is cut off for a while. It never raises its term, so its return causes no election and no outage.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, expire, majority, raft


def figure(node: Any) -> Any:
    yield from raft.figure(node)
    if node.pre_votes:
        size = len(node.me.nodes())
        yield gs.figures.Tally(f"Pre-votes for term {node.term + 1}", node.pre_votes, majority(size), among=size)


picture = raft.picture | {"figure": figure}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1"), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("In Raft, a server that was cut off returns with a higher term, and deposes a good leader.")
    view.caption("With pre-votes, a server that times out does not raise its term at once.")
    view.caption("It first asks whether the others would vote for it, which changes nothing on their disks.")
    cluster.eventually_sync(lambda nodes: nodes["n1"].term > 0)
    view.caption("The real election follows as in Raft, and then a first write.", skip=True)
    cluster.ask_sync("n1", "write", 1)
    cluster.faults.isolate_sync("n3")
    view.caption("n3 is cut off, and its election timeout passes.", figure="log", skip=True)
    cluster.eventually_sync(lambda nodes: bool(nodes["n3"].pre_votes))
    view.caption("n3 has only its own pre-vote, and so stays in term 1.", figure="Pre-votes")  # thumbnail
    cluster.faults.heal_sync()
    view.caption("n3 returns, and asks again.", figure="Pre-votes")
    view.caption(
        "A server refuses a pre-vote while it hears from a leader, or if the candidate's log is behind.",
        figure="Pre-votes",
    )
    expire(cluster, "n3", "heartbeat")
    view.step(0.05)
    view.caption("So the leader stays. n3 follows it again, and passes it a write.", figure="log", skip=True)
    view.step(0.15)
    cluster.ask_sync("n3", "write", 2, timeout_s=0.15)
    assert {(node.term, node.leader) for node in cluster.instances().values()} == {(1, "n1")}
    view.caption("Without the pre-vote, a higher term of n3 would have stopped all requests until an election.")
    view.caption("n1 still leads term 1, and has served the next write at once.", figure="log")
