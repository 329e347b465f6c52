"""Skeen's three-phase commit, which does not block when its coordinator crashes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs
from gostore.algorithms.atomic_commit import (
    AtomicCommit,
    Decision,
    Inquiry,
    Prepare,
    Vote,
    commit_is_unanimous,
)
from gostore.algorithms.failure_detector import FailureDetector
from gostore.algorithms.heartbeat_detector import HeartbeatDetector
from gostore.algorithms.parameters import check_layer
from gostore.algorithms.perfect_detector import PerfectDetector


@dataclass(frozen=True)
class Precommit:
    """Moves a node to the state of its coordinator. A backup that is not committable moves the others back."""

    is_committable: bool


@dataclass(frozen=True)
class Ack:
    """Says that the sender is in its coordinator's state."""


@gs.solves("atomic commitment", is_blocking=False, cost="Precommit <= n - 1")
@gs.assumes(
    channels="reliable",
    topology="complete",
    faults="crash-stop",
    tolerates="all but one",
    max_delay_s=0.05,
    membership="fixed",
    timely_delay_s=0.15,
)
@gs.shows("gostore.algorithms.demos.three_phase_commit")
class ThreePhaseCommit(AtomicCommit):
    """Commits a transaction at all nodes or at none, and lets the survivors of any crashes decide.

    After a unanimous vote, the coordinator first makes all nodes committable, and only then commits. If it crashes, the
    next node takes over: it moves all others to its own state, and commits only if that is committable. The requests
    are ``commit`` and ``refuse``.

    Assumptions: reliable channels; crashed nodes stay down; a perfect failure detector. The default one is perfect only
    within the bound on delays, so a partition can make two coordinators decide differently.

    Guarantee: no two nodes deliver different outcomes, ``"commit"`` needs the yes of all, and every survivor decides.

    Cost: 5(n - 1) messages, beside those of the detector, and one more if the request is not made at the coordinator.

    Left out: the recovery of crashed nodes, the quorums that would make it safe under partitions, and the early abort
    of a node that votes no, which here waits for the decision of the coordinator or a backup.

    Source: Skeen, "Nonblocking commit protocols", SIGMOD 1981.

    Args:
        detector: The class of the failure detector.
    """

    def __init__(self, me: gs.Me, detector: type[FailureDetector] = HeartbeatDetector) -> None:
        super().__init__(me)
        self.coordinator = me.nodes()[0]
        self.is_committable = False
        self.phase: str | None = None
        """The replies that this node collects as the coordinator: "votes" or "acks"."""
        self.missing: set[str] = set()
        check_layer("detector", detector, "failure detection")
        self.detector = me.use(detector, on_deliver=self.on_suspicion)

    def commit(self) -> None:
        """Try to commit the transaction. The outcome is delivered."""
        if self.me.name != self.me.nodes()[0]:
            self.me.send(self.me.nodes()[0], Inquiry())  # if that node has crashed, a backup decides unasked
        elif self.phase is None and self.decision is None:
            self.me.explain("is the coordinator, and asks all participants for their votes")
            self.collect("votes", Prepare())
            self.count(self.me.name, self.cast_vote(is_yes=True))

    def collect(self, phase: str, message: Prepare | Precommit) -> None:
        self.phase = phase
        self.missing = set(self.me.peers)
        self.tell_peers(message)

    def on_message(self, sender: str, message: Inquiry | Prepare | Vote | Precommit | Ack | Decision) -> None:
        match message:
            case Inquiry():
                self.commit()
            case Prepare() if sender == self.coordinator:
                self.me.send(sender, Vote(self.cast_vote(is_yes=True)))
                self.me.explain("votes yes, and is uncertain" if self.vote else "votes no")
            case Vote(is_yes) if self.phase == "votes":
                self.count(sender, is_yes)
            case Precommit(is_committable) if not self.is_replaced(sender):
                self.coordinator = sender
                self.is_committable = is_committable
                self.me.explain("is committable: all have voted yes" if is_committable else "prepares to abort")
                self.me.send(sender, Ack())
            case Ack():
                self.missing.discard(sender)
                self.advance()
            case Decision(outcome):
                self.me.explain("follows the coordinator's decision to {}", outcome)
                self.decide(outcome)

    def is_replaced(self, coordinator: str) -> bool:
        """A crashed coordinator's message may arrive after that of its backup."""
        return self.me.nodes().index(coordinator) < self.me.nodes().index(self.coordinator)

    def count(self, voter: str, is_yes: bool) -> None:
        self.missing.discard(voter)
        if is_yes:
            self.advance()
        else:
            self.me.explain("aborts, because {} has voted no", voter)
            self.announce("abort")

    def on_suspicion(self, suspected: frozenset[str]) -> None:
        first_running = next(node for node in self.me.nodes() if node not in suspected)
        if first_running == self.me.name and self.coordinator != self.me.name:
            self.coordinator = self.me.name
            self.me.explain("replaces the crashed coordinator, and brings all nodes into its own state")
            self.collect("acks", Precommit(self.is_committable))
        self.advance()

    def advance(self) -> None:
        if self.phase == "votes" and self.missing & self.detector.suspected:
            self.me.explain("aborts: a participant has crashed without a vote")
            self.announce("abort")
        elif self.phase == "votes" and not self.missing:
            self.when_unanimous()
        elif self.phase == "acks" and self.missing <= self.detector.suspected:
            # Every possible backup is now in this state, and would decide the same.
            self.me.explain("decides, because every running node is in its state")
            self.announce("commit" if self.is_committable else "abort")

    def when_unanimous(self) -> None:
        self.is_committable = True
        self.me.explain("has all votes, and tells everybody so before it commits")
        self.collect("acks", Precommit(is_committable=True))
        self.advance()

    def announce(self, outcome: str) -> None:
        self.phase = None
        self.tell_peers(Decision(outcome))
        self.decide(outcome)

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, two of which may crash. Their detector is an oracle, so delays need no bound."""
        return gs.problems.specify(
            gs.role(cls, detector=PerfectDetector),
            3,
            ask={"n1": ["commit"]},
            crashes=2,
            max_delay_s=None,
            check="consensus",
            always=commit_is_unanimous,
            eventually=survivors_have_decided,
        )

    @classmethod
    def example_refusal(cls) -> gs.Specification:
        """Three nodes, of which one may refuse, and a request at a participant."""
        ask = {"n2": ["commit"], "n3": ["refuse"]}
        return gs.problems.specify(gs.role(cls, detector=PerfectDetector), 3, ask=ask, max_delay_s=None)


def survivors_have_decided(nodes: Mapping[str, ThreePhaseCommit]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} has not decided" for name, node in nodes.items() if node.decision is None)
