"""Vector clock

Each node counts the events of every node that it knows of. Two events are concurrent if each has an entry that is
larger than the other's.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def figure(node: Any) -> Any:
    vector = {name: node.vector.get(name, 0) for name in node.me.nodes()}
    return gs.figures.Row("Vectors", vector, marked=[node.me.name], note="filled: the node's own entry")


def timestamp(message: Any) -> Any:
    return message.timestamp


picture = {
    "color": False,
    "label": {"at": lambda node: plain_text(dict(sorted(node.vector.items())))},
    "figure": figure,
    "requests": [("send", "n2", "a"), "tick"],
    "fields": {"Stamped": timestamp},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Timestamps shall tell whether one event happened before another, or the two are concurrent.")
    view.caption("Each node has a vector with one counter per node. Entries that are not written are 0.")
    view.caption("For every event of its own, a node adds 1 to its own entry.")
    concurrent = cluster.ask_sync("n3", "tick")
    view.caption("Sending is an event too, and the message carries the whole vector.")
    first = cluster.ask_sync("n1", "send", "n2", "a")
    view.step(0.5)
    view.caption("A receiver takes the maximum of each entry, and then adds 1 to its own.")  # thumbnail
    view.step(0.7)
    view.caption("Compare n2 and n3: each has an entry that is larger than the other's.")
    view.caption("So their latest events are concurrent.")
    cluster.ask_sync("n2", "send", "n3", "b")
    view.step(0.5)
    view.caption("Through n2, n3 also learns of the event of n1, which has never written to it.")
    view.step(0.7)
    last = cluster.ask_sync("n3", "tick")
    view.caption("An event happened before another exactly if no entry is larger, and one is smaller.")
    view.caption("So {n1: 1} precedes {n1: 1, n2: 2, n3: 3}, and is concurrent with {n3: 1}.")
    assert (first, concurrent, last) == ({"n1": 1}, {"n3": 1}, {"n1": 1, "n2": 2, "n3": 3})
