"""Maekawa's lock

Seven nodes have quorums of three. Three of them compete, and each gets a vote that another needs. An arrow points from
each voter to the node that has its vote.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, compete, lock_phase


def vote(node: Any) -> Any:
    return node.vote and node.vote.node


def figure(node: Any) -> Any:
    queue = " ".join(claim.node for claim in node.queue) or None
    yield gs.figures.Row("Voters", {"its quorum": " ".join(node.quorum), "votes for": vote(node), "queue": queue})
    if node.waiting or node.is_inside:
        yield gs.figures.Tally("Votes: the whole quorum is needed", node.votes, len(node.quorum))


picture = {
    "color": {"phase": lock_phase},
    "edges": vote,
    "label": False,
    "figure": figure,
    "requests": ["enter", "leave"],
    "fields": ["number"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 7, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("At most one node may hold the lock, but a node should not have to ask all the others.")
    view.caption("Each node has a quorum of about √n voters, and any two quorums share one.")
    view.caption("A voter has one vote, so only one node can have all votes of its quorum, and enter.")
    cluster.run(compete(cluster, "n1", "n2", "n5"))
    view.caption("n1, n2 and n5 ask at once. Requests are ordered by timestamp, and then by name.", time_s=0.5)
    view.caption(
        "A voter whose vote is taken queues a request, and says Failed if an earlier one is ahead of it.", time_s=0.5
    )
    view.caption("Each has a vote that another needs, which would be a deadlock.", time_s=1.5)  # thumbnail
    view.caption("So a voter that gets an earlier request asks for its vote back.", time_s=1.9)
    view.caption("A node that has got a Failed cannot win yet, and gives that vote back.", time_s=1.9)
    view.caption(
        "A node that leaves releases its voters, and each votes for the earliest request in its queue.", time_s=3.9
    )
    assert gs.check(cluster.history, "lock")
    view.caption("n2, n1 and n5 have held the lock one after the other, without a deadlock.")
