"""Dolev-Strong

Two Byzantine nodes, the sender among them, show a second value to one correct node as late as they can. The last round
lets that node pass it on.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.algorithms.dolev_strong import Conspirator


def values(node: Any) -> Any:
    return f"{len(node.extracted)} value{'s' * (len(node.extracted) != 1)}"


def figure(node: Any) -> Any:
    return gs.figures.Row("Extracted values", list(node.extracted.values()))


def signed_value(chain: Any) -> Any:
    return f"{chain.value}: {' '.join(signer for signer, _ in chain.signatures)}"


picture = {"color": {"has": values}, "label": False, "figure": figure, "fields": {"Chain": signed_value}}


def simulation(cls: type) -> Cluster:
    parameters: dict[str, Any] = {"proposal": "attack", "faulty_max": 2}
    plans = {"n1": {1: "n2"}, "n2": {2: "n3"}}
    conspirators = {node: gs.role(Conspirator, plan=plan, **parameters) for node, plan in plans.items()}
    return gs.simulate(gs.role(cls, **parameters), 4, latency=1, byzantine=conspirators)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The correct nodes must agree on the sender's value, although f = 2 nodes lie.")
    view.caption("They have signatures, and f + 1 synchronous rounds. The sender n1 signs its value for all.")
    view.caption("In round r, a node accepts, or extracts, a new value with r signatures, the sender's among them.")
    view.caption("It adds its own, and relays the value. But n1 gives n2 a second value in secret.")
    cluster.wait_rounds_sync(1)
    view.caption("n2 adds its signature, and reveals the second value only to n3.")  # thumbnail
    cluster.wait_rounds_sync(1)
    assert [len(cluster.instances()[node].extracted) for node in ("n3", "n4")] == [2, 1]
    view.caption("After f rounds, n3 and n4 would disagree. So there is one more.")
    view.caption("A value that is new then has f + 1 signatures, so a correct node has relayed it to all.")
    cluster.wait_settled_sync()
    view.caption("A node with exactly one value decides it. Both have two, and decide that the sender is faulty.")
    assert [cluster.delivered(node) for node in ("n3", "n4")] == [[None], [None]]
