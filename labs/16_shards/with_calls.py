"""A solution of lab 16 with calls: that of lab 15 in each group. The old owner calls the new one with the shard."""

from contextlib import suppress
from dataclasses import dataclass

HEARTBEAT_S = 0.15
KEPT = 15  # applied entries that stay in the log, for followers that lack a few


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


@dataclass(frozen=True)
class Snapshot:
    term: int
    index: int
    index_term: int
    state: dict


@dataclass(frozen=True)
class Transfer:
    number: int
    shard: str
    content: tuple  # totals and sessions


class Raft:
    """A replicated state machine. A subclass has ``execute(*command)`` and ``answer(request)``."""

    def __init__(self, me, peers, state):
        self.me, self.peers = me, peers
        # log[0] has the index `base`, and is there for its term. `state` includes the entries up to `commit`.
        self.term, self.voted, self.base, self.log, self.commit, self.state = me.saved or (
            0,
            None,
            0,
            [(0, None)],
            0,
            state,
        )
        self.leads = self.has_leader = False
        self.next, self.match, self.waiting = {}, {}, []

    def save(self):
        self.me.save((self.term, self.voted, self.base, self.log, self.commit, self.state))

    def last(self):
        return self.log[-1][0], self.base + len(self.log) - 1

    def submit(self, request):
        if not self.leads:
            request.fail("not the leader")
        elif not self.answer(request):
            self.waiting.append(request)
            self.propose((request.kind, *request.args))

    def propose(self, command):
        if self.leads and all(other != command for _, other in self.log[self.commit - self.base + 1 :]):
            self.append(command)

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
        return self.term, *(self.follow if isinstance(message, Append) else self.install)(message)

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
        if stored > self.commit and self.log[stored - self.base][0] == term:
            self.apply(stored)

    def news(self, after):
        if after < self.base:
            return Snapshot(self.term, self.commit, self.log[self.commit - self.base][0], self.state)
        return Append(self.term, after, self.log[after - self.base][0], self.log[after - self.base + 1 :], self.commit)

    def follow(self, message):
        at, entries = message.after - self.base, message.entries
        if not 0 <= at < len(self.log) or self.log[at][0] != message.after_term:
            return False, self.commit
        if self.log[at + 1 : at + 1 + len(entries)] != entries:
            self.log[at + 1 :] = entries
            self.save()
        self.apply(min(message.commit, message.after + len(entries)))
        return True, message.after + len(entries)

    def install(self, snapshot):
        if snapshot.index > self.commit:
            at = snapshot.index - self.base
            matches = at < len(self.log) and self.log[at][0] == snapshot.index_term
            self.log = self.log[at:] if matches else [(snapshot.index_term, None)]
            self.base = self.commit = snapshot.index
            self.state = snapshot.state
            self.save()
        return True, snapshot.index

    def apply(self, commit):
        while self.commit < commit:
            self.commit += 1
            if (command := self.log[self.commit - self.base][1]) is not None:
                self.execute(*command)
        self.waiting = [request for request in self.waiting if not self.answer(request)]
        if self.commit - self.base > 2 * KEPT:
            del self.log[: self.commit - KEPT - self.base]
            self.base = self.commit - KEPT


class Store(Raft):
    def __init__(self, me):
        names = sorted(me.nodes())
        self.group = 1 if me.name in names[:3] else 2
        own, self.others = (names[:3], names[3:]) if self.group == 1 else (names[3:], names[:3])
        super().__init__(me, [name for name in own if name != me.name], {"shards": {}, "moved": {}, "leaving": {}})

    def on_request(self, request):
        if request.kind != "totals":
            return self.submit(request)
        return {key: total for totals, _ in self.state["shards"].values() for key, total in totals.items()}

    def owns(self, shard):
        return shard in self.state["shards"] or (self.group == 1 and shard not in self.state["moved"])

    def has_moved(self, number, shard):
        return self.state["moved"].get(shard, 0) >= number

    def answer(self, request):
        if request.kind == "move":
            number, shard, _ = request.args
            if self.has_moved(number, shard):
                if shard not in self.state["leaving"]:
                    request.reply(True)
                return shard not in self.state["leaving"]
        else:
            client, number, (shard, *_), _ = request.args
            latest, total = self.state["shards"].get(shard, ({}, {}))[1].get(client, (0, 0))
            if latest >= number:
                request.reply(total)
                return True
        if not self.owns(shard):
            request.fail("another group owns this shard")
        return not self.owns(shard)

    def execute(self, kind, *arguments):
        shards, moved, leaving = self.state["shards"], self.state["moved"], self.state["leaving"]
        match kind, *arguments:
            case "add", client, number, key, amount if self.owns(key[0]):
                totals, sessions = shards.setdefault(key[0], ({}, {}))
                if number > sessions.get(client, (0, 0))[0]:
                    totals[key] = totals.get(key, 0) + amount
                    sessions[client] = number, totals[key]
            case "move", number, shard, group if self.owns(shard) and not self.has_moved(number, shard):
                moved[shard] = number
                shards.setdefault(shard, ({}, {}))
                if group != self.group:
                    leaving[shard] = Transfer(number, shard, shards.pop(shard))
            case "take", Transfer(number, shard, content) if not self.has_moved(number, shard):
                moved[shard], shards[shard] = number, tuple(map(dict, content))
            case "arrived", number, shard if shard in leaving and leaving[shard].number == number:
                del leaving[shard]

    async def on_timer(self, name):
        if name in self.others:
            await self.transfer(name)
        for node in self.others if self.leads and self.state["leaving"] and name == self.peers[0] else ():
            self.me.timer(node, 0)
        await super().on_timer(name)

    async def transfer(self, node):
        for transfer in list(self.state["leaving"].values()):
            with suppress(TimeoutError):
                if await self.me.call(node, transfer, 1.0) and self.state["leaving"].get(transfer.shard) == transfer:
                    self.propose(("arrived", transfer.number, transfer.shard))

    def on_call(self, sender, message):
        if not isinstance(message, Transfer):
            return super().on_call(sender, message)
        if not self.has_moved(message.number, message.shard):
            self.propose(("take", message))
        return self.has_moved(message.number, message.shard)
