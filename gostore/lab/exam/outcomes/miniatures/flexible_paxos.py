"""Multi-Paxos's mistake of disjoint quorums, in a single decree."""

from __future__ import annotations

from gostore.algorithms.paxos import Decide, Paxos


class DisjointQuorums(Paxos):
    """Phase 2 needs one acceptor of three, which the two of a later phase 1 need not include."""

    def on_accepted(self, acceptor: str) -> None:
        if self.proposal is not None:
            self.broadcast(Decide(self.proposal.value))
