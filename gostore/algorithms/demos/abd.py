"""ABD register

A write reaches only one node, and a read finds it there. The read writes it back, so a later read cannot return the
older value. The colour is the value on a node's disk.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, send


def version_of(node: Any) -> Any:
    storage = getattr(node.me, "storage", {})  # the copy of a real node lacks its disk
    return next(iter(storage.values()), None)


def stored(node: Any) -> Any:
    return (version := version_of(node)) and version.value


def figure(node: Any) -> Any:
    version = version_of(node)
    return version and gs.figures.Row("Versions on disk", {"value": version.value, "timestamp": version.tag.number})


def describe(message: Any) -> str:
    version = getattr(message, "version", message)  # the reply to a query is the version itself
    return f"{version.value} at time {version.tag.number}" if version.tag.number else "unwritten"


picture = {
    "color": stored,
    "label": {"timestamp": lambda node: (version := version_of(node)) and version.tag.number},
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {"Store": describe, "Query reply": describe},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.02)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "The nodes emulate one atomic register without a leader. Each keeps a value with a timestamp. A write "
        "first asks a majority for their timestamps."
    )
    send(cluster, "n1", "write", "a")
    view.step(0.03)
    view.caption(
        "It takes the highest, adds 1, and stores its value at a majority. A node keeps the version with the "
        "higher timestamp; the writer's identity breaks ties."
    )
    view.step(0.07)
    cluster.faults.partition_sync(["n3"])
    view.caption(
        "n3 is cut off, but a majority suffices. The next write gets the timestamp 2. Its messages are lost, so "
        "only n1 has b, and the write is unfinished."
    )
    send(cluster, "n1", "write", "b")
    view.step(0.03)
    cluster.faults.loss_sync(1.0, source="n1")
    view.step(0.04)
    cluster.faults.heal_sync()
    cluster.faults.partition_sync(["n3"])
    assert [stored(node) for node in cluster.instances().values()] == ["b", "a", "a"]
    view.caption("A read asks a majority too, and picks the value with the highest timestamp.")  # thumbnail
    send(cluster, "n2", "read")
    view.step(0.03)
    view.caption(
        "It may not return b yet, because another majority would still see only a. So it first writes b back to a "
        "majority."
    )
    view.step(0.07)
    cluster.faults.kill_sync("n1")
    cluster.faults.heal_sync()
    view.caption(
        "n1 crashes, and n3 reads. Any two majorities overlap, so it finds b. Without the write-back, it would "
        "return the older a after a read of b."
    )
    assert cluster.ask_sync("n3", "read") == "b"
