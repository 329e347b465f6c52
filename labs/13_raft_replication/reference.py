"""The reference solution of lab 13: Raft, on the elections of lab 12.

Ongaro and Ousterhout: "In Search of an Understandable Consensus Algorithm" (USENIX ATC 2014). The names are those of
its figure 2. Each outcome of a request has a message type of its own, and a refused vote gets no reply.
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15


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
    next_index: int  # decremented by one, or to the end of a shorter log


class Log:
    def __init__(self, me):
        self.me = me
        self.majority = len(me.nodes()) // 2 + 1
        # Persistent state. An entry of the log is [term, command], and the first one has the index 1.
        self.current_term, self.voted_for, self.log = me.saved or [0, None, []]
        # Volatile state
        self.commit_index = 0
        self.last_applied = 0
        self.leader = None  # of the current term, if it is known
        self.has_live_leader = False
        self.election, self.votes = None, set()  # ("pre-vote" or "vote", term), and who has granted it
        # Volatile state of a leader
        self.next_index = {}  # follower -> the next entry to send to it
        self.match_index = {}  # follower -> the last entry that it is known to have
        self.waiting = {}  # command -> the requests that wait for its commit

    def save(self):
        self.me.save([self.current_term, self.voted_for, self.log])

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    # Clients and the state machine

    def on_request(self, request):
        command = request.args[0]
        if not self.is_leader():
            request.fail(f"ask {self.leader}")
            return
        self.waiting.setdefault(command, []).append(request)
        if not any(entry[1] == command for entry in self.log):
            self.append(command)
        self.apply()

    def apply(self):
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            _, command = self.log[self.last_applied - 1]
            if command is not None:
                self.me.deliver([self.last_applied, command])
        if self.waiting:
            for index, (_, command) in enumerate(self.log[: self.commit_index], 1):
                for request in self.waiting.pop(command, ()):
                    request.reply(index)

    # Rules for all servers

    def on_message(self, sender, message):
        match message:
            case PreVote():  # it names a future term, which nobody adopts yet
                self.on_pre_vote(sender, message)
            case PreVoteGranted(term):
                self.count_vote(sender, "pre-vote", term)
            case VoteGranted(term):
                self.count_vote(sender, "vote", term)
            case _:
                if message.term > self.current_term:
                    self.set_term(message.term, None)
                if message.term < self.current_term:  # step 1 of AppendEntries and of RequestVote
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
            case AppendAccepted(_, match_index) if self.is_leader():
                self.match_index[sender] = max(self.match_index[sender], match_index)
                self.next_index[sender] = self.match_index[sender] + 1
                self.advance_commit_index()
            case AppendRejected(_, next_index) if self.is_leader() and next_index < self.next_index[sender]:
                self.next_index[sender] = next_index
                self.replicate(sender)

    def set_term(self, term, voted_for):
        if self.is_leader():
            self.has_live_leader = False
            self.reset_election_timer()
        if term > self.current_term:
            self.leader, self.waiting = None, {}
            self.election = None  # a late reply must not count in this term
        self.current_term, self.voted_for = term, voted_for
        self.save()

    def is_leader(self):
        return self.leader == self.me.name

    def last_log(self):
        return self.term_at(len(self.log)), len(self.log)

    # Rules for candidates and voters (section 5.2), with pre-vote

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
        for peer in self.me.peers:
            self.me.send(peer, message)

    def on_pre_vote(self, candidate, message):
        if message.term <= self.current_term:
            self.me.send(candidate, StaleTerm(self.current_term))
        elif not self.has_live_leader and message.last_log >= self.last_log():
            self.me.send(candidate, PreVoteGranted(message.term))

    def on_request_vote(self, candidate, message):
        """Step 2: grant one vote per term, and only to a log that is at least as up to date (section 5.4.1)."""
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
        self.next_index = dict.fromkeys(self.me.peers, len(self.log) + 1)
        self.match_index = dict.fromkeys(self.me.peers, 0)
        self.append(None)  # a no-op entry, whose commit also commits those of earlier terms
        self.send_heartbeats()

    def send_heartbeats(self):
        for peer in self.me.peers:
            self.replicate(peer)
        self.me.timer("heartbeat", HEARTBEAT_S)

    def advance_commit_index(self):
        """Commit what a majority has, but count replicas only for an entry of the current term (section 5.4.2)."""
        index = sorted([len(self.log), *self.match_index.values()])[-self.majority]
        if index > self.commit_index and self.term_at(index) == self.current_term:
            self.commit_index = index
            self.apply()

    def append(self, command):
        self.log.append([self.current_term, command])
        self.save()
        for peer in self.me.peers:
            self.replicate(peer)

    def replicate(self, peer):
        index = self.next_index[peer] - 1
        entries = self.log[index:]
        self.me.send(peer, AppendEntries(self.current_term, index, self.term_at(index), entries, self.commit_index))

    # Rules for followers (section 5.3)

    def on_append_entries(self, leader, message):
        index, entries = message.prev_log_index, message.entries
        # Step 2: the consistency check.
        if index > len(self.log) or self.term_at(index) != message.prev_log_term:
            self.me.send(leader, AppendRejected(self.current_term, min(index, len(self.log) + 1)))
            return
        last_new_index = index + len(entries)
        # Steps 3 and 4: replace conflicting entries, and append new ones.
        # Without a conflict, later entries stay, because this message may be an old one.
        if self.log[index:last_new_index] != entries:
            self.log[index:] = entries
            self.save()
        self.me.send(leader, AppendAccepted(self.current_term, last_new_index))
        # Step 5: entries beyond those of this message may still differ from the leader's.
        self.commit_index = max(self.commit_index, min(message.leader_commit, last_new_index))
        self.apply()
