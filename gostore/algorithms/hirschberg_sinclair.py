"""Hirschberg and Sinclair's leader election on an undirected ring, with O(n log n) messages."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Probe:
    """Carries a candidate's label outwards, for ``hops`` further hops."""

    label: Any
    hops: int


@dataclass(frozen=True)
class Survived:
    """Returns to a candidate whose probe has met no larger label."""

    label: Any


@dataclass(frozen=True)
class Elected:
    """Announces the name of the leader."""

    leader: str


@gs.solves("election", winner="largest", cost="messages <= 8 * n * (1 + ceil(log2(n))) + n")
@gs.assumes(channels="reliable", topology="ring", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.hirschberg_sinclair")
class HirschbergSinclair:
    """Elects the node with the largest label.

    In phase k, a candidate probes 2^k nodes in both directions, and stays a candidate if none has a larger label. The
    candidate whose probe goes all the way round is the leader.

    Assumptions: a ring of unknown size with comparable labels, on which the nodes need not agree on left and right;
    reliable channels; no crashes.

    Guarantee: every node delivers the name of the same ``leader``, once.

    Cost: at most 8n(1 + ceil(log2 n)) messages, and n for the announcement.

    Left out: nodes that do not stand for election.

    Source: Hirschberg and Sinclair, "Decentralized extrema-finding in circular configurations of processors",
    CACM 23(11), 1980.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.reach = 1
        self.replies = 0
        self.leader: str | None = None

    def on_start(self) -> None:
        if self.me.peers:
            self.probe()
        else:
            self.announce(self.me.name, self.me.name)

    def probe(self) -> None:
        for peer in self.me.peers:
            self.me.send(peer, Probe(self.me.label, self.reach - 1))

    def on_message(self, sender: str, message: Probe | Survived | Elected) -> None:
        onward = next((peer for peer in self.me.peers if peer != sender), sender)  # a ring of two has one edge
        match message:
            case Probe(label) if label == self.me.label:
                self.me.explain("gets its own probe back, so its label is the largest")
                self.announce(self.me.name, onward)
            case Probe(label, 0) if self.gives_way_to(label):
                self.me.explain("ends the probe of {}, which has met no larger label", label)
                self.me.send(sender, Survived(label))
            case Probe(label, hops) if self.gives_way_to(label):
                self.me.explain("passes on the probe of {}, which is larger than its own label", label)
                self.me.send(onward, Probe(label, hops - 1))
            case Probe(label):
                self.me.explain("swallows the probe of {}, which is smaller than its own label", label)
            case Survived(label) if label == self.me.label:
                self.count_reply()
            case Survived():
                self.me.explain("passes the reply back towards {}", message.label)
                self.me.send(onward, message)
            case Elected(leader):
                self.me.explain("knows that {} is the leader", leader)
                self.announce(leader, onward)

    def gives_way_to(self, label: Any) -> bool:
        return bool(label > self.me.label)

    def count_reply(self) -> None:
        self.replies += 1
        if self.replies == len(self.me.peers):
            self.replies = 0
            self.reach *= 2
            self.me.explain("has survived on both sides, and probes {} hops far", self.reach)
            self.probe()
        else:
            self.me.explain("has a reply from one side, and needs the other")

    def announce(self, leader: str, onward: str) -> None:
        if self.leader != leader:
            self.leader = leader
            self.me.deliver(leader)
            self.me.send(onward, Elected(leader))

    @classmethod
    def example(cls) -> gs.Specification:
        """A ring of three nodes."""
        return gs.problems.specify(
            cls, 3, always=only_largest_is_elected, eventually=all_know_leader, progress="quiescence"
        )


def only_largest_is_elected(nodes: Mapping[str, HirschbergSinclair]) -> bool | gs.check.Unmet:
    largest = max(nodes, key=lambda name: nodes[name].me.label)
    return gs.check.none_of(
        f"{name} follows {node.leader}, but the largest node is {largest}"
        for name, node in nodes.items()
        if node.leader not in (None, largest)
    )


def all_know_leader(nodes: Mapping[str, HirschbergSinclair]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} knows no leader" for name, node in nodes.items() if node.leader is None)
