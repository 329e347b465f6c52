"""An eventually perfect failure detector, built from heartbeats and growing timeouts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.failure_detector import FailureDetector
from gostore.algorithms.parameters import check_seconds


@dataclass(frozen=True)
class Heartbeat:
    """Says that the sender is running."""


@gs.solves(
    "failure detection",
    query="suspected",
    refuses_unknown=True,
    suspects_after_s="(patience + 1) * period_s",
    settles_within_s="(patience + 1) * period_s",
    delays_below_s="(floor(patience) - 1) * period_s",
    cost="messages ~ n * (n - 1) * time_s / period_s",
)
@gs.assumes(
    channels="lossy",
    faults="crash-recovery",
    tolerates="all but one",
    stable_storage=False,
    pairwise=True,
    undirected=True,
)
@gs.shows("gostore.algorithms.demos.heartbeat_detector")
class HeartbeatDetector(FailureDetector):
    """Suspects the peers that have been silent for too long.

    A heartbeat from a suspected peer shows that the timeout may have been too short, so it grows by one period. If
    delays are known to stay below ``patience - 1`` periods, no suspicion is ever wrong, and the detector is perfect.
    The request ``suspected`` lists the suspected peers.

    Assumptions: partial synchrony: from some time on, messages arrive within a bound, which need not be known.
    Links work in both directions.

    Guarantee: eventually, every running node suspects all crashed peers (strong completeness) and no others (eventual
    strong accuracy). It delivers the frozenset of suspected peers at each change.

    Cost: n(n - 1) messages in each period.

    Left out: timeouts that shrink again.

    Source: Chandra and Toueg, "Unreliable failure detectors for reliable distributed systems", JACM 43(2), 1996.

    Args:
        period_s: The time between two heartbeats.
        patience: The number of silent periods that a peer is allowed at first.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.1, patience: int = 3) -> None:
        super().__init__(me)
        self.period_s = check_seconds("period_s", period_s)
        if patience < 1:
            raise ValueError(f"patience = {patience!r}: expected at least one period")
        self.first_patience = patience
        self.patience: dict[str, int] = {}
        self.silence: dict[str, int] = {}
        """The number of periods that have begun since each unsuspected peer's last heartbeat."""

    def on_start(self) -> None:
        self.beat()

    def beat(self) -> None:
        for peer in self.me.peers:
            self.me.send(peer, Heartbeat())
        self.me.timer("beat", self.period_s)

    def on_timer(self, name: str) -> None:
        self.beat()
        trusted = [peer for peer in self.me.peers if peer not in self.suspected]
        # A peer behind a failed link is no longer a peer either, but still one of the nodes.
        removed = {node for node in self.silence.keys() - self.me.peers if node not in self.me.nodes()}
        self.silence = {peer: self.silence.get(peer, 0) + 1 for peer in trusted}
        overdue = {peer for peer in trusted if self.silence[peer] > self.patience.get(peer, self.first_patience)}
        if overdue:
            self.me.explain("has waited too long for a heartbeat, and suspects a crash")
        else:
            self.me.explain("sends its heartbeats")
        self.suspect(self.suspected | overdue | removed)

    def on_message(self, sender: str, message: Heartbeat) -> None:
        self.silence[sender] = 0
        if sender in self.suspected:
            self.restore(sender)

    def restore(self, peer: str) -> None:
        self.patience[peer] = self.patience.get(peer, self.first_patience) + 1
        self.me.explain("hears from {} again, and will be more patient with it", peer)
        self.suspect(self.suspected - {peer})

    @classmethod
    def example(cls) -> gs.Specification:
        """Two impatient nodes, one of which may crash."""
        protocol = gs.role(cls, patience=1)
        return gs.problems.specify(protocol, 2, timers=3, crashes=1, restarts=False, eventually_always=is_accurate)


def is_accurate(nodes: Mapping[str, HeartbeatDetector]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} suspects {peer}, which is running" if peer in node.suspected else f"{name} does not suspect {peer}"
        for name, node in nodes.items()
        for peer in sorted(node.suspected ^ (set(node.me.peers) - set(nodes)))
    )
