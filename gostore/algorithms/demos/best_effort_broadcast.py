"""Best-effort broadcast

One broadcast reaches all nodes. The origin of the next one crashes halfway, which shows what this broadcast does not
guarantee.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    waiting = [to for to, _ in getattr(node.links, "unacknowledged", ())]
    return gs.figures.Row("Sent, and not yet acknowledged by", waiting)


picture = {"color": False, "label": False, "figure": figure, "requests": [("broadcast", "a")], "fields": ["value"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.05)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("A value shall reach all nodes, provided that its sender, the origin, does not crash.")
    view.caption("To broadcast, a node sends its value to every other node, and delivers it itself.")  # thumbnail
    cluster.ask_sync("n1", "broadcast", "a")
    view.step(0.02)
    view.caption("A receiver delivers the value at once, and does not pass it on.")
    view.caption("The links below acknowledge it, and would retransmit a lost message.")
    cluster.wait_settled_sync()
    cluster.faults.loss_sync(1.0, source="n2", target=["n3", "n4"])
    view.caption("So all correct nodes deliver the value of a correct origin.")
    view.caption("Now n2 broadcasts b, and its messages to n3 and n4 are lost.")
    cluster.ask_sync("n2", "broadcast", "b")
    view.step(0.2)
    cluster.faults.kill_sync("n2")
    view.caption("n2 has crashed before it could retransmit.")
    cluster.wait_settled_sync()
    assert cluster.delivered("n1") == [("n1", "a"), ("n2", "b")]
    assert cluster.delivered("n4") == [("n1", "a")]
    view.caption("n1 has delivered b, but n3 and n4 never will: if the origin crashes, nodes may disagree.")
