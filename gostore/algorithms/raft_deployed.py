"""Raft as it is deployed: all of its extensions together."""

from __future__ import annotations

import gostore as gs
from gostore.algorithms.raft_lease import LeaseRaft
from gostore.algorithms.raft_membership import ADD, REMOVE, ReconfigurableRaft
from gostore.algorithms.raft_pre_vote import PreVoteRaft
from gostore.algorithms.raft_snapshots import SnapshotRaft


@gs.solves(
    "state machine replication",
    reconfigures=True,
    sizes=(4, 5),
    snapshots=True,
    tested_with={"snapshot_interval": (1, 2, 4)},
    cost="messages ~ 2 * (n - 1) * (requests + 5 * time_s / timeout_s)",
)
@gs.shows("gostore.algorithms.demos.raft_deployed")
class DeployedRaft(ReconfigurableRaft, SnapshotRaft, LeaseRaft, PreVoteRaft):
    """Raft with membership changes, snapshots, reads by lease and by index, and pre-vote.

    The class has no rule of its own. To get another combination, derive a class from other extensions in the same way.

    Assumptions: Those of its four bases: nodes may join and leave, clocks are off by at most 25 ms, and a snapshot can
    hold the state machine.

    Guarantee: Requests are linearizable, and complete while a majority of the members can communicate within the
    timeout. Memory and disk do not grow with the number of requests.

    Cost: That of :class:`Raft` for a write, and that of :class:`LeaseRaft` for a read.

    Left out: Joint consensus, leadership transfer, reads at followers, and the expiry of named clients' sessions.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, chapters 4 to 6 and section 9.6.
    """

    @classmethod
    def example(cls) -> gs.Specification:
        """Return reads and writes while a spare replaces a member, with a snapshot after every entry."""
        ask = {
            "ann": [("n1", "write", 1), ("n2", "read"), ("n3", "read")],
            "bob": [("n2", "write", 2), ("n3", "read"), ("n1", "read")],
            "eve": [("n3", "write", 3), ("n1", "read"), ("n2", "read")],
            "operator": [("n2", ADD, "n4"), ("n4", REMOVE, "n1")],
        }
        protocol = gs.role(cls, members=["n1", "n2", "n3"], snapshot_interval=1)
        kinds = {ADD: None, REMOVE: None}
        return gs.problems.specify(
            protocol, 4, ask=ask, kinds=kinds, crashes=1, clock_drift=0, timers=60, progress=None
        )

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write and a read while a spare becomes a member, which must all be answered. For sampling."""
        ask = {"ann": [("n2", "write", 1)], "bob": [("n2", "read")], "operator": [("n1", ADD, "n3")]}
        protocol = gs.role(cls, leader="n1", members=["n1", "n2"], snapshot_interval=1)
        return gs.problems.specify(
            protocol, 3, channels="reliable", ask=ask, kinds={ADD: None}, max_delay_s=0.05, deadline_s=2
        )
