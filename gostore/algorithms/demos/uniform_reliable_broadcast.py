"""Uniform reliable broadcast

The origin reaches only one node before it crashes. The relays carry its value to all survivors.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def figure(node: Any) -> Any:
    for (source, number), relayers in list(node.relayers.items())[-2:]:
        title = f"Relays of message {number} of {source}"
        yield gs.figures.Tally(title, relayers, node.quorum(), among=len(node.me.nodes()))


def state(node: Any) -> Any:
    if not node.relays:
        return None
    return "waiting" if min(node.relays.values()) < node.quorum() else "delivered"


picture = {
    "color": state,
    "label": False,
    "figure": figure,
    "requests": [("broadcast", "a")],
    "fields": {"Relay": lambda relay: f"{plain_text(relay.value)} of {relay.origin}"},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, links=gs.algorithms.DirectLinks), 5, channels="lossy", latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("If any node delivers a value, even one that then crashes, all correct nodes must.")
    cluster.faults.kill_sync("n5")
    view.caption("The origin n1 sends its value to all, but does not deliver it yet.", skip=True)
    cluster.faults.loss_sync(1.0, source="n1", target=["n3", "n4"])
    cluster.ask_sync("n1", "broadcast", "a")
    view.step(0.05)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes, and has reached only n2.")
    view.caption("A node relays each new value to all, once, and counts the nodes from which it has got it.")
    view.step(0.1)
    view.caption("n2 knows of two copies, which two crashes could destroy. So it waits.")  # thumbnail
    assert cluster.delivered("n2") == []
    view.step(0.1)
    view.caption("A node delivers when a majority has relayed the value.")
    view.caption("Only a minority may crash, so one of these is correct, and its relay reaches everybody.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == [("n1", "a")] for node in ("n2", "n3", "n4"))
    view.caption("All three survivors have delivered the value, without any failure detector.")
