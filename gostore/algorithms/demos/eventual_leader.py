"""Eventual leader (Ω)

The leader crashes, and a wrong suspicion then splits the nodes for a while. An arrow points from each node to the
leader that it trusts.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def figure(node: Any) -> Any:
    cells = {name: "suspect" if name in node.detector.suspected else "alive" for name in node.me.nodes()[:7]}
    return gs.figures.Row("Beliefs", cells, marked=[node.leader], note="filled: trusted as the leader")


picture = {"edges": "leader", "label": "leader", "log": False, "figure": figure}


def simulation(cls: type) -> Cluster:
    detector = gs.role(gs.algorithms.HeartbeatDetector, period_s=1, patience=1)
    return gs.simulate(gs.role(cls, detector=detector), 3, latency=0.3)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Eventually, all correct nodes shall trust the same correct leader.")
    view.caption("Each trusts the first node that its failure detector does not suspect.")
    view.step(0.5)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes. Its heartbeats stop, so the others suspect it, and turn to n2.")
    view.step(2)
    cluster.faults.loss_sync(1.0, source="n2", target="n3")
    view.caption("The heartbeats of n2 are lost. n3 trusts itself, so there are two leaders.")  # thumbnail
    view.step(2)
    assert [cluster.instances()[node].leader for node in ("n2", "n3")] == ["n2", "n3"]
    cluster.faults.heal_sync()
    view.caption("That is allowed for a while.")
    view.caption("When the network is timely again, the suspicion ends, and the nodes agree for good.")
    view.step(1)
    assert cluster.ask_sync("n3", "leader") == "n2"
    view.caption("Both running nodes trust n2.")
