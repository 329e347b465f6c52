"""Heartbeat detector

A slow node is suspected wrongly, which makes the others more patient. It then crashes, and is suspected for good. An
arrow points from a node to each peer that it suspects.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    cells = {
        peer: f"{silence} of {node.patience.get(peer, node.first_patience)}" for peer, silence in node.silence.items()
    }
    row = dict.fromkeys(node.me.nodes()) | cells | dict.fromkeys(node.suspected, "suspect")
    return gs.figures.Row("Silent periods, of those tolerated", row, marked=node.suspected)


picture = {"color": False, "edges": "suspected", "label": False, "log": False, "figure": figure}


def simulation(cls: type) -> Cluster:
    detector = gs.role(cls, period_s=1, patience=2)
    return gs.simulate(detector, 3, latency=0.3)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes shall find out who has crashed, although they can only observe silence.")
    view.caption("Each sends a heartbeat to all in every period, and counts the silent periods of each peer.")
    view.step(1.5)
    cluster.faults.isolate_sync("n3")
    view.caption("n3 is cut off. After too many silent periods, the others suspect it, and it them.")  # thumbnail
    view.step(3)
    assert cluster.instances()["n1"].suspected == {"n3"}
    cluster.faults.heal_sync()
    view.caption("Silence does not prove a crash, so a heartbeat ends the suspicion.")
    view.caption("It also raises the timeout for that peer, so such mistakes eventually stop.")
    view.step(1)
    assert cluster.instances()["n1"].suspected == set()
    cluster.faults.kill_sync("n3")
    view.caption("Now n3 really crashes. It is suspected one period later than before, and for ever.")
    view.step(4)
    assert cluster.instances()["n1"].suspected == {"n3"}
    view.caption("Both running nodes suspect exactly the crashed one.")
