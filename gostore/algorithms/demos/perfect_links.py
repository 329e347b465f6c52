"""Perfect links

The network loses one message and one acknowledgement. Retransmission and sequence numbers hide both losses.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def figure(node: Any) -> Any:
    waiting = [f"{plain_text(value)} to {to}" for (to, _), value in node.unacknowledged.items()]
    yield gs.figures.Row("Sent, and not yet acknowledged", waiting)
    yield gs.figures.Row("Next new number, by sender", dict.fromkeys(node.me.nodes()) | node.first_missing)


picture = {
    "color": {"state": lambda node: "waiting" if node.unacknowledged else None},
    "label": False,
    "figure": figure,
    "requests": [("send", "n2", "a")],
    "fields": {"Data": lambda data: f"{plain_text(data.value)}, no. {data.number}", "Ack": ["number"]},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.05)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Each message must be delivered exactly once, on a network that loses some.", figure="Sent")
    view.caption("The sender numbers it, keeps a copy, and starts a timer.", figure="Sent")
    cluster.faults.loss_sync(1.0, source="n1", target="n2")
    cluster.faults.loss_sync(1.0, source="n3", target="n1")
    cluster.ask_sync("n1", "send", "n2", "a")
    cluster.ask_sync("n1", "send", "n3", "b")
    view.step(0.02)
    view.caption("A receiver acknowledges a message, delivers it, and remembers its number.", figure="Sent")
    view.caption("Here, the message to n2 is lost, and so is the acknowledgement of n3.", figure="Sent")
    view.step(0.18)
    cluster.faults.heal_sync()
    view.caption("n1 cannot tell the two cases apart, and sends both again when their timers expire.")  # thumbnail
    view.step(0.07)
    view.caption("n3 knows the number, so it does not deliver b again.", figure="Next")
    view.caption("It still acknowledges it, or n1 would retransmit for ever.", figure="Next")
    view.step(0.05)
    view.caption("An acknowledgement lets the sender forget its copy.", figure="Sent")
    cluster.wait_settled_sync()
    assert cluster.delivered("n2") == [("n1", "a")]
    assert cluster.delivered("n3") == [("n1", "b")]
    view.caption("Each value has been delivered exactly once, despite two lost messages.", figure="Messages")
