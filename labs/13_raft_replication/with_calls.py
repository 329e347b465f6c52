"""A solution of lab 13 with calls: an election is two quorum calls, and a timer calls each follower.

Unlike the reference, it keeps each entry under its index in ``me.storage``, and sends the entries in batches.
"""

from contextlib import suppress
from dataclasses import dataclass

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15
LEADER_SILENT_S = 0.45
VOTE_TIMEOUT_S = 4.0
CALL_TIMEOUT_S = 1.0
BATCH = 25  # entries in one message


@dataclass(frozen=True)
class RequestVote:
    term: int
    last_log: tuple  # the term and the index of the candidate's last entry
    is_pre_vote: bool  # a pre-vote changes no state


@dataclass(frozen=True)
class VoteReply:
    term: int
    vote_granted: bool


@dataclass(frozen=True)
class AppendEntries:
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: list
    leader_commit: int


@dataclass(frozen=True)
class AppendReply:
    term: int
    success: bool
    match_index: int  # after a failure, the follower's commit index


class Log:
    def __init__(self, me):
        self.me, self.peers = me, me.peers
        self.current_term, self.voted_for = me.saved or (0, None)
        self.log = [(0, None), *(me.storage[index] for index in sorted(me.storage))]
        self.is_leader = self.has_live_leader = False
        self.commit_index, self.indexes = 0, {}
        self.next_index, self.match_index, self.waiting = {}, {}, []

    def save(self):
        self.me.save((self.current_term, self.voted_for))

    def add_entry(self, entry):
        self.me.storage[len(self.log)] = entry
        self.log.append(entry)

    def delete_from(self, index):
        while self.last_index() >= index:
            del self.me.storage[self.last_index()]
            self.log.pop()

    def term_at(self, index):
        return self.log[index][0]

    def last_index(self):
        return len(self.log) - 1

    def last_log(self):
        return self.term_at(self.last_index()), self.last_index()

    def on_request(self, request):
        command = request.args[0]
        if not self.is_leader:
            return request.fail("not the leader")
        if command not in self.indexes:
            self.waiting.append(request)
            if all(other != command for _, other in self.log[self.commit_index :]):
                self.append(command)
        return self.indexes.get(command)

    # Leader election (section 5.2), with pre-vote

    def on_start(self):
        self.reset_election_timer()

    def reset_election_timer(self):
        self.me.timer("election", self.me.random.uniform(ELECTION_TIMEOUT_S, 2 * ELECTION_TIMEOUT_S))

    async def on_timer(self, name):
        with suppress(TimeoutError):
            if name == "leader silent":
                self.has_live_leader = False
            elif name == "election" and not self.is_leader:
                await self.run_election()
            elif name in self.peers and self.is_leader:
                await self.replicate(name)

    async def run_election(self):
        self.reset_election_timer()
        term = self.current_term + 1
        if await self.wins(RequestVote(term, self.last_log(), True)) and self.current_term < term:
            self.update_term(term)
            if await self.wins(RequestVote(term, self.last_log(), False)) and self.current_term == term:
                self.is_leader = True
                self.next_index = dict.fromkeys(self.peers, self.last_index() + 1)
                self.match_index = dict.fromkeys(self.peers, 0)
                self.append(None)  # an entry of the new term commits the earlier ones

    async def wins(self, message):
        replies = (await self.me.quorum(message, timeout_s=VOTE_TIMEOUT_S, nodes=[self.me.name, *self.peers])).values()
        self.update_term(max(reply.term for reply in replies))
        return all(reply.vote_granted for reply in replies)

    def update_term(self, term):
        if term > self.current_term:
            if self.is_leader:
                self.reset_election_timer()
            self.current_term, self.voted_for, self.is_leader, self.waiting = term, None, False, []
            self.save()

    def grant_vote(self, candidate, message):
        is_up_to_date = message.last_log >= self.last_log()
        if message.is_pre_vote:
            has_leader = self.is_leader or self.has_live_leader
            return message.term > self.current_term and is_up_to_date and not has_leader
        self.update_term(message.term)
        if message.term < self.current_term or self.voted_for not in (None, candidate) or not is_up_to_date:
            return False
        self.voted_for = candidate
        self.save()
        self.reset_election_timer()
        return True

    def on_call(self, sender, message):
        if isinstance(message, RequestVote):
            is_granted = self.grant_vote(sender, message)
            return VoteReply(self.current_term, is_granted)
        self.update_term(message.term)
        if message.term < self.current_term:
            return AppendReply(self.current_term, False, 0)
        self.has_live_leader = True
        self.me.timer("leader silent", LEADER_SILENT_S)
        self.reset_election_timer()
        return self.on_append_entries(message)

    # Log replication (section 5.3)

    def append(self, command):
        self.add_entry((self.current_term, command))
        for peer in self.peers:
            self.me.timer(peer, 0)

    async def replicate(self, peer):
        self.me.timer(peer, HEARTBEAT_S)
        term = self.current_term
        message = self.message_after(self.next_index[peer] - 1)
        reply = await self.me.call(peer, message, CALL_TIMEOUT_S)
        self.update_term(reply.term)
        if self.current_term != term:
            return
        self.next_index[peer] = max(reply.match_index, self.match_index[peer]) + 1
        if not reply.success:
            self.me.timer(peer, 0)
            return
        self.match_index[peer] = self.next_index[peer] - 1
        if len(message.entries) == BATCH:
            self.me.timer(peer, 0)
        index = sorted([self.last_index(), *self.match_index.values()])[len(self.peers) // 2]
        if index > self.commit_index and self.term_at(index) == term:
            self.apply(index)

    def message_after(self, index):
        entries = self.log[index + 1 : index + 1 + BATCH]
        return AppendEntries(self.current_term, index, self.term_at(index), entries, self.commit_index)

    def on_append_entries(self, message):
        index, entries = message.prev_log_index, message.entries
        if index >= len(self.log) or self.log[index][0] != message.prev_log_term:
            return AppendReply(self.current_term, False, self.commit_index)
        for place, entry in enumerate(entries, index + 1):
            if place > self.last_index() or self.term_at(place) != entry[0]:
                self.delete_from(place)
                self.add_entry(entry)
        self.apply(min(message.leader_commit, index + len(entries)))
        return AppendReply(self.current_term, True, index + len(entries))

    def apply(self, commit_index):
        while self.commit_index < commit_index:
            self.commit_index += 1
            if (command := self.log[self.commit_index][1]) is not None:
                self.indexes[command] = self.commit_index
                self.me.deliver([self.commit_index, command])
        for request in [request for request in self.waiting if request.args[0] in self.indexes]:
            self.waiting.remove(request)
            request.reply(self.indexes[request.args[0]])
