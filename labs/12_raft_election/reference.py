"""The reference solution of lab 12: Raft's leader election, with pre-vote.

Ongaro and Ousterhout: "In Search of an Understandable Consensus Algorithm" (USENIX ATC 2014), section 5.2 and figure 2.
Pre-vote keeps a returning node from deposing a working leader: Ongaro's thesis (2014), section 9.6.
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15


class PreVote(NamedTuple):
    term: int


class PreVoteGranted(NamedTuple):
    term: int


class RequestVote(NamedTuple):
    term: int


class VoteGranted(NamedTuple):
    term: int


class StaleTerm(NamedTuple):
    term: int


class Heartbeat(NamedTuple):
    """The paper's AppendEntries without entries."""

    term: int


class Leader:
    term = property(lambda self: self.current_term)  # a short name, for scripts that inspect the nodes

    def __init__(self, me):
        self.me = me
        self.majority = len(me.nodes()) // 2 + 1
        # Persistent state
        self.current_term, self.voted_for = me.saved or [0, None]
        # Volatile state
        self.leader = None  # of the current term, if it is known
        self.has_live_leader = False
        self.election = None  # ("pre-vote" or "vote", term)
        self.votes = set()

    def on_request(self, request):
        request.reply([self.current_term, self.leader])

    def set_term(self, term, voted_for):
        self.current_term, self.voted_for = term, voted_for
        self.me.save([term, voted_for])

    def is_leader(self):
        return self.leader == self.me.name

    # Rules for all servers

    def on_message(self, sender, message):
        match message:
            case PreVote(term):  # it names a future term, which nobody adopts yet
                self.on_pre_vote(sender, term)
            case PreVoteGranted(term):
                self.count_vote(sender, "pre-vote", term)
            case VoteGranted(term):
                self.count_vote(sender, "vote", term)
            case _:
                if message.term > self.current_term:
                    self.step_down(message.term)
                if message.term < self.current_term:
                    self.me.send(sender, StaleTerm(self.current_term))
                else:
                    self.on_current_message(sender, message)

    def step_down(self, term):
        self.set_term(term, None)
        self.election = None  # a late reply must not count in this term
        if self.is_leader():
            self.has_live_leader = False
            self.reset_election_timer()
        self.leader = None

    def on_start(self):
        self.reset_election_timer()

    def reset_election_timer(self):
        self.me.timer("election", ELECTION_TIMEOUT_S * (1 + self.me.random.random()))

    def on_timer(self, name):
        if name == "leader silent":
            self.has_live_leader = False
        elif name == "election":
            self.leader = None
            self.start_election("pre-vote", PreVote(self.current_term + 1))
            self.reset_election_timer()
        elif self.is_leader():
            self.send_heartbeats()

    # Rules for followers

    def on_pre_vote(self, candidate, term):
        if term <= self.current_term:
            self.me.send(candidate, StaleTerm(self.current_term))
        elif not self.has_live_leader:
            self.me.send(candidate, PreVoteGranted(term))

    def on_current_message(self, sender, message):
        match message:
            case RequestVote(term) if self.voted_for in (None, sender):
                self.set_term(term, sender)
                self.me.send(sender, VoteGranted(term))
                self.reset_election_timer()
            case Heartbeat():
                self.leader, self.has_live_leader = sender, True
                self.me.timer("leader silent", ELECTION_TIMEOUT_S)
                self.reset_election_timer()

    # Rules for candidates

    def start_election(self, phase, message):
        self.election, self.votes = (phase, message.term), {self.me.name}
        for peer in self.me.peers:
            self.me.send(peer, message)

    def count_vote(self, voter, phase, term):
        if (phase, term) != self.election:
            return
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.election = None
            if phase == "vote":
                self.become_leader()
            elif term > self.current_term:
                self.leader = None  # a heartbeat may have arrived during the pre-vote
                self.become_candidate(term)

    def become_candidate(self, term):
        self.set_term(term, self.me.name)
        self.start_election("vote", RequestVote(term))

    # Rules for leaders

    def become_leader(self):
        self.leader, self.has_live_leader = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        self.send_heartbeats()

    def send_heartbeats(self):
        for peer in self.me.peers:
            self.me.send(peer, Heartbeat(self.current_term))
        self.me.timer("heartbeat", HEARTBEAT_S)
