"""Causal broadcast

An answer overtakes its question, and waits for it. To keep the film short, the layer below is a best-effort broadcast.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def stamped(message: Any) -> Any:
    return f"{plain_text(message.value)} {list(message.past.values())}"


def figure(node: Any) -> Any:
    yield gs.figures.Row("Vectors: values delivered, by origin", node.delivered)
    yield gs.figures.Row("Held back", [stamped(message) for _, message in node.held_back])


picture = {
    "color": {"state": lambda node: "waiting" if node.held_back else None},
    "label": {"vector": lambda node: list(node.delivered.values())},
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": {"Stamped": stamped},
}


def simulation(cls: type) -> Cluster:
    below = gs.role(gs.algorithms.BestEffortBroadcast, links=gs.algorithms.DirectLinks)
    return gs.simulate(gs.role(cls, below=below), 3, channels="reliable", latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("No node may deliver a value before those that its origin had delivered or sent.", figure="Vectors")
    view.caption("Each node has a vector, which counts its deliveries from each origin.", figure="Vectors")
    cluster.faults.delay_sync(3, source="n1", target="n3")
    view.caption(
        "A broadcast carries the origin's vector, with the number of its earlier broadcasts as its own entry.",
        figure="Vectors",
    )
    view.caption("The question of n1 is slow on its way to n3.", figure="Vectors")
    cluster.ask_sync("n1", "broadcast", "Q")
    view.step(0.5)
    view.caption(
        "A node delivers a value when its own vector is at least the message's in every entry.", figure="Vectors"
    )
    view.caption("It then adds 1 to the entry of the origin.", figure="Vectors")
    view.step(0.7)
    view.caption(
        "n2 answers. The answer carries [1, 0, 0], which says: first deliver one value of n1.", figure="Vectors"
    )
    cluster.ask_sync("n2", "broadcast", "A")
    view.step(0.5)
    view.caption("The answer overtakes the question. n3 has only [0, 0, 0], so it holds it back.")  # thumbnail
    view.step(0.7)
    assert cluster.delivered("n3") == []
    view.caption("n3 broadcasts X, which depends on neither.")
    view.caption("Nobody waits with a concurrent value, so the nodes may deliver it in different orders.")
    cluster.ask_sync("n3", "broadcast", "X")
    view.step(1.2)
    view.caption("After each delivery, a node checks its held values again.", figure="Held")
    view.caption("So n3 delivers the question, and then the answer.", figure="Held")
    cluster.wait_settled_sync()
    assert cluster.delivered("n3") == [("n3", "X"), ("n1", "Q"), ("n2", "A")]
    view.caption("Every node has delivered the question before its answer.", figure="delivered")
