"""Leader stickiness, on which Raft's pre-vote and its leases both rely."""

from __future__ import annotations

from collections.abc import Hashable

from gostore.algorithms.raft import Raft, RequestVote


class StickyRaft(Raft):
    """A server ignores candidates for ``timeout_s`` after it has heard from a leader, and while it leads itself.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 4.2.3.
    """

    handles_batches = True

    is_loyal = False
    """Whether this server has heard from a leader within the shortest election timeout."""

    def has_live_leader(self) -> bool:
        """Return whether this server sees no reason for an election."""
        return self.is_loyal or self.is_leader

    def stay_loyal(self) -> None:
        """Ignore candidates for the shortest election timeout from now."""
        self.is_loyal = True
        self.me.timer("loyalty", self.timeout_s)

    def follow(self, leader: str | None) -> None:
        if leader not in (None, self.me.name):
            self.stay_loyal()
        super().follow(leader)

    def on_timer(self, name: Hashable) -> None:
        if name == "loyalty":
            self.me.explain("has not heard from a leader for a while, and listens to candidates again")
            self.is_loyal = False
        else:
            super().on_timer(name)

    def on_message(self, sender: str, message: object) -> None:
        if isinstance(message, RequestVote) and self.has_live_leader():
            self.me.explain("ignores the candidate {}: the leader is alive", sender)  # and so keeps its term
        else:
            super().on_message(sender, message)
