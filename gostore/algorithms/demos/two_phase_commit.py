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
    yield gs.figures.Row("State to save", {"vote": vote, "decision": node.decision})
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
    view.caption("All nodes must commit a transaction, or all must abort it.")
    view.caption("Phase 1: the coordinator n1 asks every participant for its vote.")
    send(cluster, "n1", "commit")
    view.step(0.05)
    view.caption("A participant saves its vote before it sends it. Until then it may abort alone.", figure="State")
    view.caption("After a yes, it must be able to commit, and must await the decision.", figure="State")
    view.step(0.1)
    view.caption(
        "Phase 2: the coordinator commits only if all have voted yes. One no, or a timeout, would abort.", figure="Yes"
    )
    view.caption("It saves the decision, and then announces it.", figure="Yes")
    view.step(0.1)
    lose(cluster, "n1")
    cluster.faults.kill_sync("n1")
    view.caption("The announcements are lost, and n1 crashes. The participants are uncertain.")  # thumbnail
    view.step(0.5)
    view.caption(
        "They may not abort, since n1 may have committed, and may not commit, since a vote may have been no.",
        figure="State",
    )
    view.caption("They are blocked, and can only ask again.", figure="State")
    view.step(0.9)
    assert [delivery.node for delivery in cluster.deliveries] == ["n1"]
    cluster.faults.restart_sync("n1")
    view.caption("n1 restarts, and reads the decision from its disk.", figure="State")
    view.caption("Had it found none there, nobody could have committed, and it could still abort.", figure="State")
    view.caption("A participant that restarts with a saved yes vote asks for the decision too.", figure="State")
    view.caption("n1 answers the next inquiries with its decision.", figure="State")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node)[-1:] == ["commit"] for node in cluster.nodes)
    view.caption("All have committed. The price of this agreement is that one crashed coordinator blocks everybody.")
