"""Safra's algorithm

All nodes are passive, but a message is still in flight. The token's count and colour prevent a wrong announcement.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def state(node: Any) -> Any:
    if node.has_detected:
        return "detected"
    return "active" if node.is_active else "passive"


def token_text(token: Any) -> Any:
    return f"{'black' if token.is_black else 'white'}, sum {token.balance}"


def figure(node: Any) -> Any:
    cells = {
        "count": node.balance,
        "colour": "black" if node.is_black else "white",
        "token": node.token and token_text(node.token),
    }
    return gs.figures.Row("Messages sent minus received", cells, marked=["colour"] if node.is_black else [])


picture = {
    "color": state,
    "label": {"count": "balance"},
    "figure": figure,
    "requests": ["idle"],
    "fields": {"Token": token_text},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("n1 shall detect termination: all nodes are passive, and no message is in flight.")
    view.caption("Each node counts its messages sent minus received. n2 sends work over a slow link.")
    cluster.faults.delay_sync(4.5, source="n2", target="n4")
    cluster.ask_sync("n2", "send", "n4", "job")
    for node in cluster.nodes:
        cluster.ask_sync(node, "idle")
    view.caption("n1 sends a white token round the ring.")
    view.caption("A node holds it until it is passive, adds its count, and passes it on.")
    view.step(3.5)
    view.caption("All were passive, but the token returns with the sum 1.")
    view.caption("So a message is in flight, and n1 starts another round.")
    view.step(1.7)
    view.caption("The work wakes n4 behind the token. A node that receives a message turns black.")  # thumbnail
    view.step(1)
    cluster.ask_sync("n4", "idle")
    view.caption("The counts that a token has summed may be out of date by then.")
    view.caption("So a black node blackens the token, and turns white. A black token proves nothing.")
    cluster.eventually_sync(lambda nodes: not nodes["n4"].is_black)
    view.caption("n1 detects termination when it is white and passive, and a white token returns with the sum 0.")
    cluster.wait_settled_sync()
    assert cluster.instances()["n1"].has_detected
    view.caption("n1 has detected the termination, and not before the work was done.")
