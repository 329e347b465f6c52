"""Chord

n1 looks up a key on a ring of 16 nodes, along the fingers. A new node then joins, and stabilization links it into the
ring.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, expire, send
from gostore.algorithms.overlays import IDENTIFIER_BITS, IDENTIFIERS


def percent(identifier: Any) -> Any:
    return f"{identifier / IDENTIFIERS:.1%}"


def figure(node: Any) -> Any:
    key, path = next(iter(node.routes.items()), (None, []))
    keys = {} if key is None else {"key": key}
    note = "◇ key; numbered arrows: the lookup's path"
    yield gs.figures.Ring(
        "Identifiers, in % of the ring", node.identifier, IDENTIFIERS, keys=keys, path=path, note=note
    )
    if path:
        fingers = {f"+1/{2 ** (IDENTIFIER_BITS - bit)}": name for bit, name in sorted(node.fingers.items())[-5:]}
        yield gs.figures.Row("Fingers: first node beyond a distance", fingers)


def run_stabilization(cluster: Cluster, view: gs.ClusterView, node: str) -> None:
    """End the pause between two rounds of a node's maintenance."""
    [(timer, _, _)] = view.picture["motion"]["timers"][node]
    expire(cluster, node, timer)


picture = {
    "color": False,
    "edges": {"successor": lambda node: node.successors[:1]},
    "layout": "identifier",
    "label": {"at": lambda node: percent(node.identifier)},
    "figure": figure,
    "requests": [("lookup", "pear")],
    "fields": {
        "FindSuccessor": lambda message: f"key {percent(message.identifier)}",
        "FindSuccessor reply": lambda hop: f"{'owner' if hop.is_owner else 'ask'} {hop.node}",
        "GetPointers reply": ["predecessor"],
    },
}


def simulation(cls: type) -> Cluster:
    chord = gs.role(cls, is_joined=True, successors=2, period_s=100)
    return gs.simulate(chord, 16, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    fingers = {"fingers of n1": lambda node: node.fingers if node.me.name == "n1" else None}
    view.encode(edges={"successor": lambda node: node.successors[:1], **fingers})
    view.caption(
        "Nodes and keys are hashed onto one ring of identifiers. A key belongs to its successor: the first node at "
        "or after it, clockwise."
    )
    view.caption(
        "A node knows its next successors, and has fingers: the first nodes beyond half of the ring from itself, "
        "a quarter, an eighth, and so on."
    )
    send(cluster, "n1", "lookup", "pear")
    view.step(0.05)
    view.caption(
        "n1 looks up a key. It asks its closest finger before the key, which names its own closest finger before "
        "the key, and so on."
    )
    view.step(0.4)
    view.caption("Each hop about halves the distance or better, so a lookup takes O(log n) hops.")  # thumbnail
    view.step(0.2)
    view.caption(
        "A node that finds the key between itself and its successor names that successor as the owner. n1 checks "
        "that the owner answers."
    )
    view.step(0.2)
    assert cluster.history.operations[0].result == "n2"
    cluster.add_node_sync("n17")
    view.step(0.05)
    successor = cluster.instances()["n17"].successors[0]
    predecessor = cluster.instances()[successor].predecessor
    view.caption(
        "n17 joins. A new node finds its successor by a lookup of its own identifier, and owns that node's keys up "
        f"to this identifier. Here that is {successor}."
    )
    view.caption(
        "Nobody knows n17 yet. Every node stabilizes periodically: it asks its successor for that node's "
        "predecessor, notifies the successor, and refreshes one finger by a lookup."
    )
    run_stabilization(cluster, view, "n17")
    cluster.eventually_sync(lambda nodes: nodes[successor].predecessor == "n17")
    view.caption(
        f"When {predecessor} stabilizes, it so learns of n17, which is closer, and takes it as its successor. A "
        "silent successor would be replaced by the next in its list."
    )
    run_stabilization(cluster, view, predecessor)
    cluster.eventually_sync(lambda nodes: nodes[predecessor].successors[0] == "n17")
    view.caption(
        "The ring is whole again. Nodes also refresh their fingers by lookups. Correct successors suffice for "
        "correct results; fingers only add speed."
    )
