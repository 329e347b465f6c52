"""Another correct solution of lab 12: every node has terms of its own, so that no vote need be remembered.

Lamport: "Paxos Made Simple" (2001), section 2.2: a ballot belongs to one node, and a node that has promised a ballot
ignores lower ones. Node number k of n owns the terms k, n + k, 2n + k, ...
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15


class Prepare(NamedTuple):
    ballot: int


class Promise(NamedTuple):
    ballot: int


class Heartbeat(NamedTuple):
    ballot: int


class Reject(NamedTuple):
    promised: int


class Leader:
    def __init__(self, me):
        self.me = me
        self.size = len(me.nodes())
        self.first_ballot = sorted(me.nodes()).index(me.name) + 1  # each of the n nodes owns every n-th ballot
        self.promised = me.saved or 0
        self.term, self.leader = 0, None  # the latest ballot that is known to have won, and its owner
        self.has_live_leader = False
        self.ballot, self.promises = 0, set()

    def on_request(self, request):
        request.reply([self.term, self.leader])

    def on_start(self):
        self.reset_election_timer()

    def reset_election_timer(self):
        self.me.timer("election", ELECTION_TIMEOUT_S * (1 + self.me.random.random()))

    def on_timer(self, name):
        if name == "leader silent":
            self.has_live_leader = False
        elif name == "election":
            self.leader = None
            self.start_ballot()
        elif self.leader == self.me.name and self.term == self.promised:
            self.send_heartbeats()

    def start_ballot(self):
        self.ballot, self.promises = self.first_ballot, set()
        while self.ballot <= self.promised:
            self.ballot += self.size
        for peer in self.me.peers:
            self.me.send(peer, Prepare(self.ballot))
        self.reset_election_timer()

    def send_heartbeats(self):
        self.me.cancel("election")
        for peer in self.me.peers:
            self.me.send(peer, Heartbeat(self.term))
        self.me.timer("heartbeat", HEARTBEAT_S)

    def on_message(self, sender, message):
        match message:
            case Prepare(ballot) if ballot > self.promised:
                has_leader = self.has_live_leader or self.leader == self.me.name
                if not has_leader or self.leader == sender:
                    self.promise(ballot)
                    self.me.send(sender, Promise(ballot))
            case Promise(ballot) if ballot == self.ballot and ballot > self.promised:
                self.promises.add(sender)
                if len(self.promises) >= self.size // 2:  # this node's own promise completes the majority
                    self.promise(ballot)
                    self.term, self.leader = ballot, self.me.name
                    self.send_heartbeats()
            case Heartbeat(ballot) if ballot < self.promised:
                self.me.send(sender, Reject(self.promised))
            case Heartbeat(ballot):
                self.promise(ballot)
                self.term, self.leader = ballot, sender
                self.has_live_leader = True
                self.me.timer("leader silent", ELECTION_TIMEOUT_S)
                self.reset_election_timer()
            case Reject(promised) if promised > self.promised:
                self.promise(promised)
                self.start_ballot()

    def promise(self, ballot):
        if ballot > self.promised:
            self.promised = ballot
            self.me.save(ballot)
