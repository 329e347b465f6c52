"""Ben-Or

The proposals are split, so the nodes flip coins until a majority agrees. The colour is a node's bit.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def bit(node: Any) -> Any:
    return node.estimate if node.decision is None else node.decision


def figure(node: Any) -> Any:
    yield gs.figures.Row("States", {"round": node.round, "bit": bit(node), "decided": node.decision})
    yield gs.figures.Row("Reports of this round", node.reports.get(node.round, []))
    votes = ["?" if vote is None else vote for vote in node.ratifications.get(node.round, [])]
    yield gs.figures.Row("Ratifications of this round", votes, note="?: has seen no majority")


picture = {
    "color": bit,
    "label": [bit, "round"],
    "chart": False,
    "figure": figure,
    "requests": [("propose", 1)],
    "fields": ["bit", "round"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=1, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes must agree on a bit without any timeout, while f = 1 of n = 4 may crash.", figure="States")
    view.caption("Step 1 of a round: each reports its bit to all, and waits for n − f reports.", figure="States")
    for node, proposal in {"n1": 0, "n2": 1, "n3": 0, "n4": 1}.items():
        cluster.ask_sync(node, "propose", proposal)
    view.step(0.5)
    view.caption("Step 2: a node ratifies a bit with over n / 2 reports, or none.", figure="Reports")  # thumbnail
    view.step(1)
    view.caption("A node waits for n − f such messages.", figure="Ratifications")
    view.caption(
        "If none ratifies a bit, it flips a coin. That breaks a tie which could last for ever.", figure="States"
    )
    view.step(1)
    view.caption("At most one bit is ratified in a round. A node that sees it once adopts it.", figure="States")
    view.caption(
        "A node that sees it f + 1 times decides, because all others then see it at least once.", figure="States"
    )
    cluster.wait_settled_sync()
    view.caption("The coins have produced a majority, which happens with probability 1.", figure="States")
    view.caption("All nodes have decided the same bit. Each has told the others, and stopped.", figure="States")
    assert len(cluster.deliveries) == 4
    assert len({delivery.value for delivery in cluster.deliveries}) == 1
