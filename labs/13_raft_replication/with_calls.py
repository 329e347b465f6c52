"""A solution of lab 13 with calls: an election is two quorum calls, and a timer calls each follower."""

from contextlib import suppress
from dataclasses import dataclass

HEARTBEAT_S = 0.15


@dataclass(frozen=True)
class Vote:
    term: int
    last: tuple  # the term and the index of the candidate's last entry
    is_trial: bool  # a pre-vote changes no state


@dataclass(frozen=True)
class Append:
    term: int
    after: int
    after_term: int
    entries: list
    commit: int


class Log:
    def __init__(self, me):
        self.me, self.peers = me, me.peers
        self.term, self.voted, self.log = me.saved or (0, None, [(0, None)])
        self.leads = self.has_leader = False
        self.commit, self.numbers = 0, {}
        self.next, self.match, self.waiting = {}, {}, []

    def save(self):
        self.me.save((self.term, self.voted, self.log))

    def last(self):
        return self.log[-1][0], len(self.log) - 1

    def on_request(self, request):
        command = request.args[0]
        if not self.leads:
            return request.fail("not the leader")
        if command not in self.numbers:
            self.waiting.append(request)
            if all(other != command for _, other in self.log[self.commit :]):
                self.append(command)
        return self.numbers.get(command)

    def on_start(self):
        self.me.timer("election", self.me.random.uniform(0.5, 1.0))

    async def on_timer(self, name):
        with suppress(TimeoutError):
            if name == "silence":
                self.has_leader = False
            elif name == "election" and not self.leads:
                await self.stand()
            elif name in self.peers and self.leads:
                await self.replicate(name)

    async def stand(self):
        self.on_start()
        term = self.term + 1
        if await self.wins(Vote(term, self.last(), True)) and self.term < term:
            self.observe(term)
            if await self.wins(Vote(term, self.last(), False)) and self.term == term:
                self.leads = True
                self.next, self.match = dict.fromkeys(self.peers, self.last()[1]), dict.fromkeys(self.peers, 0)
                self.append(None)  # an entry of the new term commits the earlier ones

    async def wins(self, vote):
        replies = (await self.me.quorum(vote, timeout_s=4.0, nodes=[self.me.name, *self.peers])).values()
        self.observe(max(term for term, _ in replies))
        return all(is_granted for _, is_granted in replies)

    def observe(self, term):
        if term > self.term:
            if self.leads:
                self.on_start()
            self.term, self.voted, self.leads, self.waiting = term, None, False, []
            self.save()

    def vote(self, candidate, vote):
        if vote.is_trial:
            return vote.term > self.term and vote.last >= self.last() and not (self.leads or self.has_leader)
        self.observe(vote.term)
        if vote.term < self.term or self.voted not in (None, candidate) or vote.last < self.last():
            return False
        self.voted = candidate
        self.save()
        self.on_start()
        return True

    def on_call(self, sender, message):
        if isinstance(message, Vote):
            is_granted = self.vote(sender, message)
            return self.term, is_granted
        self.observe(message.term)
        if message.term < self.term:
            return self.term, False, 0
        self.has_leader = True
        self.me.timer("silence", 0.45)
        self.on_start()
        return self.term, *self.follow(message)

    def append(self, command):
        self.log.append((self.term, command))
        self.save()
        for peer in self.peers:
            self.me.timer(peer, 0)

    async def replicate(self, peer):
        self.me.timer(peer, HEARTBEAT_S)
        term = self.term
        theirs, has_matched, index = await self.me.call(peer, self.news(self.next[peer]), 1.0)
        self.observe(theirs)
        if self.term != term:
            return
        self.next[peer] = max(index, self.match[peer])
        if not has_matched:
            self.me.timer(peer, 0)
            return
        self.match[peer] = self.next[peer]
        stored = sorted([self.last()[1], *self.match.values()])[len(self.peers) // 2]
        if stored > self.commit and self.log[stored][0] == term:
            self.apply(stored)

    def news(self, after):
        return Append(self.term, after, self.log[after][0], self.log[after + 1 :], self.commit)

    def follow(self, message):
        after, entries = message.after, message.entries
        if after >= len(self.log) or self.log[after][0] != message.after_term:
            return False, self.commit
        if self.log[after + 1 : after + 1 + len(entries)] != entries:
            self.log[after + 1 :] = entries
            self.save()
        self.apply(min(message.commit, after + len(entries)))
        return True, after + len(entries)

    def apply(self, commit):
        while self.commit < commit:
            self.commit += 1
            if (command := self.log[self.commit][1]) is not None:
                self.numbers[command] = self.commit
                self.me.deliver([self.commit, command])
        for request in [request for request in self.waiting if request.args[0] in self.numbers]:
            self.waiting.remove(request)
            request.reply(self.numbers[request.args[0]])
