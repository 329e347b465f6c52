"""Eager reliable broadcast

The origin reaches only one node before it crashes. That node relays the value, and nobody waits for a majority.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def seen(node: Any) -> Any:
    return sum(node.prefix.values()) + len(node.ahead)


def figure(node: Any) -> Any:
    counts = {origin: count for (origin, _), count in node.prefix.items()}
    return gs.figures.Row("Messages delivered, by origin", dict.fromkeys(node.me.nodes()) | counts)


picture = {
    "color": {"state": lambda node: "has it" if seen(node) else None},
    "label": False,
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": {"Relay": lambda relay: f"{plain_text(relay.value)} of {relay.origin}"},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, links=gs.algorithms.DirectLinks), 4, channels="lossy", latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("If one correct node delivers a value, all must, even if its origin crashes.")
    view.caption("n1 gives its value a unique number, and sends it to all.")
    cluster.faults.loss_sync(1.0, source="n1", target=["n3", "n4"])
    cluster.ask_sync("n1", "broadcast", "a")
    view.step(0.05)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes, and has reached only n2. A node relays each new value to all.")  # thumbnail
    view.step(0.1)
    view.caption("n2 has delivered at once, without waiting for anybody.")
    view.caption("n3 and n4 get the value from n2, deliver it, and relay it too.")
    view.step(0.1)
    view.caption("A node remembers the numbers that it has delivered, and ignores further copies.")
    view.caption("So the relaying ends, after about n² messages.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == [("n1", "a")] for node in ("n2", "n3", "n4"))
    view.caption("Had n2 crashed right after its delivery, the value could have been lost.")
    view.caption("So the agreement is not uniform: it covers only survivors. All of these have delivered a.")
