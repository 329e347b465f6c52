"""Chang and Roberts's leader election on a directed ring."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Candidate:
    """The label of a node that stands for election."""

    label: Any


@dataclass(frozen=True)
class Elected:
    """Announces the name of the leader."""

    leader: str


@gs.solves("election", winner="largest", cost="messages <= n * (n + 3) / 2")
@gs.assumes(channels="reliable", topology="directed ring", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.chang_roberts")
class ChangRoberts:
    """Elects the node with the largest label.

    Each node sends its label round the ring, and passes on only larger ones. The label that returns is the largest.

    Assumptions: a directed ring of unknown size with comparable labels; reliable channels; no crashes.

    Guarantee: every node delivers the name of the same ``leader``, once.

    Cost: n(n + 1) / 2 candidate messages at worst, 2n - 1 at best, and n H(n) on average over all arrangements, where
    H is the harmonic number. The announcement takes n more.

    Left out: nodes that do not stand for election.

    Source: Chang and Roberts, "An improved algorithm for decentralized extrema-finding in circular configurations of
    processes", CACM 22(5), 1979.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.successor = me.peers[0] if me.peers else me.name
        self.leader: str | None = None

    def on_start(self) -> None:
        self.me.send(self.successor, Candidate(self.me.label))

    def on_message(self, sender: str, message: Candidate | Elected) -> None:
        match message:
            case Candidate(label) if label == self.me.label:
                self.me.explain("gets its own label back, so it is the largest")
                self.announce(self.me.name)
            case Candidate(label) if self.gives_way_to(label):
                self.me.explain("passes on {}, which is larger than its own label", label)
                self.me.send(self.successor, message)
            case Candidate(label):
                self.me.explain("swallows {}, which is smaller than its own label", label)
            case Elected(leader) if leader != self.me.name:
                self.me.explain("learns that {} is the leader", leader)
                self.announce(leader)

    def gives_way_to(self, label: Any) -> bool:
        return bool(label > self.me.label)

    def announce(self, leader: str) -> None:
        self.leader = leader
        self.me.deliver(leader)
        self.me.send(self.successor, Elected(leader))

    @classmethod
    def example(cls) -> gs.Specification:
        """A ring of four nodes in the most expensive order."""
        return gs.problems.specify(
            cls, ["n4", "n3", "n2", "n1"], check="consensus", eventually=all_know_leader, progress="quiescence"
        )


def all_know_leader(nodes: Mapping[str, ChangRoberts]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} knows no leader" for name, node in nodes.items() if node.leader is None)
