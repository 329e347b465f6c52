"""Total-order broadcast

Two nodes broadcast at the same time, and Paxos puts their values in one order. To keep the film short, the layer below
is a best-effort broadcast.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    yield gs.figures.Row("Received, and not yet ordered", list(node.unordered.values()))
    decisions = {slot: getattr(one, "decision", None) for slot, one in node.instances.items()}
    batches = {slot: decision and decision.value for slot, decision in decisions.items()}
    yield gs.figures.Row("Decided batches, by slot", batches)


picture = {
    "color": False,
    "label": {"next slot": "slot"},
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": {"Unordered": ["value"], "Prepare": ["ballot"], "Accept": ["value"], "Decide": ["value"]},
}


def simulation(cls: type) -> Cluster:
    below = gs.role(gs.algorithms.BestEffortBroadcast, links=gs.algorithms.DirectLinks)
    return gs.simulate(gs.role(cls, below=below), 3, channels="reliable", latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "All nodes must deliver all values in the same order. A value is first spread without any order.",
        figure="Received",
    )
    view.caption("n1 and n3 broadcast at the same time.", figure="Received")
    cluster.ask_sync("n1", "broadcast", "a")
    cluster.ask_sync("n3", "broadcast", "b")
    view.step(0.05)
    view.caption("The values arrive in different orders, so nobody delivers yet.", figure="Received")
    view.caption("A node with unordered values proposes them as a batch for the next slot.", skip=True)
    view.step(0.1)
    view.caption("Consensus, here Paxos, picks one of the batches for each slot.", skip=True)  # thumbnail
    cluster.eventually_sync(lambda nodes: any(node.slot for node in nodes.values()))
    view.caption("A node delivers the decided batches slot by slot, each in a fixed order.", figure="Decided")
    view.caption("A value that has lost stays unordered, and is proposed for the next slot.", skip=True)
    cluster.wait_settled_sync()
    view.caption("All nodes have delivered both values in the same order.", figure="delivered")
    assert len(cluster.delivered("n1")) == 2
    assert cluster.delivered("n1") == cluster.delivered("n2") == cluster.delivered("n3")
