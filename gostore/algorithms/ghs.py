"""The minimum spanning tree algorithm of Gallager, Humblet and Spira."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import filterfalse
from typing import Final

import gostore as gs
from gostore.algorithms.edge_weights import EdgeWeight, weight_of

Weight = tuple[float, str, str]
"""The length of an edge and the names of its ends, which make all weights distinct."""

NO_EDGE: Final[Weight] = (math.inf, "", "")


@dataclass(frozen=True)
class Connect:
    """Asks to join the receiver's fragment, over the lightest edge that leaves the sender's."""

    level: int


@dataclass(frozen=True)
class Initiate:
    """Spreads a fragment's new level and identity, and may start the search for its lightest outgoing edge."""

    level: int
    fragment: Weight
    is_searching: bool


@dataclass(frozen=True)
class Test:
    """Asks whether the receiver is in another fragment."""

    level: int
    fragment: Weight


@dataclass(frozen=True)
class Accept:
    """The tested edge leaves the fragment."""


@dataclass(frozen=True)
class Reject:
    """The tested edge lies within the fragment."""


@dataclass(frozen=True)
class Report:
    """The lightest edge that leaves the fragment from the sender's subtree."""

    weight: Weight


@dataclass(frozen=True)
class ChangeRoot:
    """Travels to the node that has the fragment's lightest outgoing edge."""


Message = Connect | Initiate | Test | Accept | Reject | Report | ChangeRoot


