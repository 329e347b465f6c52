"""Gafni and Bertsekas's full link reversal, which keeps routes to one destination while links change."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.rooted import is_root


@dataclass(frozen=True)
class Height:
    """The sender's present height."""

    level: int


@gs.solves("routing", deliveries_max="n * n")
@gs.assumes(channels="fifo", topology="connected", faults="none")
@gs.shows("gostore.algorithms.demos.link_reversal")
class LinkReversal:
    """Directs the links of a graph so that every directed path leads to one destination.

    A link points from the higher node to the lower one, and names break ties, so there is never a cycle. A node other
    than the destination that has no outgoing link rises above all its neighbours, which reverses its links.

    Assumptions: an undirected graph that stays connected while links fail and appear; FIFO channels; no crashes.

    Guarantee: when no message is left, following ``next_hop`` leads from every node to the destination. A node
    delivers its new height after each reversal.

    Cost: b(b + 1) / 2 reversals if b nodes in a chain have no route, and O(b^2) in any graph.

    Left out: partial reversal, and the detection of partitions. Nodes that are cut off reverse their links for ever.

    Source: Gafni and Bertsekas, "Distributed algorithms for generating loop-free routes in networks with frequently
    changing topology", IEEE Transactions on Communications 29(1), 1981.

    Args:
        root: The name or label of the destination. The default is the first node.
    """

    def __init__(self, me: gs.Me, root: Hashable = None) -> None:
        self.me = me
        self.is_root = is_root(me, root)
        self.height = -1 if self.is_root else 0
        self.heights: dict[str, int] = {}
        self.next_hop: str | None = None

    def on_start(self) -> None:
        self.announce()

    def on_message(self, sender: str, message: Height) -> None:
        self.heights[sender] = message.level
        self.repair()

    def on_link(self, peer: str, is_up: bool) -> None:
        if is_up:
            self.me.send(peer, Height(self.height))
        self.repair()

    def announce(self) -> None:
        for peer in self.me.peers:
            self.me.send(peer, Height(self.height))

    def repair(self) -> None:
        if self.is_root or any(peer not in self.heights for peer in self.me.peers):
            return
        neighbours = sorted((self.heights[peer], peer) for peer in self.me.peers)
        self.next_hop = neighbours[0][1] if neighbours else None
        if neighbours and (self.height, self.me.name) < neighbours[0]:
            self.height = self.raised_height()
            self.me.explain("has no lower neighbour, so it rises above them all, to height {}", self.height)
            self.me.deliver(self.height)
            self.announce()

    def raised_height(self) -> int:
        return 1 + max(self.heights[peer] for peer in self.me.peers)

    @classmethod
    def example(cls) -> gs.Specification:
        """A chain of four nodes, whose links point away from the destination at first."""
        from gostore.algorithms.optional_networkx import nx

        return gs.problems.specify(cls, nx.path_graph("dcba"), always=routes_reach_destination, progress="quiescence")


def routes_reach_destination(nodes: Mapping[str, LinkReversal], in_flight: Sequence[object]) -> bool | gs.check.Unmet:
    def end_of_route(node: LinkReversal) -> LinkReversal:
        for _ in nodes:
            node = nodes[node.next_hop] if node.next_hop else node
        return node

    if in_flight:
        return True
    return gs.check.none_of(
        f"no message is in flight, but the route from {name} does not reach the destination"
        for name, node in nodes.items()
        if not end_of_route(node).is_root
    )
