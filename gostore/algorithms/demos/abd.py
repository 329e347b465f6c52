"""ABD register

A write reaches only one node, and a read finds it there. The read writes it back, so a later read cannot return the
older value. The colour is the value on a node's disk.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.abd import UNWRITTEN
from gostore.algorithms.demos import Cluster, lose, send


def version_of(node: Any) -> Any:
    """Return the version of the node's first key, or None for the copy of a real node, which lacks its disk."""
    return next(iter(node.me.storage.values()), UNWRITTEN) if hasattr(node.me, "storage") else None


def stored(node: Any) -> Any:
    return (version := version_of(node)) and version.value


def timestamp(node: Any) -> Any:
    return "unknown" if (version := version_of(node)) is None else version.tag.number


def figure(node: Any) -> Any:
    if version_of(node) is None:
        return gs.figures.Row("Versions on disk", {"value": "unknown"}, note="Only a simulation shows the disks.")
    return gs.figures.Row("Versions on disk", {"value": stored(node), "timestamp": timestamp(node)})


def describe(message: Any) -> str:
    version = getattr(message, "version", message)  # the reply to a query is the version itself
    return f"{version.value if version.tag.number else 'no value'}, timestamp {version.tag.number}"


picture = {
    "color": stored,
    "label": timestamp,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {"Store": describe, "Query reply": describe},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.02)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes emulate an atomic register, one shared variable, without any leader.")
    view.caption("Atomic means that no read returns an older value than an earlier read or write.")
    view.caption("Every node keeps a value with a timestamp, and can serve any client.")
    view.caption("A write first asks all nodes for their timestamps, and waits for the answers of a majority.")
    send(cluster, "n1", "write", "pear")
    view.step(0.03)
    view.caption("The writer adds 1 to the highest timestamp; its own identity breaks ties.")
    view.caption("It sends its value to all, and waits for a majority. A node keeps the higher timestamp.")
    view.step(0.07)
    cluster.faults.partition_sync(["n3"])
    view.caption("n3 is cut off, but a majority suffices.")
    view.caption("The next write gets the timestamp 2. Its value is lost on the way, so only n1 has plum.")
    send(cluster, "n1", "write", "plum")
    view.step(0.05)
    lose(cluster, "n1")
    view.step(0.02)
    assert [stored(node) for node in cluster.instances().values()] == ["plum", "pear", "pear"]
    view.caption("A read awaits a majority too, and picks the value with the highest timestamp.")  # thumbnail
    send(cluster, "n2", "read")
    view.step(0.03)
    view.caption("It may not return plum yet, because another majority would still see only pear.")
    view.caption("So it first writes plum back to a majority.")
    view.step(0.07)
    cluster.faults.kill_sync("n1")
    cluster.faults.heal_sync()
    view.caption("n1 has crashed, and n3 reads. Any two majorities overlap, so it will find plum.")
    assert cluster.ask_sync("n3", "read") == "plum"
    view.caption("n3 has read plum. Without the write-back, it would have returned the older pear.")
