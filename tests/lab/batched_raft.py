"""A correct solution of lab 13 of another design than the reference: the text of the paper's figure 2, with batches.

``Log`` has no pre-vote, sends at most 16 entries at a time, and skips a whole term after a conflict. ``Leader`` solves
lab 12 with the same code, and adds the pre-vote that this lab's requirement of stability needs.
"""

from dataclasses import dataclass

BATCH = 16


@dataclass(frozen=True)
class RequestVote:
    term: int
    last_term: int
    last_index: int


@dataclass(frozen=True)
class Vote:
    term: int
    is_granted: bool


@dataclass(frozen=True)
class Append:
    term: int
    prev_index: int
    prev_term: int
    entries: list
    leader_commit: int


@dataclass(frozen=True)
class Appended:
    term: int
    success: bool
    index: int  # the last index that matches, or the index to try next


@dataclass(frozen=True)
class PreVote:
    term: int  # the sender's current term, not the next one


@dataclass(frozen=True)
class PreVoteReply:
    term: int
    is_granted: bool


class Log:
    heartbeat_s = 0.15

    def __init__(self, me):
        self.me = me
        self.term = me.storage.get("term", 0)
        self.voted_for = me.storage.get("vote")
        self.log = [(0, None), *(entry for key, entry in me.storage.items() if isinstance(key, int))]
        self.role = "follower"
        self.commit_index = 0
        self.votes = set()
        self.next_index, self.match_index = {}, {}
        self.waiting = []

    def set_term(self, term, voted_for):
        self.term, self.voted_for = term, voted_for
        self.me.storage["term"] = term
        self.me.storage["vote"] = voted_for

    def add_entry(self, entry):
        self.me.storage[len(self.log)] = entry
        self.log.append(entry)

    def truncate(self, index):
        while len(self.log) > index:
            self.log.pop()
            self.me.storage.pop(len(self.log), None)

    def is_majority(self, count):
        return 2 * count > len(self.me.nodes())

    def on_start(self):
        self.reset_timer()

    def reset_timer(self):
        self.me.timer("election", self.me.random.uniform(0.5, 1.0))

    def on_timer(self, name):
        if name == "heartbeat" and self.role == "leader":
            self.replicate_all()
        elif name == "election" and self.role != "leader":
            self.start_election()

    def start_election(self):
        self.role, self.votes = "candidate", {self.me.name}
        self.set_term(self.term + 1, self.me.name)
        self.reset_timer()  # for a further election
        for peer in self.me.peers:
            self.me.send(peer, RequestVote(self.term, self.log[-1][0], len(self.log) - 1))

    def on_request(self, request):
        if self.role != "leader":
            request.fail("not the leader")
            return
        commands = [command for _, command in self.log]
        if request.args[0] in commands:
            self.waiting.append((commands.index(request.args[0]), request))
        else:
            self.waiting.append((len(self.log), request))
            self.add_entry((self.term, request.args[0]))
            self.replicate_all()
        self.answer()

    def answer(self):
        for index, request in self.waiting:
            if index <= self.commit_index:
                request.reply(index)
        self.waiting = [(index, request) for index, request in self.waiting if not request.answered]

    def replicate_all(self):
        for peer in self.me.peers:
            self.replicate(peer)
        self.me.timer("heartbeat", self.heartbeat_s)

    def replicate(self, peer):
        prev = self.next_index[peer] - 1
        entries = self.log[prev + 1 : prev + 1 + BATCH]
        self.me.send(peer, Append(self.term, prev, self.log[prev][0], entries, self.commit_index))

    def on_message(self, sender, message):
        if message.term > self.term:
            if self.role == "leader":
                self.reset_timer()
            self.set_term(message.term, None)
            self.role, self.waiting = "follower", []
        match message:
            case RequestVote():
                self.on_request_vote(sender, message)
            case Vote() if self.role == "candidate" and message.term == self.term:
                self.on_vote(sender, message)
            case Append():
                self.on_append(sender, message)
            case Appended() if self.role == "leader" and message.term == self.term:
                self.on_appended(sender, message)

    def on_request_vote(self, candidate, message):
        is_current = message.term == self.term
        is_free = self.voted_for in (None, candidate)
        is_up_to_date = (message.last_term, message.last_index) >= (self.log[-1][0], len(self.log) - 1)
        is_granted = is_current and is_free and is_up_to_date
        if is_granted:
            self.set_term(self.term, candidate)
            self.reset_timer()
        self.me.send(candidate, Vote(self.term, is_granted))

    def on_vote(self, voter, message):
        if message.is_granted:
            self.votes.add(voter)
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next_index = dict.fromkeys(self.me.peers, len(self.log))
            self.match_index = dict.fromkeys(self.me.peers, 0)
            self.add_entry((self.term, None))
            self.replicate_all()

    def on_append(self, leader, message):
        if message.term < self.term:
            self.me.send(leader, Appended(self.term, False, len(self.log)))
            return
        self.role = "follower"  # a candidate gives up
        self.reset_timer()  # the leader is alive
        prev = message.prev_index
        if prev >= len(self.log):
            self.me.send(leader, Appended(self.term, False, len(self.log)))
            return
        if self.log[prev][0] != message.prev_term:
            terms = [term for term, _ in self.log]
            self.me.send(leader, Appended(self.term, False, terms.index(terms[prev])))
            return
        for index, entry in enumerate(message.entries, prev + 1):
            if index < len(self.log) and self.log[index][0] != entry[0]:
                self.truncate(index)
            if index == len(self.log):
                self.add_entry(entry)
        last_new = prev + len(message.entries)
        self.commit(min(message.leader_commit, last_new))
        self.me.send(leader, Appended(self.term, True, last_new))

    def on_appended(self, follower, message):
        if not message.success:
            if self.match_index[follower] < message.index < self.next_index[follower]:
                self.next_index[follower] = message.index
                self.replicate(follower)
        elif message.index > self.match_index[follower]:
            self.match_index[follower] = message.index
            self.next_index[follower] = message.index + 1
            self.advance()
            if self.next_index[follower] < len(self.log):
                self.replicate(follower)

    def advance(self):
        for index in range(len(self.log) - 1, self.commit_index, -1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.is_majority(copies) and self.log[index][0] == self.term:
                self.commit(index)
                self.answer()
                return

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            if (command := self.log[self.commit_index][1]) is not None:
                self.me.deliver([self.commit_index, command])


class Leader(Log):
    heartbeat_s = 0.22  # four followers and their replies make 36 messages per second

    def __init__(self, me):
        super().__init__(me)
        self.leaders = {}  # by term
        self.has_live_leader = False
        self.supporters = set()  # empty unless this node is in a pre-vote

    def on_request(self, request):
        request.reply([self.term, self.me.name if self.role == "leader" else self.leaders.get(self.term)])

    def on_timer(self, name):
        if name == "leader silent":
            self.has_live_leader = False
        elif name == "election" and self.role != "leader":
            self.supporters = {self.me.name}
            self.reset_timer()
            for peer in self.me.peers:
                self.me.send(peer, PreVote(self.term))
        else:
            super().on_timer(name)

    def on_message(self, sender, message):
        if message.term > self.term:
            self.supporters = set()
        super().on_message(sender, message)
        is_current = message.term == self.term
        is_leaderless = self.role != "leader" and not self.has_live_leader
        match message:
            case Append() if is_current:
                self.leaders = {self.term: sender}
                self.has_live_leader = True
                self.supporters = set()
                self.me.timer("leader silent", 0.5)
            case PreVote():
                self.me.send(sender, PreVoteReply(self.term, is_current and is_leaderless))
            case PreVoteReply(is_granted=True) if is_current and is_leaderless and self.supporters:
                self.supporters.add(sender)
                if self.is_majority(len(self.supporters)):
                    self.supporters = set()
                    self.start_election()
