"""A solution of lab 12 with calls: an election is two quorum calls, and a loop sends the heartbeats."""

from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple


@dataclass(frozen=True)
class PreVote:
    term: int


@dataclass(frozen=True)
class Vote:
    term: int


@dataclass(frozen=True)
class Heartbeat:
    term: int


@dataclass(frozen=True)
class Outdated:
    term: int


class Answer(NamedTuple):
    term: int
    granted: bool


class Leader:
    def __init__(self, me):
        self.me = me
        self.term, self.voted = me.saved or (0, None)
        self.leader, self.calm = None, False

    def on_start(self):
        self.me.timer("patience", 0.5 + 0.5 * self.me.random.random())

    def on_request(self, request):
        return [self.term, self.leader]

    async def on_timer(self, name):
        self.calm = False
        if name == "doubt":
            return
        self.leader, term = None, self.term + 1
        self.on_start()
        with suppress(TimeoutError):
            if await self.wins(PreVote(term)) and self.term < term:
                self.observe(term)
                if await self.wins(Vote(term)) and self.term == term:
                    await self.lead(term)

    async def wins(self, question):
        answers = (await self.me.quorum(question, timeout_s=10)).values()
        self.observe(max(answer.term for answer in answers))
        return all(answer.granted for answer in answers)

    async def lead(self, term):
        self.leader, self.calm = self.me.name, True
        self.me.cancel("patience")
        self.me.cancel("doubt")
        while self.term == term:
            for peer in self.me.peers:
                self.me.send(peer, Heartbeat(term))
            await self.me.sleep(0.15)

    def observe(self, term):
        if term > self.term:
            if self.leader == self.me.name:
                self.calm = False
                self.on_start()
            self.term, self.voted, self.leader = term, None, None
            self.me.save((term, None))

    def on_call(self, sender, message):
        if isinstance(message, PreVote):
            return Answer(self.term, message.term > self.term and not self.calm)
        self.observe(message.term)
        if message.term == self.term and self.voted is None:
            self.voted = sender
            self.me.save((self.term, sender))
            self.on_start()
        return Answer(self.term, (message.term, sender) == (self.term, self.voted))

    def on_message(self, sender, message):
        self.observe(message.term)
        if isinstance(message, Heartbeat) and message.term < self.term:
            self.me.send(sender, Outdated(self.term))
        elif isinstance(message, Heartbeat):
            self.leader, self.calm = sender, True
            self.me.timer("doubt", 0.5)
            self.on_start()
