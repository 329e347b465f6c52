"""A solution of lab 15 with calls: that of lab 13, with the snapshots of section 7 of the Raft paper.

Unlike the reference, it saves its state machine only in a snapshot, which replaces all applied entries. Its log may
therefore be empty, and after a restart it applies the entries behind the snapshot again.
"""

from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15
LEADER_SILENT_S = 0.45
VOTE_TIMEOUT_S = 4.0
CALL_TIMEOUT_S = 1.0
SNAPSHOT_INTERVAL = 25  # applied entries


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


@dataclass(frozen=True)
class InstallSnapshot:
    term: int
    last_included_index: int
    last_included_term: int
    state: dict


class Raft:
    """A replicated state machine. A subclass has ``execute(*command)`` and ``try_reply(request)``."""

    def __init__(self, me, peers, state):
        self.me, self.peers = me, peers
        self.current_term, self.voted_for = me.saved or (0, None)
        # The storage has the snapshot, and each later entry under its index.
        self.snapshot_index, self.snapshot_term, self.snapshot = me.storage.get("snapshot", (0, 0, state))
        self.log = [me.storage[index] for index in sorted(key for key in me.storage if key != "snapshot")]
        self.commit_index, self.state = self.snapshot_index, deepcopy(self.snapshot)
        self.is_leader = self.has_live_leader = False
        self.next_index, self.match_index, self.waiting = {}, {}, []

    def save(self):
        self.me.save((self.current_term, self.voted_for))

    def add_entry(self, entry):
        self.log.append(entry)
        self.me.storage[self.last_index()] = entry

    def delete_from(self, index):
        while self.log and self.last_index() >= index:
            del self.me.storage[self.last_index()]
            self.log.pop()

    def entries_after(self, index):
        return self.log[index - self.snapshot_index :]

    def term_at(self, index):
        return self.snapshot_term if index == self.snapshot_index else self.log[index - self.snapshot_index - 1][0]

    def last_index(self):
        return self.snapshot_index + len(self.log)

    def last_log(self):
        return self.term_at(self.last_index()), self.last_index()

    def submit(self, request):
        if not self.is_leader:
            request.fail("not the leader")
        elif not self.try_reply(request):
            self.waiting.append(request)
            self.propose((request.kind, *request.args))

    def propose(self, command):
        uncommitted = self.entries_after(self.commit_index)
        if self.is_leader and all(other != command for _, other in uncommitted):
            self.append(command)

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
        if isinstance(message, InstallSnapshot):
            return self.on_install_snapshot(message)
        return self.on_append_entries(message)

    # Log replication (section 5.3)

    def append(self, command):
        self.add_entry((self.current_term, command))
        for peer in self.peers:
            self.me.timer(peer, 0)

    async def replicate(self, peer):
        self.me.timer(peer, HEARTBEAT_S)
        term = self.current_term
        reply = await self.me.call(peer, self.message_after(self.next_index[peer] - 1), CALL_TIMEOUT_S)
        self.update_term(reply.term)
        if self.current_term != term:
            return
        self.next_index[peer] = max(reply.match_index, self.match_index[peer]) + 1
        if not reply.success:
            self.me.timer(peer, 0)
            return
        self.match_index[peer] = self.next_index[peer] - 1
        index = sorted([self.last_index(), *self.match_index.values()])[len(self.peers) // 2]
        if index > self.commit_index and self.term_at(index) == term:
            self.apply(index)

    def message_after(self, index):
        if index < self.snapshot_index:
            return InstallSnapshot(self.current_term, self.snapshot_index, self.snapshot_term, self.snapshot)
        entries = self.entries_after(index)
        return AppendEntries(self.current_term, index, self.term_at(index), entries, self.commit_index)

    def has_entry(self, index, term):
        return self.snapshot_index <= index <= self.last_index() and self.term_at(index) == term

    def on_append_entries(self, message):
        index, entries = message.prev_log_index, message.entries
        if not self.has_entry(index, message.prev_log_term):
            return AppendReply(self.current_term, False, self.commit_index)
        for place, entry in enumerate(entries, index + 1):
            if not self.has_entry(place, entry[0]):
                self.delete_from(place)
                self.add_entry(entry)
        self.apply(min(message.leader_commit, index + len(entries)))
        return AppendReply(self.current_term, True, index + len(entries))

    def apply(self, commit_index):
        while self.commit_index < commit_index:
            _, command = self.log[self.commit_index - self.snapshot_index]
            self.commit_index += 1
            if command is not None:
                self.execute(*command)
        self.waiting = [request for request in self.waiting if not self.try_reply(request)]
        if self.commit_index - self.snapshot_index >= SNAPSHOT_INTERVAL:
            self.take_snapshot(self.commit_index, self.term_at(self.commit_index))

    # Log compaction (section 7)

    def take_snapshot(self, index, term):
        """Replace the entries up to ``index`` by the state. The changes of one callback reach the disk together."""
        for place in range(self.snapshot_index + 1, min(index, self.last_index()) + 1):
            del self.me.storage[place]
        self.log = self.entries_after(index)
        self.snapshot_index, self.snapshot_term, self.snapshot = index, term, deepcopy(self.state)
        self.me.storage["snapshot"] = index, term, self.snapshot

    def on_install_snapshot(self, message):
        index, term = message.last_included_index, message.last_included_term
        if index > self.commit_index:  # otherwise the snapshot is stale
            if not self.has_entry(index, term):  # otherwise later entries stay: they may have been acknowledged
                self.delete_from(index)
            self.commit_index, self.state = index, message.state
            self.take_snapshot(index, term)
        return AppendReply(self.current_term, True, index)


class Store(Raft):
    def __init__(self, me):
        super().__init__(me, me.peers, {"totals": {}, "sessions": {}})

    def on_request(self, request):
        return self.state["totals"] if request.kind == "totals" else self.submit(request)

    def execute(self, kind, client, number, key, amount):
        totals, sessions = self.state["totals"], self.state["sessions"]
        if number > sessions.get(client, (0, 0))[0]:
            totals[key] = totals.get(key, 0) + amount
            sessions[client] = number, totals[key]

    def try_reply(self, request):
        number, total = self.state["sessions"].get(request.args[0], (0, 0))
        if number >= request.args[1]:
            request.reply(total)
        return number >= request.args[1]
