"""Luby's algorithm

Nodes mark themselves at random, join the set, and exclude their neighbours. Of two marked neighbours, the one of the
higher degree wins.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster

graph = nx.Graph([(0, 1), (0, 2), (1, 2), (1, 3), (2, 3), (3, 4), (3, 5), (4, 5), (5, 6)])
places = [(1, 3), (0, 2.2), (2, 2.2), (1, 1.4), (0, 0.6), (2, 0.6), (1, 0)]
nx.set_node_attributes(graph, dict(enumerate(places)), "pos")


def state(node: Any) -> Any:
    if node.is_member is None:
        return "marked" if node.is_marked else "undecided"
    return "member" if node.is_member else "excluded"


def figure(node: Any) -> Any:
    degree = len(node.undecided) if node.is_member is None else None
    chance = None
    if degree is not None:
        chance = f"1/{2 * degree}" if degree else "1"
    cells = {"state": state(node), "degree": degree, "chance": chance}
    return gs.figures.Row("Degrees among the undecided", cells, marked=["state"] if node.is_member else [])


picture = {"color": state, "label": False, "figure": figure, "fields": ["degree"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, graph, latency=1, seed=12)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes seek a maximal independent set.")
    view.caption("No two members are neighbours, and every other node is next to a member.")
    view.caption("They work in phases of three synchronous rounds.")
    view.caption("Round 1: a node with d undecided neighbours marks itself with chance 1 in 2d.")  # thumbnail
    assert any(all(cluster.instances()[f"n{end}"].is_marked for end in edge) for edge in graph.edges)
    view.caption("A marked node tells its neighbours its degree d.")
    view.caption("Of two marked neighbours, the lower degree gives way, and names break a tie.")
    view.caption("A node that stays marked joins the set.")
    cluster.wait_rounds_sync(1)
    view.caption("Round 2: a new member tells its neighbours, which are excluded.")
    view.caption("A member decides True, and an excluded node False.")
    cluster.wait_rounds_sync(1)
    view.caption("Round 3: the excluded nodes tell their neighbours, whose degrees fall.")
    view.caption("The undecided nodes then begin the next phase.")
    cluster.wait_rounds_sync(1)
    view.caption("The phases repeat on the remaining graph. A node without undecided neighbours always joins.")
    cluster.wait_settled_sync()
    view.caption("A phase removes a constant part of the edges on average, so there are O(log n) phases.")
    view.caption("The set is complete: no two members are neighbours, and all others are next to one.")
    members = [node for node in graph if cluster.delivered(node) == [True]]
    assert graph.subgraph(members).size() == 0
    assert nx.is_dominating_set(graph, members)
