"""Bully election

The leader crashes, and the next highest node takes over. The failure detector is an oracle here, so the film has no
heartbeats.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def role(node: Any) -> Any:
    if node.leader is None:
        return "electing"
    return "leader" if node.leader == node.me.name else "follower"


def figure(node: Any) -> Any:
    return gs.figures.Row(
        "Beliefs", {"leader": node.leader, "suspects": " ".join(sorted(node.detector.suspected)) or None}
    )


picture = {"color": role, "edges": "leader", "label": "leader", "log": False, "figure": figure}


def simulation(cls: type) -> Cluster:
    bully = gs.role(cls, detector=gs.algorithms.PerfectDetector)
    return gs.simulate(bully, 4, latency=0.04)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The highest running node shall lead. A node without a leader sends Election to all higher nodes.")
    view.caption("n4 has none, and announces itself at once.")
    view.step(0.5)
    cluster.faults.kill_sync("n4")
    view.caption("n4 crashes. The nodes that suspect their leader hold an election again.")
    view.step(0.02)
    view.caption("A higher node answers Alive, and the lower one gives way.")
    view.caption("The lower node waits for an announcement. Without one, it would begin again.")
    view.step(0.12)
    view.caption("n3 gets no answer within the timeout, so it announces itself to all.")  # thumbnail
    cluster.wait_settled_sync()
    assert cluster.ask_sync("n1", "leader") == "n3"
    view.caption("All this needs bounded delays: a slow answer would leave two leaders.")
    view.caption("n3, the highest running node, leads. A higher node that returned would take over again.")
