"""The reference solution of lab 16: each group runs the Raft of lab 15, and shards migrate between their logs.

The old group commits that it gives up a shard, and keeps it as outgoing. Its leader sends the shard until the new group
has committed its installation. Each move has a number, so messages between groups may be duplicated or late. Section
numbers refer to the Raft paper.
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15
KEPT = 20  # applied entries that stay in the log, for followers that lack only a few


class PreVote(NamedTuple):
    term: int
    last_log: tuple  # the term and the index of the last entry, so that a greater one is more up to date


class PreVoteGranted(NamedTuple):
    term: int


class RequestVote(NamedTuple):
    term: int
    last_log: tuple


class VoteGranted(NamedTuple):
    term: int


class StaleTerm(NamedTuple):
    term: int


class AppendEntries(NamedTuple):
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: list
    leader_commit: int


class AppendAccepted(NamedTuple):
    term: int
    match_index: int


class AppendRejected(NamedTuple):
    term: int
    next_index: int


class InstallSnapshot(NamedTuple):
    term: int
    last_included_index: int
    last_included_term: int
    state: list


class InstallShard(NamedTuple):
    number: int
    shard: str
    content: list


class ShardInstalled(NamedTuple):
    number: int
    shard: str


class Store:
    def __init__(self, me):
        self.me = me
        names = sorted([me.name, *me.peers])
        groups = [names[first : first + 3] for first in range(0, len(names), 3)]
        self.groups = dict(enumerate(groups, 1))
        self.group = next(number for number, group in self.groups.items() if me.name in group)
        self.peers = [name for name in self.groups[self.group] if name != me.name]
        self.majority = len(self.groups[self.group]) // 2 + 1
        # Persistent state. An entry of the log is [term, command]. The first one has the index `first_index`, and is
        # kept only for its term. The state machine is saved with the log, so it is also the snapshot.
        saved = me.saved or [0, None, 0, [[0, None]], 0, [{}, {}, {}]]
        self.current_term, self.voted_for, self.first_index, self.log, self.last_applied, state = saved
        self.restore(state)
        # Volatile state
        self.commit_index = self.last_applied
        self.leader = None  # of the current term, if it is known
        self.has_live_leader = False
        self.election, self.votes = None, set()  # ("pre-vote" or "vote", term), and who has granted it
        # Volatile state of a leader
        self.next_index, self.match_index = {}, {}
        self.waiting = []  # requests

    def save(self):
        self.me.save([self.current_term, self.voted_for, self.first_index, self.log, self.last_applied, self.state()])

    def term_at(self, index):
        return self.log[index - self.first_index][0]

    def last_index(self):
        return self.first_index + len(self.log) - 1

    # Clients

    def on_request(self, request):
        if request.kind == "totals":
            request.reply({key: total for totals, _ in self.shards.values() for key, total in totals.items()})
        elif not self.is_leader():
            request.fail(f"ask {self.leader}")
        else:
            self.waiting.append(request)
            self.reply_to_clients()
            if request in self.waiting:
                self.propose([request.kind, *request.args])

    def propose(self, command):
        if all(entry[1] != command for entry in self.log[self.last_applied - self.first_index + 1 :]):
            self.append(command)

    def reply_to_clients(self):
        for request in self.waiting[:]:
            outcome = self.outcome_of_add if request.kind == "add" else self.outcome_of_move
            is_finished, value = outcome(*request.args)
            if is_finished:
                self.waiting.remove(request)
                if value is None:
                    request.fail("another group has this shard")
                else:
                    request.reply(value)

    def outcome_of_add(self, client, number, key, amount):
        if not self.owns(key[0]):
            return True, None
        _, sessions = self.shards.get(key[0], [{}, {}])
        last_number, reply = sessions.get(client, [0, 0])
        return last_number >= number, reply

    def outcome_of_move(self, number, shard, group):
        if self.last_move.get(shard, 0) >= number:
            return shard not in self.outgoing, True
        return not self.owns(shard), None

    # The state machine. For each shard: its content [totals, client sessions], the number of its latest move, and,
    # until its new group has it, [that number, the group, the content].

    def state(self):
        return [self.shards, self.last_move, self.outgoing]

    def restore(self, state):
        self.shards, self.last_move, self.outgoing = state

    def owns(self, shard):
        """At first, group 1 owns all shards."""
        return shard in self.shards or (self.group == 1 and shard not in self.last_move)

    def execute(self, kind, *arguments):
        handlers = {"add": self.add, "move": self.move, "install": self.install, "delete": self.delete}
        handlers[kind](*arguments)

    def add(self, client, number, key, amount):
        if self.owns(key[0]):
            totals, sessions = self.shards.setdefault(key[0], [{}, {}])
            if number > sessions.get(client, [0])[0]:
                totals[key] = totals.get(key, 0) + amount
                sessions[client] = [number, totals[key]]

    def move(self, number, shard, group):
        if self.owns(shard) and number > self.last_move.get(shard, 0):
            self.last_move[shard] = number
            content = self.shards.pop(shard, [{}, {}])
            if group == self.group:
                self.shards[shard] = content
            else:
                self.outgoing[shard] = [number, group, content]

    def install(self, number, shard, content):
        if number > self.last_move.get(shard, 0):
            self.last_move[shard] = number
            self.shards[shard] = [dict(part) for part in content]  # a log entry must not change

    def delete(self, number, shard):
        if shard in self.outgoing and self.outgoing[shard][0] == number:
            del self.outgoing[shard]

    def apply(self):
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            _, command = self.log[self.last_applied - self.first_index]
            if command is not None:
                self.execute(*command)
        if self.last_applied - self.first_index > 2 * KEPT:  # log compaction (section 7)
            del self.log[: self.last_applied - KEPT - self.first_index]
            self.first_index = self.last_applied - KEPT
        self.reply_to_clients()

    # Shard migration, between the leaders of two groups

    def send_shards(self):
        for shard, (number, group, content) in self.outgoing.items():
            for node in self.groups[group]:
                self.me.send(node, InstallShard(number, shard, content))

    def on_install_shard(self, sender, number, shard, content):
        if self.last_move.get(shard, 0) >= number:
            self.me.send(sender, ShardInstalled(number, shard))
        else:
            self.propose(["install", number, shard, content])

    # Rules for all servers

    def on_message(self, sender, message):
        match message:
            case InstallShard():
                if self.is_leader():
                    self.on_install_shard(sender, *message)
            case ShardInstalled(number, shard):
                if self.is_leader() and shard in self.outgoing:
                    self.propose(["delete", number, shard])
            case PreVote():  # it names a future term, which nobody adopts yet
                self.on_pre_vote(sender, message)
            case PreVoteGranted(term):
                self.count_vote(sender, "pre-vote", term)
            case VoteGranted(term):
                self.count_vote(sender, "vote", term)
            case _:
                if message.term > self.current_term:
                    self.set_term(message.term, None)
                if message.term < self.current_term:
                    self.me.send(sender, StaleTerm(self.current_term))
                else:
                    self.on_current_message(sender, message)

    def on_current_message(self, sender, message):
        match message:
            case RequestVote():
                self.on_request_vote(sender, message)
            case AppendEntries():
                self.follow(sender)
                self.on_append_entries(sender, message)
                self.apply()
            case InstallSnapshot():
                self.follow(sender)
                self.on_install_snapshot(sender, message)
                self.apply()
            case AppendAccepted(_, match_index) if self.is_leader():
                self.match_index[sender] = max(self.match_index[sender], match_index)
                self.next_index[sender] = max(self.next_index[sender], match_index + 1)
                self.advance_commit_index()
            case AppendRejected(_, next_index) if self.is_leader():
                self.next_index[sender] = next_index
                self.replicate(sender)

    def set_term(self, term, voted_for):
        if self.is_leader():
            self.has_live_leader = False
            self.reset_election_timer()
        if term > self.current_term:
            self.leader, self.waiting = None, []
            self.election = None  # a late reply must not count in this term
        self.current_term, self.voted_for = term, voted_for
        self.save()

    def is_leader(self):
        return self.leader == self.me.name

    def last_log(self):
        return self.term_at(self.last_index()), self.last_index()

    # Leader election (section 5.2), with pre-vote

    def on_start(self):
        self.reset_election_timer()

    def reset_election_timer(self):
        self.me.timer("election", ELECTION_TIMEOUT_S * (1 + self.me.random.random()))

    def on_timer(self, name):
        if name == "leader silent":
            self.has_live_leader = False
        elif name == "election":
            self.leader = None
            self.start_election("pre-vote", PreVote(self.current_term + 1, self.last_log()))
            self.reset_election_timer()
        elif self.is_leader():
            self.send_heartbeats()

    def start_election(self, phase, message):
        self.election, self.votes = (phase, message.term), {self.me.name}
        for peer in self.peers:
            self.me.send(peer, message)

    def on_pre_vote(self, candidate, message):
        if message.term <= self.current_term:
            self.me.send(candidate, StaleTerm(self.current_term))
        elif not self.has_live_leader and message.last_log >= self.last_log():
            self.me.send(candidate, PreVoteGranted(message.term))

    def on_request_vote(self, candidate, message):
        """Grant one vote per term, and only to a log that is at least as up to date (section 5.4.1)."""
        if self.voted_for in (None, candidate) and message.last_log >= self.last_log():
            self.set_term(message.term, candidate)
            self.me.send(candidate, VoteGranted(message.term))
            self.reset_election_timer()

    def count_vote(self, voter, phase, term):
        if (phase, term) != self.election:
            return
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.election = None
            if phase == "vote":
                self.become_leader()
            elif term > self.current_term:
                self.set_term(term, self.me.name)
                self.start_election("vote", RequestVote(term, self.last_log()))

    def follow(self, leader):
        self.leader, self.has_live_leader = leader, True
        self.me.timer("leader silent", ELECTION_TIMEOUT_S)
        self.reset_election_timer()

    # Rules for leaders (section 5.3)

    def become_leader(self):
        self.leader, self.has_live_leader = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        self.match_index = dict.fromkeys(self.peers, 0)
        self.next_index = dict.fromkeys(self.peers, self.last_index() + 1)
        self.append(None)  # a no-op entry, whose commit also commits those of earlier terms
        self.me.timer("heartbeat", HEARTBEAT_S)

    def send_heartbeats(self):
        for peer in self.peers:
            self.replicate(peer)
        self.send_shards()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def advance_commit_index(self):
        """Commit what a majority has, but count replicas only for an entry of the current term (section 5.4.2)."""
        index = sorted([self.last_index(), *self.match_index.values()])[-self.majority]
        if index > self.commit_index and self.term_at(index) == self.current_term:
            self.commit_index = index
            self.apply()

    def append(self, command):
        self.log.append([self.current_term, command])
        self.save()
        for peer in self.peers:
            if self.next_index[peer] > self.first_index:  # otherwise the next heartbeat brings it the snapshot
                self.replicate(peer)

    def replicate(self, peer):
        term, index = self.current_term, self.next_index[peer] - 1
        if index < self.first_index:
            self.me.send(peer, InstallSnapshot(term, self.last_applied, self.term_at(self.last_applied), self.state()))
        else:
            entries = self.log[index - self.first_index + 1 :]
            self.me.send(peer, AppendEntries(term, index, self.term_at(index), entries, self.commit_index))

    # Rules for followers (sections 5.3 and 7)

    def on_append_entries(self, leader, message):
        compacted = max(0, self.first_index - message.prev_log_index)  # these entries are committed, so they match
        index, entries = message.prev_log_index + compacted, message.entries[compacted:]
        if index > self.last_index() or (not compacted and self.term_at(index) != message.prev_log_term):
            self.me.send(leader, AppendRejected(self.current_term, self.last_applied + 1))
            return
        start, last_new_index = index + 1 - self.first_index, index + len(entries)
        # Without a conflict, later entries stay, because this message may be an old one.
        if self.log[start : start + len(entries)] != entries:
            self.log[start:] = entries
            self.save()
        self.me.send(leader, AppendAccepted(self.current_term, last_new_index))
        self.commit_index = max(self.commit_index, min(message.leader_commit, last_new_index))

    def on_install_snapshot(self, leader, message):
        index, term = message.last_included_index, message.last_included_term
        if index > self.last_applied:  # otherwise the snapshot is stale
            if index <= self.last_index() and self.term_at(index) == term:
                del self.log[: index - self.first_index]  # later entries stay: they may have been acknowledged
            else:
                self.log = [[term, None]]
            self.first_index = self.last_applied = index
            self.commit_index = max(self.commit_index, index)
            self.restore(message.state)
            self.save()
        self.me.send(leader, AppendAccepted(self.current_term, index))
