"""Phase king

The first king, n1, is a traitor that sends random bits. The second king unites the correct nodes. The colour is a
node's preference.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.algorithms.phase_king import Traitor


def figure(node: Any) -> Any:
    return gs.figures.Row("Bits", {"preference": node.preference, "decision": node.decision})


picture = {
    "color": {"prefers": lambda node: f"bit {node.preference}"},
    "label": False,
    "figure": figure,
    "fields": ["bit"],
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 5, latency=1, byzantine={"n1": Traitor}, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The correct nodes must agree on a bit, although f = 1 of n > 4f nodes may lie.")
    view.caption("They run f + 1 phases of two synchronous rounds. In each phase, another node is the king.")
    view.caption("Round 1: each node sends its preference to all, and finds the majority.")
    cluster.wait_rounds_sync(1)
    view.caption("Round 2: the king of the phase sends its majority.")
    view.caption("A node keeps its own if that had more than n / 2 + f votes, and else takes the king's.")
    view.caption("The first king, n1, is a traitor. It sends random bits, so the nodes may still disagree.")
    cluster.wait_rounds_sync(1)
    view.caption("Each phase has another king, so one is correct. Now that is n2.")  # thumbnail
    cluster.wait_rounds_sync(1)
    view.caption("If any node has an overwhelming majority, the king has seen the same majority.")
    view.caption("So all end this phase with one bit, and no later king could change it.")
    cluster.wait_settled_sync()
    view.caption("After the last phase, all correct nodes have decided the same bit.")
    assert len({delivery.value for delivery in cluster.deliveries}) == 1
