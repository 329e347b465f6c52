"""Ricart-Agrawala lock

Three nodes want the lock, and get it in the order of their timestamps. An arrow points to each rival whose permission a
node defers.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, lock_phase, send


def claim(node: Any) -> Any:
    return node.claim and f"({node.claim}, {node.me.name})"


def figure(node: Any) -> Any:
    cells = {"highest seen": node.highest, "claim": claim(node), "defers": " ".join(sorted(node.deferred)) or None}
    yield gs.figures.Row("Timestamps", cells, marked=["claim"] if node.is_inside else [], note="filled: holds the lock")
    if node.claim:
        others = len(node.me.nodes()) - 1
        yield gs.figures.Tally("Permissions: all are needed", range(1, others - node.missing + 1), others)


picture = {
    "color": {"phase": lock_phase},
    "edges": "deferred",
    "label": claim,
    "figure": figure,
    "requests": ["enter", "leave"],
    "fields": {"Claim": lambda message: f"timestamp {message.number}"},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("At most one node may hold the lock.", figure="Timestamps")
    view.caption(
        "A node that wants it asks all others, with a timestamp above all that it has seen. n2 and n3 do so at once.",
        figure="Timestamps",
    )
    send(cluster, "n2", "enter")
    send(cluster, "n3", "enter")
    view.step(0.05)
    view.caption("A node permits at once, unless its own claim is lower. Then it defers its answer.")  # thumbnail
    view.caption("Claims are compared by timestamp, and then by name.", figure="Timestamps")
    view.caption("So n3 permits n2, n2 defers n3, and the idle n1 permits both.", figure="Timestamps")
    view.step(0.1)
    view.caption("A node enters when all others have permitted it.", figure="Permissions")
    view.caption("Of two rivals, only one permits the other, so they cannot both enter.", figure="Permissions")
    view.step(0.1)
    assert [node.is_inside for node in cluster.instances().values()] == [False, True, False]
    view.caption("Now n1 asks. It has seen the timestamp 1, so it takes 2, and cannot overtake.", figure="Timestamps")
    view.caption("Both the holder n2 and the waiting n3 defer it.", figure="Timestamps")
    send(cluster, "n1", "enter")
    view.step(0.15)
    view.caption(
        "A node that leaves sends all deferred permissions. n3 then has both, but n1 still lacks that of n3.",
        figure="Permissions",
    )
    cluster.ask_sync("n2", "leave")
    view.step(0.15)
    assert [node.is_inside for node in cluster.instances().values()] == [False, False, True]
    cluster.ask_sync("n3", "leave")
    view.step(0.15)
    view.caption("The nodes have entered in the order of their claims, with 2(n − 1) messages for each entry.")
    assert cluster.instances()["n1"].is_inside
