"""Breadth-first search in synchronous rounds."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.rooted import is_root


@dataclass(frozen=True)
class Search:
    """Offers the sender, which is ``depth`` hops from the root, as a parent."""

    depth: int


@gs.solves("shortest paths", weight=None, cost="messages == 2 * m - n + 1")
@gs.assumes(channels="synchronous", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.breadth_first_search")
class BreadthFirstSearch:
    """Builds a tree of paths with the fewest hops from a root.

    A search message travels one hop in each round, so the first one that reaches a node has taken a shortest path.

    Assumptions: a connected, undirected graph; synchronous rounds; no crashes.

    Guarantee: each node delivers its ``depth``, the distance from the root. Its ``parent`` is one hop closer.

    Cost: 2m - n + 1 messages for n nodes and m edges, in at most one round more than the greatest depth.

    Left out: the convergecast that tells the root when the tree is complete.

    Source: Lynch, "Distributed Algorithms", 1996, section 4.2.

    Args:
        root: The name or label of the root. The default is the first node.
    """

    def __init__(self, me: gs.Me, root: Hashable = None) -> None:
        self.me = me
        self.is_root = is_root(me, root)
        self.parent: str | None = None
        self.depth: int | None = None

    def on_start(self) -> None:
        if self.is_root:
            self.join(None, 0)

    def on_message(self, sender: str, message: Search) -> None:
        if self.accepts(message):
            self.me.explain("joins the tree at depth {}, below the first node that invites it", message.depth + 1)
            self.join(sender, message.depth + 1)
        else:
            self.me.explain("ignores a further invitation")

    def accepts(self, offer: Search) -> bool:
        return self.depth is None

    def join(self, parent: str | None, depth: int) -> None:
        self.parent = parent
        self.depth = depth
        self.me.deliver(depth)
        for peer in self.me.peers:
            if peer != parent:
                self.me.send(peer, Search(depth))

    @classmethod
    def example(cls) -> gs.Specification:
        """A cycle of five nodes."""
        from gostore.algorithms.optional_networkx import nx

        return gs.problems.specify(
            cls, nx.cycle_graph(5), always=depths_are_shortest, eventually=all_are_reached, progress="quiescence"
        )


def depths_are_shortest(nodes: Mapping[str, BreadthFirstSearch]) -> bool | gs.check.Unmet:
    depths = {name: node.depth for name, node in nodes.items() if node.depth is not None}
    links = [(name, peer) for name in depths for peer in nodes[name].me.peers if peer in depths]
    return gs.check.none_of(
        f"{peer} has the depth {depths[peer]}, but its neighbour {name} has {depths[name]}"
        for name, peer in links
        if depths[peer] > depths[name] + 1
    )


def all_are_reached(nodes: Mapping[str, BreadthFirstSearch]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} has no depth" for name, node in nodes.items() if node.depth is None)
