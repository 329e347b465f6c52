"""FloodSet

n1 has the smallest proposal, and crashes while it sends that. The colour is the smallest proposal that a node knows.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def figure(node: Any) -> Any:
    decided = [] if node.decision is None else [0]
    return gs.figures.Row("Known proposals", node.known, marked=decided, note="filled: decided")


picture = {
    "color": {"smallest": lambda node: node.known[0]},
    "label": {"smallest": lambda node: node.known[0]},
    "edges": False,
    "log": False,
    "figure": figure,
    "fields": {"Known": lambda message: " ".join(map(plain_text, message.proposals))},
}


def simulation(cls: type) -> Cluster:
    flood_set = gs.role(cls, faulty_max=1)
    return gs.simulate(flood_set, 5, latency=1, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes agree on a proposal, here a name, in synchronous rounds. Up to f = 1 may crash.")
    view.caption("In each round, a node sends all proposals that it knows to all.")
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes while it sends, so its proposal reaches only some nodes.")  # thumbnail
    cluster.wait_rounds_sync(1)
    assert len({node.known[0] for node in cluster.instances().values()}) == 2
    view.caption("A decision now would split the nodes.")
    view.caption("So they run f + 1 rounds: one of these has no crash, and after it all know the same set.")
    cluster.wait_settled_sync()
    view.caption("Each node has decided the smallest proposal in its set, which is the same everywhere.")
    assert len({delivery.value for delivery in cluster.deliveries}) == 1
