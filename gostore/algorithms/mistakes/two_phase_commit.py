"""The rules of :class:`TwoPhaseCommit`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.two_phase_commit import TwoPhaseCommit

RULES: Final = (
    "The coordinator asks every participant for its vote.",
    "A participant saves its vote on disk before it replies. With a yes, it gives up its right to abort.",
    "A participant that has not voted yes may abort on its own.",
    "The coordinator commits only if all have voted yes. It aborts after a no, or if a vote does not arrive in time.",
    "A node saves the decision on disk before it announces it.",
    "A participant that has voted yes is uncertain. It must not decide alone, and asks the coordinator until it "
    "learns the decision.",
)


class CommitsOnTimeout(TwoPhaseCommit):
    """The coordinator takes a missing vote for a yes.

    It commits although a participant has voted no or has aborted on its own.
    """

    broken_rule = 4

    def on_timer(self, name: str) -> None:
        if self.is_coordinator:
            self.me.explain("has heard no objection in time, and commits")
            self.announce("commit")
        else:
            super().on_timer(name)


class ForgetsDecision(TwoPhaseCommit):
    """The decision is not saved.

    A coordinator that restarts after a commit times out and aborts, although a participant has committed.
    """

    broken_rule = 5

    def save_decision(self, outcome: str) -> None:
        pass


class AbortsWhenUncertain(TwoPhaseCommit):
    """A participant that has voted yes aborts after a timeout.

    The coordinator may already have committed, so the transaction commits at one node and aborts at another.
    """

    broken_rule = 6

    def when_uncertain(self) -> None:
        self.me.explain("does not wait for the answer, and aborts")
        self.decide("abort")


MISTAKES: Final = (CommitsOnTimeout, ForgetsDecision, AbortsWhenUncertain)
