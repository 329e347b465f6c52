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
    view.caption("Any node shall find the owner of any key in a few hops, although it knows only a few nodes.")
    view.caption("Nodes and keys are hashed onto one ring of identifiers.")
    view.caption("A key belongs to its successor: the first node at or after it, clockwise.")
    view.caption("A node knows its next successors, and some distant nodes, its fingers.")
    view.caption("They are the first nodes beyond half of the ring from it, a quarter, an eighth, and so on.")
    send(cluster, "n1", "lookup", "pear")
    view.step(0.05)
    view.caption("n1 looks up a key. It asks its closest finger before the key.", figure="Identifiers")
    view.caption("That node names its own closest finger before the key, and so on.", figure="Identifiers")
    view.step(0.4)
    view.caption("Each hop about halves the distance or better, so a lookup takes O(log n) hops.")  # thumbnail
    view.step(0.2)
    view.caption(
        "A node that finds the key between itself and its successor names that successor as the owner.",
        figure="Identifiers",
    )
    view.caption("n1 checks that the owner answers.", figure="Identifiers")
    view.step(0.2)
    assert cluster.history.operations[0].result == "n2"
    view.caption("The lookup has found the owner, n2. Next, a node joins the ring.")
    cluster.add_node_sync("n17")
    view.step(0.05)
    successor = cluster.instances()["n17"].successors[0]
    predecessor = cluster.instances()[successor].predecessor
    view.caption(f"n17 joins. It finds its successor, {successor}, by a lookup of its own identifier.")
    view.caption("It owns that node's keys up to this identifier. But nobody knows n17 yet.")
    view.caption("So every node stabilizes periodically: it asks its successor for that node's predecessor.")
    view.caption("It also notifies the successor of itself, and refreshes one finger by a lookup.")
    run_stabilization(cluster, view, "n17")
    cluster.eventually_sync(lambda nodes: nodes[successor].predecessor == "n17")
    view.caption(f"{successor} now knows n17 as its predecessor, but {predecessor} still skips it.")
    view.caption(f"When {predecessor} stabilizes, {successor} names n17, which is the closer successor.", skip=True)
    run_stabilization(cluster, view, predecessor)
    cluster.eventually_sync(lambda nodes: nodes[predecessor].successors[0] == "n17")
    view.caption("A silent successor would be replaced by the next in the node's list.", figure="Identifiers")
    view.caption(
        "The ring is whole again. Correct successors give correct results; fingers only add speed.",
        figure="Identifiers",
    )
