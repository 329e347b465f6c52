"""Luby's randomized algorithm for a maximal independent set."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs


@dataclass(frozen=True)
class Marked:
    """The sender, which has ``degree`` undecided neighbours, is a candidate in this phase."""

    degree: int


@dataclass(frozen=True)
class Joined:
    """The sender is in the set, so its neighbours are not."""


@dataclass(frozen=True)
class Left:
    """The sender has a neighbour in the set, and takes no further part."""


@gs.solves("maximal independent set", cost="rounds <= 12 * log2(n) + 12")
@gs.assumes(channels="synchronous", faults="none", membership="fixed", links="fixed", undirected=True)
@gs.shows("gostore.algorithms.demos.luby")
class Luby:
    """Selects a maximal independent set: no two members are neighbours, and every other node has one as a neighbour.

    In each phase, an undecided node with d undecided neighbours marks itself with probability 1 / 2d. Of two marked
    neighbours, the one with the lower degree gives way. The remaining marked nodes join the set.

    Assumptions: an undirected graph; synchronous rounds; no crashes.

    Guarantee: with probability 1, each node delivers ``is_member``, and the members are a maximal independent set.

    Cost: O(log n) phases in expectation, each of three rounds.

    Left out: the paper's deterministic variant.

    Source: Luby, "A simple parallel algorithm for the maximal independent set problem", SICOMP 15(4), 1986; this is
    its algorithm B.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.undecided = list(me.peers)
        self.is_member: bool | None = None
        self.is_marked = False

    async def on_start(self) -> None:
        while self.is_member is None:
            await self.run_phase()
        self.me.deliver(self.is_member)

    async def run_phase(self) -> None:
        degree = len(self.undecided)
        self.is_marked = is_marked = degree == 0 or self.me.random.random() < 1 / (2 * degree)
        if is_marked:
            self.me.explain("marks itself at random")
            self.tell_undecided(Marked(degree))
        # Only a restarted neighbour, which is at another point of its phase, sends anything else in this round.
        rivals = [(sender, message) for sender, message in await self.me.round() if isinstance(message, Marked)]

        self.is_marked = False
        if is_marked and all(self.beats(sender, marked) for sender, marked in rivals):
            self.is_member = True
            self.me.explain("joins the set: no marked neighbour has a higher degree")
            self.tell_undecided(Joined())
            return
        if is_marked:
            self.me.explain("gives up its mark: a marked neighbour has a higher degree, or wins the tie")
        if await self.me.round():
            self.is_member = False
            self.me.explain("drops out: a neighbour has joined the set")
            self.tell_undecided(Left())
            return
        departed = {sender for sender, _ in await self.me.round()}
        self.undecided = [peer for peer in self.undecided if peer not in departed]

    def beats(self, rival: str, marked: Marked) -> bool:
        return (len(self.undecided), self.me.name) > (marked.degree, rival)

    def tell_undecided(self, message: Marked | Joined | Left) -> None:
        for peer in self.undecided:
            self.me.send(peer, message)

    @classmethod
    def example(cls) -> gs.Specification:
        """A path of four nodes, with every outcome of the random marks."""
        from gostore.algorithms.optional_networkx import nx

        return gs.problems.specify(
            cls, nx.path_graph(4), always=is_independent_and_maximal, sometimes=all_have_decided, progress="quiescence"
        )


def is_independent_and_maximal(nodes: Mapping[str, Luby]) -> bool | gs.check.Unmet:
    for name, node in nodes.items():
        members = [peer for peer in node.me.peers if nodes[peer].is_member]
        if node.is_member and members:
            return gs.check.Unmet(f"the neighbours {name} and {members[0]} are members")
        if node.is_member is False and not members:
            return gs.check.Unmet(f"{name} has left the set, although no neighbour is a member")
    return True


def all_have_decided(nodes: Mapping[str, Luby]) -> bool:
    return all(node.is_member is not None for node in nodes.values())
