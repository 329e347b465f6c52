"""The rules of :class:`PreVoteRaft`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.raft_pre_vote import PreVoteRaft

RULES: Final = (
    "The rules of Raft apply. Only the start of an election differs.",
    "After its election timeout, a server keeps its term, and asks the others whether they would vote for it in the "
    "next one.",
    "A server grants this pre-vote only if it has not heard from a leader for the shortest election timeout, and the "
    "candidate's log is up to date.",
    "A pre-vote binds nobody. A server does not save it, and may give it to several candidates.",
    "With the pre-votes of a majority, a server raises its term, and must then win a real election.",
    "A server that has recently heard from a leader also ignores requests for real votes.",
)


class PreVotesCountAsVotes(PreVoteRaft):
    """A candidate counts its pre-votes as votes.

    A server may give its pre-vote to two candidates, which then both lead the same term.
    """

    broken_rule = 5

    def start_election(self) -> None:
        voters = sorted(self.pre_votes)
        super().start_election()
        for voter in voters:
            if not self.is_leader:
                self.on_vote(voter)


MISTAKES: Final = (PreVotesCountAsVotes,)
