"""The rules of :class:`DeployedRaft`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.raft_deployed import DeployedRaft

RULES: Final = (
    "The rules of Raft elect a leader and replicate its log.",
    "A server starts an election only after a majority has granted it a pre-vote.",
    "The answers of a majority to a heartbeat give the leader a lease, during which it serves reads without any "
    "message.",
    "The leader checks its clock before each read. Once the lease has expired, a read waits until a majority confirms "
    "the leadership again.",
    "Each server replaces the beginning of its log by a snapshot, which the leader sends to a follower that is far "
    "behind.",
    "The members change through the log, one server at a time.",
)


class LeaseNeverEnds(DeployedRaft):
    """A leader relies on its lease until it learns that it is deposed.

    A leader that is cut off keeps serving reads after its successor has committed a write.
    """

    broken_rule = 4

    def has_lease(self) -> bool:
        return self.lease_end_s is not None

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at a new leader, and a read at its predecessor, which has not heard of it."""
        ask = {"ann": [("n2", "write", 1), ("n1", "read")]}
        return gs.problems.specify(cls, 3, ask=ask, clock_drift=0, timers=20, partition=[["n1"], ["n2"]], progress=None)


MISTAKES: Final = (LeaseNeverEnds,)
