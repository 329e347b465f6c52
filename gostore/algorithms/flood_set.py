"""FloodSet: consensus in synchronous rounds with crashes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Known:
    """All proposals that the sender knows, in order."""

    proposals: list[Any]


@gs.solves("consensus", cost=("rounds == f + 1", "messages == (f + 1) * n * (n - 1)"))
@gs.assumes(
    channels="synchronous",
    topology="complete",
    faults="crash-stop",
    tolerates="all but one",
    membership="fixed",
    tolerance_attribute="faulty_max",
)
@gs.shows("gostore.algorithms.demos.flood_set")
class FloodSet:
    """Agrees on the smallest proposal that survives, although any number of nodes may crash.

    In each round, every node sends all proposals that it knows. One of f + 1 rounds has no crash, and after it all
    nodes know the same set.

    Assumptions: synchronous rounds; at most f nodes crash, for ever; comparable proposals.

    Guarantee: every node that does not crash delivers the same ``decision``, which is a proposal.

    Cost: f + 1 rounds, which is optimal, and (f + 1) n (n - 1) messages.

    Left out: early stopping, and sending only the new proposals.

    Source: Lynch, "Distributed Algorithms", 1996, section 6.2.1.

    Args:
        proposal: This node's value. The default is its attribute ``proposal`` in the graph, or else its label.
        faulty_max: The number f. The default is n - 1.
    """

    def __init__(self, me: gs.Me, proposal: Any = None, faulty_max: int | None = None) -> None:
        self.me = me
        self.faulty_max = len(me.peers) if faulty_max is None else faulty_max
        if self.faulty_max not in range(len(me.nodes())):
            raise ValueError(f"faulty_max = {faulty_max!r}: expected a number from 0 to {len(me.peers)}")
        self.known = [me.data.get("proposal", me.label) if proposal is None else proposal]
        self.decision: Any = None

    def rounds(self) -> int:
        return self.faulty_max + 1

    async def on_start(self) -> None:
        for _ in range(self.rounds()):
            self.me.explain("sends all proposals that it knows")
            for peer in self.me.peers:
                self.me.send(peer, Known(self.known))
            for _, message in await self.me.round():
                news = [value for value in message.proposals if value not in self.known]
                self.known = sorted(self.known + news)
        self.decision = self.known[0]
        self.me.explain("decides the smallest, {}: one of its f + 1 rounds had no crash", self.decision)
        self.me.deliver(self.decision)

    @classmethod
    def example(cls) -> gs.Specification:
        """Four nodes, two of which may crash in the middle of a round."""
        return gs.problems.specify(
            gs.role(cls, faulty_max=2), 4, crashes=2, check="consensus", sometimes=all_have_decided
        )


def all_have_decided(nodes: Mapping[str, FloodSet]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} has not decided" for name, node in nodes.items() if node.decision is None)
