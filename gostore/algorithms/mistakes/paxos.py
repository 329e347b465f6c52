"""The rules of :class:`Paxos`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.paxos import Ballot, Paxos

RULES: Final = (
    "A proposer chooses a ballot that is unique and higher than any it has seen, and sends Prepare to all acceptors.",
    "An acceptor answers a Prepare only if its ballot is the highest so far. Its promise reports the last proposal "
    "that it has accepted.",
    "With promises from a majority, the proposer sends Accept. It must propose the value of the highest ballot among "
    "the promises, and may use its own only if they report none.",
    "An acceptor accepts a proposal unless it has promised a higher ballot.",
    "An acceptor saves its promise and its vote on disk before it replies.",
    "A value is chosen when a majority has accepted it in one ballot. The proposer then announces it to the learners.",
    "A node that waits in vain for the decision starts a higher ballot after a random time.",
)


class IgnoresPromises(Paxos):
    """A proposer ignores the values in the promises.

    A later ballot replaces a value that is already chosen, so two nodes decide differently.
    """

    broken_rule = 3

    def choose_value(self) -> Any:
        self.me.explain("ignores what the acceptors have accepted, and proposes its own value, {}", self.value)
        return self.value


class BreaksPromise(Paxos):
    """An acceptor accepts a proposal although it has promised a higher ballot.

    The lower ballot gets a majority after the higher one has found nothing to preserve, so both values are chosen.
    """

    broken_rule = 4

    def may_accept(self, ballot: Ballot) -> bool:
        if ballot < self.promised:
            self.me.explain("breaks its promise to ballot {}", self.promised)
        return True


class NeverSaves(Paxos):
    """An acceptor does not save its promise and its vote.

    After a restart, it has forgotten both. If it is the only acceptor that two majorities share, these choose different
    values.
    """

    broken_rule = 5

    def save(self) -> None:
        pass


MISTAKES: Final = (IgnoresPromises, BreaksPromise, NeverSaves)