@gs.solves(
    "minimum spanning tree", announces_end=True, has_default_weight=True, cost="messages <= 5 * n * log2(n) + 2 * m"
)
@gs.assumes(
    channels="fifo", topology="connected", faults="none", membership="fixed", links="fixed", weight_attribute="weight"
)
@gs.shows("gostore.algorithms.demos.ghs")
class GHS:
    """Builds the minimum spanning tree of a weighted graph.

    Each node begins as a fragment of level 0. A fragment finds its lightest outgoing edge, and connects over it. Two
    fragments of one level that choose the same edge merge into the next level, and that edge, the core, is their new
    identity. A fragment of a lower level is absorbed.

    Assumptions: a connected, undirected graph; FIFO channels; no crashes. Equal weights are ordered by node names.

    Guarantee: the two nodes of the last core deliver its level when the tree is complete. Each node's ``branches`` are
    then its neighbours in the minimum spanning tree.

    Cost: at most 5n log2(n) + 2m messages for n nodes and m edges.

    Left out: sleeping nodes. All nodes wake up when they start.

    Source: Gallager, Humblet and Spira, "A distributed algorithm for minimum-weight spanning trees", TOPLAS 5(1), 1983.

    Args:
        weight: The edge attribute that holds the weight. An edge without it has the weight 1.
            As in networkx, it may also be a function ``weight(source, target, attributes)``.
    """

    def __init__(self, me: gs.Me, weight: EdgeWeight = "weight") -> None:
        self.me = me
        self.weight = None if callable(weight) else weight
        ends = {peer: (min(me.name, peer), max(me.name, peer)) for peer in me.peers}
        self.weights: dict[str, Weight] = {peer: (weight_of(me, weight, *edge), *edge) for peer, edge in ends.items()}
        if not all(length < math.inf for length, _, _ in self.weights.values()):
            raise ValueError(f"an edge has an infinite or NaN {weight}; use a finite number, or remove the edge")
        self.branches: set[str] = set()
        self.rejected: set[str] = set()
        self.level = 0
        self.fragment = NO_EDGE
        self.is_searching = False
        self.parent = me.name
        """The neighbour towards the core."""
        self.best_peer = me.name
        self.best_weight = NO_EDGE
        self.tested: str | None = None
        self.reports_missing = 0
        self.deferred: list[tuple[str, Message]] = []
        self.is_done = False

    def on_start(self) -> None:
        if self.weights:
            self.connect(min(self.weights, key=self.weights.__getitem__))
        else:
            self.finish()

    def on_message(self, sender: str, message: Message) -> None:
        self.deferred.append((sender, message))
        # Under a subclass's own rules, any message may release any other.
        has_own_rules = type(self).must_wait is not GHS.must_wait
        position = 0 if has_own_rules else len(self.deferred) - 1  # the messages before this position must wait
        while position < len(self.deferred):
            if self.must_wait(*self.deferred[position]):
                position += 1
                continue
            sender, message = self.deferred.pop(position)
            was_searching = self.is_searching
            self.handle(sender, message)
            # A hub defers a Connect or a Test of each neighbour, so it cannot scan them all again after each one.
            # These two release another message only by ending the search.
            if has_own_rules or not isinstance(message, Connect | Test) or self.is_searching != was_searching:
                position = 0

    def must_wait(self, sender: str, message: Message) -> bool:
        """Return whether the paper puts this message back at the end of the queue."""
        match message:
            case Connect(level):
                return level >= self.level and sender not in self.branches
            case Test(level):
                # This node may already belong to the sender's fragment, and not know it yet.
                return level > self.level
            case Report():
                return sender == self.parent and self.is_searching
        return False

    def handle(self, sender: str, message: Message) -> None:
        match message:
            case Connect(level) if level < self.level:
                self.absorb(sender)
            case Connect():
                self.me.explain("starts to merge with {}, which has chosen the same edge", sender)
                self.me.send(sender, Initiate(self.level + 1, self.weights[sender], is_searching=True))
            case Initiate():
                self.join(sender, message)
            case Test(_, fragment):
                self.answer_test(sender, fragment)
            case Accept():
                self.tested = None
                self.me.explain("has an outgoing edge of weight {}", self.weights[sender][0])
                self.consider(sender, self.weights[sender])
            case Reject():
                self.rejected.add(sender)
                self.test_next_edge()
            case Report(weight) if sender != self.parent:
                self.reports_missing -= 1
                self.consider(sender, weight)
            case Report(weight) if weight > self.best_weight:
                self.change_root()
            case Report(weight) if weight == self.best_weight == NO_EDGE:
                self.finish()
            case ChangeRoot():
                self.change_root()

    def connect(self, peer: str) -> None:
        self.branches.add(peer)
        self.me.explain("connects to {} over its fragment's lightest outgoing edge", peer)
        self.me.send(peer, Connect(self.level))

    def absorb(self, peer: str) -> None:
        self.branches.add(peer)
        self.me.explain("absorbs the fragment of {}, whose level is lower", peer)
        self.me.send(peer, Initiate(self.level, self.fragment, self.is_searching))
        if self.is_searching:
            self.reports_missing += 1

    def join(self, parent: str, message: Initiate) -> None:
        self.level = message.level
        self.fragment = message.fragment
        self.is_searching = message.is_searching
        self.parent = parent
        self.best_weight = NO_EDGE
        self.me.explain("joins F{} at level {}", self.fragment[0], self.level)
        children = sorted(self.branches - {parent})
        for child in children:
            self.me.send(child, message)
        if self.is_searching:
            self.reports_missing += len(children)
            self.test_next_edge()

    def test_next_edge(self) -> None:
        # A hub may get here once for each neighbour in one callback, and a loop would then exceed the step limit.
        used = self.branches | self.rejected
        untested = filterfalse(used.__contains__, self.weights)
        self.tested = min(untested, key=self.weights.__getitem__, default=None)
        if self.tested is None:
            self.report_if_complete()
        else:
            self.me.explain("tests its lightest unused edge, to {}", self.tested)
            self.me.send(self.tested, Test(self.level, self.fragment))

    def answer_test(self, sender: str, fragment: Weight) -> None:
        if fragment != self.fragment:
            self.me.explain("is in another fragment than {}, so their edge is outgoing", sender)
            self.me.send(sender, Accept())
            return
        self.rejected.add(sender)
        if sender == self.tested:
            self.test_next_edge()  # the two tests have crossed, and each serves as the other's rejection
        else:
            self.me.explain("is in the same fragment as {}, so their edge is not outgoing", sender)
            self.me.send(sender, Reject())

    def consider(self, peer: str, weight: Weight) -> None:
        if weight < self.best_weight:
            self.best_peer = peer
            self.best_weight = weight
        self.report_if_complete()

    def report_if_complete(self) -> None:
        if self.reports_missing == 0 and self.tested is None:
            self.is_searching = False
            if self.best_weight == NO_EDGE:
                self.me.explain("reports that no edge leaves its subtree")
            else:
                self.me.explain("reports {} as the lightest outgoing edge of its subtree", self.best_weight[0])
            self.me.send(self.parent, Report(self.best_weight))

    def change_root(self) -> None:
        if self.best_peer in self.branches:
            self.me.explain("sends word towards the lightest outgoing edge, of weight {}", self.best_weight[0])
            self.me.send(self.best_peer, ChangeRoot())
        else:
            self.connect(self.best_peer)

    def finish(self) -> None:
        self.is_done = True
        self.me.explain("finds no outgoing edge, so its fragment is the whole tree")
        self.me.deliver(self.level)

    @classmethod
    def example(cls) -> gs.Specification:
        """Four nodes, which form two fragments before these merge."""
        from gostore.algorithms.optional_networkx import nx

        graph = nx.Graph()
        graph.add_weighted_edges_from([(1, 2, 1), (3, 4, 2), (2, 3, 3), (1, 4, 4)])
        return gs.problems.specify(cls, graph, always=ends_with_minimum_tree, progress="quiescence")


def ends_with_minimum_tree(nodes: Mapping[str, GHS], in_flight: Sequence[object]) -> bool | gs.check.Unmet:
    """Compare the branches with the tree of Prim's algorithm."""
    reached = {min(nodes)}
    tree = set()
    while leaving := [edge for name in reached for peer, edge in nodes[name].weights.items() if peer not in reached]:
        tree.add(min(leaving))
        reached.update(min(leaving)[1:])
    chosen = {node.weights[peer] for node in nodes.values() for peer in node.branches}
    if wrong := chosen - tree:
        return gs.check.Unmet(f"the branch {min(wrong)[1:]} is not in the minimum spanning tree")
    if in_flight:
        return True
    if missing := tree - chosen:
        return gs.check.Unmet(f"no message is in flight, but the edge {min(missing)[1:]} has not become a branch")
    has_ended = any(node.is_done for node in nodes.values())
    return has_ended or gs.check.Unmet(f"the tree is complete, but none of {', '.join(nodes)} has noticed that")
