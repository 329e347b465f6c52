"""The rules of :class:`Raft`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

import gostore as gs
from gostore.algorithms.raft import Raft, RequestVote, Role
from gostore.algorithms.state_machines import Command

RULES: Final = (
    "Every message carries its sender's term. A server that sees a later term adopts it, and becomes a follower.",
    "A follower that hears no leader within a random timeout starts an election in the next term. The votes of a "
    "majority make it the leader.",
    "A server votes for at most one candidate in each term.",
    "A server votes only for a candidate whose log is at least as up to date as its own (the election restriction).",
    "A server saves its term, its vote and its log on disk before it replies.",
    "The leader appends each command to its log, and sends it to the followers with the index and term of the entry "
    "before it.",
    "A follower stores new entries only if it has that preceding entry (the consistency check). It deletes the "
    "entries that conflict with them.",
    "The leader commits an entry of its current term when a majority stores it. Entries of earlier terms are "
    "committed only together with such an entry.",
    "Every server executes the committed entries in order, and skips a command that it has already executed.",
)


class VotesTwice(Raft):
    """A server votes for a second candidate in the same term.

    Two candidates get a majority in one term, and the two leaders commit different entries.
    """

    broken_rule = 3

    def on_request_vote(self, candidate: str, request: RequestVote) -> None:
        if self.role is Role.FOLLOWER and self.voted_for not in (None, candidate):
            self.me.explain("disregards its vote for {}", self.voted_for)
            self.voted_for = None
        super().on_request_vote(candidate, request)


class VotesForAnyLog(Raft):
    """A server votes for a candidate whose log is behind.

    The new leader lacks a committed entry, and overwrites it, so an acknowledged write is lost.
    """

    broken_rule = 4

    def is_up_to_date(self, request: RequestVote) -> bool:
        return True

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at n1, and an election of n2, which has not heard of it."""
        return super().example().replace(crashes=0)


class ForgetsVote(Raft):
    """A server does not save its term and its vote.

    After a restart, it votes again in the same term, which then has two leaders.
    """

    broken_rule = 5

    def save_term_and_vote(self) -> None:
        pass

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two candidates of one term that compete for the vote of n3, which may restart."""
        return super().example().replace(timers={"n1": 1, "n2": 1})


class ChecksOnlyLength(Raft):
    """A follower checks only that it has an entry at an index, and not that entry's term.

    It keeps an entry of a deposed leader in place of the new leader's, so the servers execute different commands.
    """

    broken_rule = 7

    def has_entry(self, index: int, term: int) -> bool:
        return index <= len(self.log)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a failover in which the first leader has sent its entry to nobody."""
        ask = {"n1": [("write", 1)], "n2": [("write", 2)]}
        return gs.problems.specify(cls, 3, ask=ask, timers={"n1": 1, "n2": 3}, progress=None)


class CommitsOldTerms(Raft):
    """A leader commits an entry of an earlier term by counting its replicas (Figure 8 of the paper).

    A server whose last entry has a later term can still win an election, and overwrites the committed entry.
    """

    broken_rule = 8
    handles_batches = True

    def propose(self, command: Command | None) -> None:
        if command is None:  # This leader sees no need for an entry of its own term.
            self.send_heartbeats()
        else:
            super().propose(command)

    def may_commit(self, index: int) -> bool:
        return self.is_majority(1 + sum(match >= index for match in self.match_index.values()))

    @classmethod
    def example(cls) -> gs.Specification:
        """Return four terms: n1 and n2 cannot talk to each other, and lead in turn with the vote of n3."""
        ask = {"n3": [("write", 1)], "n2": [("write", 2)]}
        return gs.problems.specify(
            cls, 3, ask=ask, timers={"n1": 2, "n2": 4}, partition=[["n1"], ["n2"]], progress=None
        )


MISTAKES: Final = (VotesTwice, VotesForAnyLog, ForgetsVote, ChecksOnlyLength, CommitsOldTerms)
