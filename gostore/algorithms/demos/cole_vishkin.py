"""Cole-Vishkin colouring

Twelve colours on a ring shrink to six, and then to three. Neighbours differ after every round.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

ring = nx.empty_graph(12, nx.DiGraph)
nx.add_cycle(ring, [0, 4, 11, 9, 1, 3, 8, 5, 7, 10, 6, 2])


def colour(node: Any) -> Any:
    return f"{node.colour} = {node.colour:04b}"


picture = {"color": "colour", "label": {"colour": colour}, "chart": False, "fields": ["number"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, ring, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(label={"is": colour})
    view.caption("A directed ring shall get three colours, so that neighbours differ.")
    view.caption("Each node begins with its unique number as its colour, and sends it to its successor in every round.")
    view.caption("A node finds the lowest bit i in which its colour differs from its predecessor's.")
    view.caption("Its new colour is 2i plus its own bit i.")
    view.caption("For example, 0100 at n4 differs from 0000 at n0 in bit 2, so n4 gets 2 · 2 + 1 = 5.")
    cluster.wait_rounds_sync(1)
    view.caption("Neighbours still differ: either their i differ, or their bits at i do.")
    view.caption("Each round shrinks colours of b bits to about log b + 1 bits.")
    cluster.wait_rounds_sync(1)
    view.caption("After O(log* n) rounds, at most six colours are left.")
    assert {3, 4, 5} <= {node.colour for node in cluster.instances().values()}
    view.caption("Now every node takes its predecessor's colour, and so knows that of its successor.")
    cluster.wait_rounds_sync(1)
    view.caption("Then those of colour 5 pick one of 0, 1, 2 that neither neighbour has.")
    cluster.wait_rounds_sync(1)
    view.caption("The colours 4 and 3 are removed in the same way.")
    cluster.wait_settled_sync()
    view.caption("Three colours remain, and all neighbours differ.")  # thumbnail
    colours = dict(cluster.graph().nodes(data="colour"))
    assert set(colours.values()) <= {0, 1, 2}
    assert all(colours[a] != colours[b] for a, b in ring.edges)
