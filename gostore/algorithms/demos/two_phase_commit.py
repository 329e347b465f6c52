"""Two-phase commit

All participants vote yes, and the coordinator crashes right after its decision. The participants are blocked until it
restarts.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, lose, send
from gostore.algorithms.two_phase_commit import state_of


def figure(node: Any) -> Any:
    vote = None
    if node.vote is not None:
        vote = "yes" if node.vote else "no"
    yield gs.figures.Row("State on disk", {"vote": vote, "decision": node.decision})
    if node.in_favour and node.decision != "abort":
        yield gs.figures.Tally("Yes votes: all are needed", node.in_favour, len(node.me.nodes()))


picture = {
    "color": {"state": state_of},
    "label": False,
    "figure": figure,
    "requests": ["commit"],
    "fields": {"Vote": lambda vote: "yes" if vote.is_yes else "no", "Decision": lambda decision: decision.outcome},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "All nodes must commit a transaction, or all must abort it. Phase 1: the coordinator n1 asks every "
        "participant for its vote."
    )
    send(cluster, "n1", "commit")
    view.step(0.05)
    view.caption(
        "A participant saves its vote before it sends it. Until then it may abort alone. After a yes, it must be "
        "able to commit, and must await the decision."
    )
    view.step(0.1)
    view.caption(
        "Phase 2: the coordinator commits only if all have voted yes. One no, or a timeout, would abort. It saves "
        "the decision, and then announces it."
    )
    view.step(0.1)
    lose(cluster, "n1")
    cluster.faults.kill_sync("n1")
    view.caption("The announcements are lost, and n1 crashes. The participants are uncertain.")  # thumbnail
    view.step(0.5)
    view.caption(
        "They may not abort, since n1 may have committed, and may not commit, since a vote may have been no. They "
        "are blocked, and can only ask again."
    )
    view.step(0.9)
    assert [delivery.node for delivery in cluster.deliveries] == ["n1"]
    cluster.faults.restart_sync("n1")
    view.caption("n1 restarts, reads the decision from its disk, and answers the next inquiries with it.")
    view.caption(
        "Had it found no decision there, nobody could have committed, and it could still abort. A participant that "
        "restarts with a saved yes vote asks for the decision."
    )
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node)[-1:] == ["commit"] for node in cluster.nodes)
    view.caption("All have committed. The price of this agreement is that one crashed coordinator blocks everybody.")
