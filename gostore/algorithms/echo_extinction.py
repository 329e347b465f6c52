"""The echo algorithm with extinction, which elects a leader on any connected graph."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Wave:
    """An explorer or an echo of the wave that the node with this label has started."""

    label: Any


@dataclass(frozen=True)
class Elected:
    """Announces the name of the leader."""

    leader: str


@gs.solves("election", winner="largest", cost=["Wave <= 2 * m * n", "Elected == 2 * m"])
@gs.assumes(channels="reliable", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.echo_extinction")
class EchoExtinction:
    """Elects the node with the largest label, in a network whose size and shape no node knows.

    Every node starts an echo wave with its label. A node takes part only in the largest wave that it has seen, so all
    other waves die out. The node whose wave returns from all neighbours is the leader.

    Assumptions: a connected, undirected graph with comparable labels; reliable channels; no crashes.

    Guarantee: every node delivers the name of the same ``leader``, once. The attributes ``parent`` then form a spanning
    tree with the leader as its root.

    Cost: 2m messages for the winning wave, and fewer for each of the other n - 1. The announcement takes 2m more.

    Left out: nodes that do not stand for election.

    Source: Tel, "Introduction to Distributed Algorithms", second edition, 2000, in which the smallest label wins.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.wave = me.label
        self.parent: str | None = None
        self.heard = 0
        """The number of neighbours from which the present wave has arrived."""
        self.leader: str | None = None

    def on_start(self) -> None:
        self.me.explain("starts a wave with its label {}", self.wave)
        self.explore()
        self.echo_if_complete()

    def on_message(self, sender: str, message: Wave | Elected) -> None:
        match message:
            case Wave(label) if label < self.wave:
                self.extinguish(label)
            case Wave(label):
                if label != self.wave:
                    self.join(label, sender)
                self.heard += 1
                self.echo_if_complete()
            case Elected(leader) if self.leader is None:
                self.me.explain("learns that {} is the leader", leader)
                self.announce(leader)

    def extinguish(self, label: Any) -> None:
        """Leave a smaller wave unanswered, so that it never returns to its initiator."""
        self.me.explain("extinguishes wave {}, which is smaller than its wave {}", label, self.wave)

    def join(self, label: Any, parent: str) -> None:
        self.me.explain("abandons wave {} for the larger wave {}, with the parent {}", self.wave, label, parent)
        self.wave = label
        self.parent = parent
        self.heard = 0
        self.explore()

    def explore(self) -> None:
        for peer in self.me.peers:
            if peer != self.parent:
                self.me.send(peer, Wave(self.wave))

    def echo_if_complete(self) -> None:
        if self.heard != len(self.me.peers):
            return
        if self.parent is None:
            self.me.explain("has its own wave back from all neighbours, so it is the leader")
            self.announce(self.me.name)
        else:
            self.me.explain("has wave {} from all neighbours, and echoes to its parent {}", self.wave, self.parent)
            self.me.send(self.parent, Wave(self.wave))

    def announce(self, leader: str) -> None:
        self.leader = leader
        self.me.deliver(leader)
        for peer in self.me.peers:
            self.me.send(peer, Elected(leader))

    @classmethod
    def example(cls) -> gs.Specification:
        """A path of three nodes, on which the two larger waves meet at the smallest node."""
        from gostore.algorithms.optional_networkx import nx

        return gs.problems.specify(cls, nx.path_graph([2, 1, 3]), progress="quiescence")

    @classmethod
    def example_cycle(cls) -> gs.Specification:
        """A triangle, in which the explorers of one wave cross."""
        return gs.problems.specify(cls, 3, progress="quiescence")
