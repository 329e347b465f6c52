"""The rules of :class:`LeaseRaft`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.raft_lease import LeaseRaft

RULES: Final = (
    "The rules of Raft apply to writes. With each heartbeat, the leader begins a round in which it asks the servers "
    "to confirm its term.",
    "A server that has heard from a leader votes for nobody during the shortest election timeout, even if it restarts.",
    "The answers of a majority give the leader a lease. It counts from the beginning of the round, because the "
    "answers may take any time.",
    "The lease is shorter than the election timeout, by a margin for the errors of the clocks.",
    "While its clock shows that the lease lasts, the leader answers reads from its own state, without any message.",
    "Without a lease, a read waits for the next round.",
)


class VotesDuringLease(LeaseRaft):
    """A follower votes while the lease that it has granted lasts.

    A new leader commits a write while the old one still serves reads, which are then stale.
    """

    broken_rule = 2

    def has_live_leader(self) -> bool:
        return False

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at a new leader, and a read at its predecessor, which has not heard of it."""
        ask = {"ann": [("n2", "write", 1), ("n1", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, clock_drift=0, timers=20, partition=[["n1"], ["n2"]], progress=None)


class LeaseCountsFromAnswers(LeaseRaft):
    """The lease counts from the arrival of the answers.

    After a slow answer, the lease outlasts the followers' promise, so a deposed leader serves a stale read.
    """

    broken_rule = 3

    def complete_round(self, number: int) -> None:
        self.round_starts_s[number] = self.me.now()
        super().complete_round(number)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at a new leader, and a read at its predecessor, which has not heard of it."""
        ask = {"ann": [("n2", "write", 1), ("n1", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, clock_drift=0, timers=20, partition=[["n1"], ["n2"]], progress=None)


MISTAKES: Final = (VotesDuringLease, LeaseCountsFromAnswers)
