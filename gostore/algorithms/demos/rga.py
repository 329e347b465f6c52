"""Replicated growable array

Two replicas edit one text during a partition. Each edit names its neighbouring character instead of a position, so it
finds its place in the other's text.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.algorithms.rga import Insertion


def text(node: Any) -> Any:
    return "".join(node.characters) or None


def figure(node: Any) -> Any:
    last = zip(node.characters[-12:], node.identifiers[-12:], strict=True)
    cells = [f"{character or '†'} {time}·{origin}" for character, ((time, origin), _) in last]
    return gs.figures.Row("Characters, with their timestamps", cells, note="†: a tombstone")


def edit(message: Any) -> Any:
    effect = message.updates[0].effect
    return f"insert {effect.text}" if isinstance(effect, Insertion) else "delete"


picture = {
    "color": text,
    "label": text,
    "log": False,
    "figure": figure,
    "requests": [("insert", 0, "hello"), "read"],
    "fields": {"Updates": edit},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, period_s=1), 3, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas edit one text without coordination.")
    view.caption("Each character gets a unique identifier from a timestamp.")
    view.caption("An insertion names the character before it, and not a position.")
    cluster.ask_sync("n1", "insert", 0, "a")
    cluster.ask_sync("n1", "insert", 1, "b")
    view.step(0.3)
    view.caption("Each ◆ shows a replica's count of updates by origin, and its text.", figure="Messages")
    view.caption("n3 is cut off. Both sides insert after the a, with timestamps above all that they have seen.")
    cluster.faults.partition_sync(["n3"])
    cluster.ask_sync("n1", "insert", 1, "X")
    cluster.ask_sync("n3", "insert", 1, "Y")
    view.caption("n1 deletes the a. It stays as a tombstone, because the insertion of n3 refers to it.")  # thumbnail
    cluster.ask_sync("n1", "delete", 0)
    view.step(0.3)
    cluster.faults.heal_sync()
    view.caption("The missing edits arrive in causal order.")
    view.caption("An insertion goes after its anchor, but skips all characters there with a larger timestamp.")
    view.step(0.8)
    view.caption("So the concurrent insertions have the same order everywhere.")
    assert all(node.value == "YXb" for node in cluster.instances().values())
