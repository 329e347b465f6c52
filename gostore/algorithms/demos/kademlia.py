"""Kademlia

n24 stores a value at the two nodes closest to its key, and n18 finds it. The arrows lead to the nodes that a lookup has
asked so far.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, send
from gostore.algorithms.overlays import IDENTIFIER_BITS, identifier_of

SHOWN_BITS = 9
"""Enough to tell the nodes of the demonstration apart."""
LISTED_NODES_MAX = 8
"""The contacts of more nodes would not fit into one table."""


def prefix(identifier: int) -> str:
    return f"{identifier >> IDENTIFIER_BITS - SHOWN_BITS:0{SHOWN_BITS}b}"


def asked(node: Any) -> Any:
    return [peer for lookup in node.lookups.values() for peer in lookup.asked]


def figure(node: Any) -> Any:
    if len(node.me.nodes()) <= LISTED_NODES_MAX:
        yield gs.figures.Row("Contacts in the buckets", [name for bucket in node.buckets.values() for name in bucket])
    for lookup in node.lookups.values():
        if lookup.request is None:  # it only refreshes a bucket
            continue
        title = f"{node.me.name} looks for {prefix(lookup.target)}"
        for name in sorted(lookup.candidates, key=lambda name: identifier_of(name) ^ lookup.target)[:6]:
            cells = {
                "identifier": prefix(identifier_of(name)),
                "XOR distance": prefix(identifier_of(name) ^ lookup.target),
            }
            marked = ["XOR distance"] if name in lookup.asked else []
            yield gs.figures.Row(title, cells, marked=marked, name=name, note="filled: asked")
        for index, bucket in sorted(node.buckets.items(), reverse=True)[:5]:
            yield gs.figures.Row(
                f"Buckets of {node.me.name}, by shared prefix", bucket, name=f"{IDENTIFIER_BITS - 1 - index}-bit"
            )
        return


picture = {
    "color": {"stores a value": lambda node: "stores" if node.values else None},
    "edges": asked,
    "layout": "identifier",
    "label": {"id": lambda node: prefix(node.identifier)},
    "figure": figure,
    "requests": [("put", "pear", 42), ("get", "pear")],
    "fields": {"Found": lambda found: "the value" if found.values else " ".join(found.nodes[:4])},
}


def simulation(cls: type) -> Cluster:
    kademlia = gs.role(cls, is_joined=True, k=2, alpha=2, period_s=100)
    return gs.simulate(kademlia, 24, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(label={"id": lambda node: prefix(node.identifier) + "★" * bool(node.values)})
    view.caption("Any node shall find any value in a few hops, although it knows only a few nodes.")
    view.caption("Nodes and keys have identifiers, whose distance is their XOR. Their first bits are shown.")
    view.caption("A value lives at the k = 2 nodes that are closest to its key. n24 stores one.")
    send(cluster, "n24", "put", "pear", 42)
    view.step(0.05)
    view.caption("For each length of shared prefix, a node has a bucket of up to k contacts.", figure="Buckets")
    view.caption("So it knows many nodes nearby, and few far away.", figure="Buckets")
    view.caption("Every message offers its sender to the receiver's bucket.", figure="Buckets")
    view.caption("A full bucket keeps its old contacts, until one of them fails to answer.", figure="Buckets")
    view.caption("A lookup asks the α = 2 closest known nodes in parallel.", figure="n24 looks")
    view.caption("Each names the closest that it knows, so every hop gains at least one bit.", figure="n24 looks")
    view.step(0.2)
    view.caption(
        "When the k closest candidates have all answered, the lookup ends, and the value is stored there (★).",
        figure="n24 looks",
    )
    cluster.eventually_sync(lambda nodes: sum(bool(node.values) for node in nodes.values()) == 2)
    view.step(0.2)
    view.caption("Now n18 wants the value. Its lookup converges on the same nodes.")  # thumbnail
    assert cluster.ask_sync("n18", "get", "pear") == 42
    view.caption("n18 has stopped at the first node with the value, and has asked only a few of the 24.")
