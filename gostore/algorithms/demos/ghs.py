"""Gallager-Humblet-Spira (GHS)

Fragments of the minimum spanning tree merge until one is left. Each fragment has a colour and the name of its core
edge, and the arrows are its branches.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text

graph = nx.Graph()
graph.add_nodes_from((node, {"pos": (node % 2, -(node // 2))}) for node in range(6))
graph.add_weighted_edges_from([(0, 1, 1), (4, 5, 2), (0, 2, 3), (3, 5, 4), (2, 3, 5), (1, 3, 6), (2, 4, 7)])


def fragment(node: Any) -> Any:
    return f"F{node.fragment[0]}" if node.level else None


def weight_of(edge: Any) -> Any:
    return edge[0] if edge[1] else None


def figure(node: Any) -> Any:
    cells = {"fragment": fragment(node), "level": node.level, "best edge": weight_of(node.best_weight)}
    return gs.figures.Row("Fragments", cells, note="best edge: the lightest outgoing one found")


def identity(message: Any) -> Any:
    return f"F{message.fragment[0]}, level {message.level}"


picture = {
    "color": fragment,
    "edges": "branches",
    "label": "level",
    "figure": figure,
    "fields": {
        "Connect": ["level"],
        "Initiate": identity,
        "Test": identity,
        "Report": lambda report: f"weight {plain_text(weight_of(report.weight))}",
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "The nodes seek the minimum spanning tree: the lightest set of edges that connects them. All weights differ."
    )
    view.caption("A fragment is a part of that tree, and the lightest edge that leaves it belongs to the tree.")
    view.caption("Each node begins as a fragment of level 0, and connects over its lightest edge.")
    view.caption("A Connect waits until the other side has chosen the same edge, or has a higher level.")
    view.step(0.5)
    view.caption("Two fragments of one level that choose the same edge merge into the next level.")
    view.caption("That edge is the core, and its weight names the new fragment, such as F1.")
    view.caption("Arrows mark its edges, the branches.")
    view.step(1)
    view.caption("A fragment of a lower level is absorbed, and takes the other's name and level.")  # thumbnail
    view.step(1)
    view.caption("Each node tests its lightest unused edge: one that is neither a branch nor rejected.")
    view.caption("The neighbour rejects the edge if it is in the same fragment, and else accepts.")
    view.caption("A neighbour of a lower level delays its answer, because its name may be out of date.")
    view.caption("Here n5 tests n3, which it then absorbs, so that test is rejected.")
    view.caption("The other tests reach the other fragment, so their edges are outgoing.")
    cluster.eventually_sync(lambda nodes: nodes["n2"].best_weight[0] == 5)
    view.caption("Reports carry the lightest outgoing edge of each subtree to the core, which picks the best.")
    cluster.eventually_sync(lambda nodes: not any(node.is_searching for node in nodes.values()))
    view.caption("The core sends ChangeRoot to the node at that edge, which connects over it.")
    view.caption("Both fragments have level 1 and choose edge 5, so they merge into level 2.")
    cluster.eventually_sync(lambda nodes: any(node.level == 2 for node in nodes.values()))
    view.caption("The new name spreads along the branches, and the search begins again.")
    view.caption("The tests on the remaining edges cross with equal names, so both ends give these edges up.")
    cluster.wait_settled_sync()
    view.caption("A level at least doubles a fragment's size, so there are at most log n levels.")
    view.caption("No outgoing edge is left, so this fragment of level 2 is the minimum spanning tree.")
    tree = cluster.graph(edges="branches").to_undirected()
    assert nx.utils.edges_equal(tree.edges, nx.minimum_spanning_tree(graph).edges)
