"""Raft with reads by lease: the leader serves a read without any message."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.raft_read_index import ReadIndexRaft, WaitingRead
from gostore.algorithms.raft_stickiness import StickyRaft

CLOCK_ERROR_S: Final = 0.025
"""The most by which a clock differs from the true time. A duration that it measures is off by at most twice this."""

LEASE_FRACTION: Final = 0.8
"""The longest lease as a part of ``timeout_s``. It is safe while each clock's rate is off by less than 1/9."""


@gs.assumes(clock_error_s=CLOCK_ERROR_S)
@gs.shows("gostore.algorithms.demos.raft_lease")
class LeaseRaft(ReadIndexRaft, StickyRaft):
    """Raft in which the leader serves reads at once while it holds a lease, a time in which no other can be elected.

    Each heartbeat begins a round of :class:`ReadIndexRaft`. A server that answers it votes for nobody during
    ``timeout_s``, even if it restarts. The answers of a majority therefore give the leader a lease, which counts from
    the round's beginning, and is shorter by a margin for the errors of the clocks. Without a lease, a read waits for a
    round.

    Assumptions: Those of Raft, the same ``timeout_s`` on all nodes, and clocks that are off by at most 25 ms. Clocks
    whose rates are off by at most 10 % are safe too. Messages and pauses may take any time.

    Guarantee: That of Raft. With worse clocks, a read may be stale; writes stay safe.

    Cost: No message for a read at the leader, and two at another node. Each heartbeat takes 2(n - 1) more messages.

    Left out: Leadership transfer, and leases for followers.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.4.1.
    """

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        # The leader's clock may measure the lease too short, and a follower's clock its loyalty too long.
        margin_s = 4 * CLOCK_ERROR_S
        if self.timeout_s <= margin_s:
            raise ValueError(f"timeout_s = {self.timeout_s!r}: a lease needs more than the margin of {margin_s} s")
        self.lease_s = min(LEASE_FRACTION * self.timeout_s, self.timeout_s - margin_s)
        self.lease_end_s: float | None = None
        self.round_starts_s: dict[int, float] = {}  # of the rounds that are not confirmed yet

    @classmethod
    def example(cls) -> gs.Specification:
        """Return writes that are each followed by a read at another server, in a search that models time."""
        ask = {
            "ann": [("n1", "write", 1), ("n2", "read"), ("n3", "read")],
            "bob": [("n2", "write", 2), ("n3", "read"), ("n1", "read")],
            "eve": [("n3", "write", 3), ("n1", "read"), ("n2", "read")],
        }
        return gs.problems.specify(cls, 3, ask=ask, clock_drift=0, timers=40, progress=None)

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write at a follower, and a read at each server, which must all be answered. For sampling."""
        ask = {"ann": [("n2", "write", 1)], "bob": [("n2", "read")], "eve": [("n1", "read")]}
        protocol = gs.role(cls, leader="n1")
        return gs.problems.specify(protocol, 2, channels="reliable", ask=ask, max_delay_s=0.05, deadline_s=2)

    def on_start(self) -> None:
        if self.term:  # before its crash, this server may have answered a round
            self.stay_loyal()
        super().on_start()

    def on_leader_timeout(self) -> None:
        if not self.is_loyal:  # a candidate would vote for itself
            super().on_leader_timeout()

    def become_leader(self) -> None:
        self.lease_end_s = None
        self.round_starts_s = {}
        super().become_leader()

    def needs_round(self) -> bool:
        return True

    def begin_round(self) -> None:
        self.round_starts_s[self.round + 1] = self.me.now()
        super().begin_round()

    def complete_round(self, number: int) -> None:
        super().complete_round(number)
        # The answers may have taken any time, so the lease counts from the question.
        self.lease_end_s = self.round_starts_s[number] + self.lease_s
        self.round_starts_s = {later: start_s for later, start_s in self.round_starts_s.items() if later > number}
        self.me.explain("renews its lease: a majority has promised not to vote")

    def has_lease(self) -> bool:
        """Return whether the lease lasts. This reads the clock, because a timer may be late after a pause."""
        return self.lease_end_s is not None and self.me.now() < self.lease_end_s

    def is_confirmed(self, read: WaitingRead) -> bool:
        return super().is_confirmed(read) or self.has_lease()
