"""FIFO broadcast

A later value overtakes an earlier one, and waits for it. To keep the film short, the layer below is a best-effort
broadcast.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def figure(node: Any) -> Any:
    expected = dict.fromkeys(node.me.nodes(), 0) | node.delivered
    yield gs.figures.Row("Next number expected, by origin", expected)
    yield gs.figures.Row("Held back", [f"{plain_text(value)}, no. {key[1]}" for key, value in node.held_back.items()])


picture = {
    "color": {"state": lambda node: "waiting" if node.held_back else None},
    "label": False,
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": {"Numbered": lambda message: f"{plain_text(message.value)}, no. {message.number}"},
}


def simulation(cls: type) -> Cluster:
    below = gs.role(gs.algorithms.BestEffortBroadcast, links=gs.algorithms.DirectLinks)
    return gs.simulate(gs.role(cls, below=below), 3, channels="reliable", latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The values of each origin must be delivered in the order of their sending.", figure="Next")
    view.caption("So an origin numbers its broadcasts: 0, 1, 2, and so on.", figure="Next")
    cluster.faults.delay_sync(3, source="n1", target="n3")
    cluster.ask_sync("n1", "broadcast", "a")
    view.step(0.5)
    view.caption(
        "A receiver keeps the next number that it expects from each origin, and delivers a value with that number.",
        figure="Next",
    )
    view.caption("The message to n3 is slow.", figure="Next")
    view.step(0.7)
    cluster.faults.heal_sync()
    view.caption("b overtakes a. Its number is higher than n3 expects, so n3 holds it back.")  # thumbnail
    cluster.ask_sync("n1", "broadcast", "b")
    view.step(1.2)
    assert cluster.delivered("n3") == []
    view.caption(
        "Other origins are not affected: n3 delivers the c of n2 at once, although n2 had seen a and b before."
    )
    cluster.ask_sync("n2", "broadcast", "c")
    view.step(1.2)
    view.caption("When a arrives, n3 delivers it, and then every held value that has become the next.", figure="Held")
    cluster.wait_settled_sync()
    assert cluster.delivered("n3") == [("n2", "c"), ("n1", "a"), ("n1", "b")]
    view.caption("Every node has delivered a before b, as n1 has sent them.", figure="delivered")
