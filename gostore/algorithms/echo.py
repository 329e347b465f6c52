"""The echo algorithm: a wave that builds a spanning tree, and tells its root when the tree is complete."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.rooted import is_root


@dataclass(frozen=True)
class Explorer:
    """Invites a neighbour to join the tree."""


@dataclass(frozen=True)
class EchoReply:
    """Tells the parent that the sender's subtree is complete, and how many nodes it has."""

    size: int


@gs.solves("spanning tree", announces_size=True, cost="messages == 2 * m")
@gs.assumes(channels="reliable", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.echo")
class Echo:
    """Builds a spanning tree of a network whose size and shape no node knows.

    The root floods explorers. A node's parent is the sender of its first explorer. Once a node has heard from every
    neighbour, it echoes to its parent.

    Assumptions: a connected, undirected graph; reliable channels; no crashes.

    Guarantee: the root delivers the number of nodes. The attributes ``parent`` then form a spanning tree.

    Cost: 2m messages for m edges.

    Left out: several initiators, whose waves extinguish each other.

    Source: Chang, "Echo algorithms: depth parallel operations on general graphs", IEEE TSE 8(4), 1982.

    Args:
        root: The name or label of the initiator. The default is the first node.
    """

    def __init__(self, me: gs.Me, root: Hashable = None) -> None:
        self.me = me
        self.is_root = is_root(me, root)
        self.parent: str | None = None
        self.heard = 0
        self.size = 1
        self.is_done = False

    def on_start(self) -> None:
        if self.is_root:
            self.explore()
            self.echo_if_complete()

    def on_message(self, sender: str, message: Explorer | EchoReply) -> None:
        if isinstance(message, EchoReply):
            self.size += message.size
            self.me.explain("adds the subtree of {} to its own", sender)
        elif self.parent is None and not self.is_root:
            self.parent = sender
            self.me.explain("takes {}, whose explorer came first, as its parent", sender)
            self.explore()
        self.heard += 1
        self.echo_if_complete()

    def explore(self) -> None:
        for peer in self.me.peers:
            if peer != self.parent:
                self.me.send(peer, Explorer())

    def is_complete(self) -> bool:
        """Each neighbour sends one message: an echo if it is a child, and otherwise an explorer."""
        return self.heard == len(self.me.peers)

    def echo_if_complete(self) -> None:
        if self.is_done or not self.is_complete():
            return
        self.is_done = True
        if self.parent is None:
            self.me.explain("has heard from all neighbours, so the wave has reached all {} nodes", self.size)
            self.me.deliver(self.size)
        else:
            self.me.explain("has heard from all neighbours, and echoes to its parent {}", self.parent)
            self.me.send(self.parent, EchoReply(self.size))

    @classmethod
    def example(cls) -> gs.Specification:
        """A complete graph of four nodes."""
        return gs.problems.specify(cls, 4, always=root_counts_all_nodes, eventually=all_are_done, progress="quiescence")


def root_counts_all_nodes(nodes: Mapping[str, Echo]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"the root {name} has counted {node.size} of {len(nodes)} nodes"
        for name, node in nodes.items()
        if node.is_root and node.is_done and node.size != len(nodes)
    )


def all_are_done(nodes: Mapping[str, Echo]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} is not done" for name, node in nodes.items() if not node.is_done)
