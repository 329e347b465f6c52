"""Raft with pre-vote: a server asks whether it could win before it starts an election."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.raft import RequestVote
from gostore.algorithms.raft_stickiness import StickyRaft
from gostore.algorithms.replica import PATIENT_DELAY, TIMELY_NETWORK


@dataclass(frozen=True)
class RequestPreVote:
    """The question whether the receiver would vote for the sender in the term after ``term``."""

    term: int
    last_log_index: int
    last_log_term: int


@dataclass(frozen=True)
class PreVote:
    """A positive answer. It binds nobody, so a server may give it to several others, and does not save it."""

    term: int


@gs.assumes(timely_delay_s=PATIENT_DELAY, only_for_progress=["timely_delay_s", TIMELY_NETWORK])
@gs.shows("gostore.algorithms.demos.raft_pre_vote")
class PreVoteRaft(StickyRaft):
    """Raft in which a server that has lost contact cannot depose a leader that a majority still follows.

    In plain :class:`Raft`, such a server raises its term at every election timeout, and the first message with that
    term ends the leader's term. Here, it raises its term only after a majority has said that it has no leader either.

    Assumptions: Those of Raft.

    Guarantee: That of Raft. In addition, a leader stays in office while it can communicate with a majority within the
    timeout, whatever links the other servers lose or regain, unless one of these is in a later term already.

    Cost: One more round trip and 2(n - 1) more messages per election.

    Left out: Leadership transfer.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, sections 9.6 and 4.2.3.
    """

    handles_batches = True
    _CANDIDACY_REASON = "has a majority of pre-votes, and stands as a candidate in term {}"

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.pre_votes: set[str] = set()  # empty unless this server is asking for them

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two servers that cannot talk to each other, and compete for the pre-vote and the vote of n3."""
        return gs.problems.specify(
            cls,
            3,
            ask={"n1": [("write", 1)], "n2": ["read"]},
            timers={"n1": 1, "n2": 1},
            partition=[["n1"], ["n2"]],
            progress=None,
        )

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case RequestPreVote():
                self.on_request_pre_vote(sender, message)
            case PreVote(term):
                self.observe_term(term)
                if self.pre_votes and term == self.term:
                    self.on_pre_vote(sender)
                elif self.pre_votes:  # it is from before an election that has timed out since
                    self.note_late_message(term)
            case _:
                super().on_message(sender, message)

    def follow(self, leader: str | None) -> None:
        self.pre_votes = set()
        super().follow(leader)

    def enter_term(self, term: int) -> None:
        self.pre_votes = set()
        super().enter_term(term)

    def on_leader_timeout(self) -> None:
        self.me.explain("reaches its election timeout, and asks whether it could win term {}", self.term + 1)
        self.broadcast(RequestPreVote(self.term, len(self.log), self.term_at(len(self.log))))
        self.on_pre_vote(self.me.name)

    def on_request_pre_vote(self, candidate: str, request: RequestPreVote) -> None:
        if self.has_live_leader():
            self.me.explain("refuses {} its pre-vote: the leader is alive", candidate)
            return
        self.observe_term(request.term)
        if self.is_up_to_date(RequestVote(request.term + 1, request.last_log_index, request.last_log_term)):
            self.me.explain("has no leader either, and would vote for {}", candidate)
            self.me.send(candidate, PreVote(self.term))  # a candidate in an earlier term learns of this one
        else:
            self.me.explain("refuses {} its pre-vote: its log is behind", candidate)

    def on_pre_vote(self, voter: str) -> None:
        self.pre_votes.add(voter)
        if self.is_quorum(self.pre_votes):
            self.start_election()

    def start_election(self) -> None:
        """Raise the term and ask for real votes, as plain Raft does at once."""
        self.restart_timer()
        super().on_leader_timeout()
