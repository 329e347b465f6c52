"""A solution of lab 12 with calls: an election is two quorum calls, and a loop sends the heartbeats."""

from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15
VOTE_TIMEOUT_S = 10


@dataclass(frozen=True)
class PreVote:
    term: int


@dataclass(frozen=True)
class RequestVote:
    term: int


@dataclass(frozen=True)
class Heartbeat:
    term: int


@dataclass(frozen=True)
class StaleTerm:
    term: int


class VoteReply(NamedTuple):
    term: int
    vote_granted: bool


class Leader:
    def __init__(self, me):
        self.me = me
        self.current_term, self.voted_for = me.saved or (0, None)
        self.leader, self.has_live_leader = None, False

    def on_start(self):
        self.reset_election_timer()

    def reset_election_timer(self):
        self.me.timer("election", ELECTION_TIMEOUT_S * (1 + self.me.random.random()))

    def on_request(self, request):
        return [self.current_term, self.leader]

    async def on_timer(self, name):
        self.has_live_leader = False
        if name == "leader silent":
            return
        self.leader, term = None, self.current_term + 1
        self.reset_election_timer()
        with suppress(TimeoutError):
            if await self.wins(PreVote(term)) and self.current_term < term:
                self.update_term(term)
                if await self.wins(RequestVote(term)) and self.current_term == term:
                    await self.lead(term)

    async def wins(self, message):
        replies = (await self.me.quorum(message, timeout_s=VOTE_TIMEOUT_S)).values()
        self.update_term(max(reply.term for reply in replies))
        return all(reply.vote_granted for reply in replies)

    async def lead(self, term):
        self.leader, self.has_live_leader = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        while self.current_term == term:
            for peer in self.me.peers:
                self.me.send(peer, Heartbeat(term))
            await self.me.sleep(HEARTBEAT_S)

    def update_term(self, term):
        if term > self.current_term:
            if self.leader == self.me.name:
                self.has_live_leader = False
                self.reset_election_timer()
            self.current_term, self.voted_for, self.leader = term, None, None
            self.me.save((term, None))

    def on_call(self, sender, message):
        if isinstance(message, PreVote):
            return VoteReply(self.current_term, message.term > self.current_term and not self.has_live_leader)
        self.update_term(message.term)
        if message.term == self.current_term and self.voted_for is None:
            self.voted_for = sender
            self.me.save((self.current_term, sender))
            self.reset_election_timer()
        return VoteReply(self.current_term, (message.term, sender) == (self.current_term, self.voted_for))

    def on_message(self, sender, message):
        self.update_term(message.term)
        if isinstance(message, Heartbeat) and message.term < self.current_term:
            self.me.send(sender, StaleTerm(self.current_term))
        elif isinstance(message, Heartbeat):
            self.leader, self.has_live_leader = sender, True
            self.me.timer("leader silent", ELECTION_TIMEOUT_S)
            self.reset_election_timer()
