"""Another correct solution of lab 15: Multi-Paxos with one open slot at a time, which needs no log.

Lamport: "Paxos Made Simple" (2001). A node keeps its state machine, and at most one accepted batch of commands. The
leader proposes the next batch when a majority has accepted the previous one. A node that lags gets a snapshot.
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15


class Prepare(NamedTuple):
    ballot: int


class Promise(NamedTuple):
    ballot: int
    chosen: int
    snapshot: list
    accepted: list | None


class Accept(NamedTuple):
    ballot: int
    chosen: int
    batch: list | None  # for the next slot, or None in a heartbeat
    snapshot: list | None


class Accepted(NamedTuple):
    ballot: int
    slot: int


class Reject(NamedTuple):
    promised: int


class SnapshotRequest(NamedTuple):
    ballot: int


class Store:
    def __init__(self, me):
        self.me = me
        self.size = len(me.nodes())
        self.first_ballot = sorted(me.nodes()).index(me.name) + 1  # each of the n nodes owns every n-th ballot
        # The state machine has executed the first `chosen` slots. `accepted` is [ballot, batch] for the next, or None.
        self.promised, self.chosen, snapshot, self.accepted = me.saved or [0, 0, [{}, {}], None]
        self.restore(snapshot)
        self.leader, self.has_live_leader = None, False
        self.ballot, self.promises = 0, {}
        self.votes = set()  # leader: the acceptors of its latest batch
        self.waiting = []  # leader: requests

    def save(self):
        self.me.save([self.promised, self.chosen, self.snapshot(), self.accepted])

    # Clients and the state machine

    def on_request(self, request):
        if request.kind == "totals":
            request.reply(self.totals)
        elif not self.is_leader():
            request.fail(f"ask {self.leader}")
        else:
            self.waiting.append(request)
            self.serve_requests()

    def serve_requests(self):
        """Reply to the requests that were executed, and propose the others if no slot is open."""
        for request in self.waiting[:]:
            client, number, *_ = request.args
            if self.last_number(client) >= number:
                self.waiting.remove(request)
                request.reply(self.sessions[client][1])
        if self.waiting and self.accepted is None:
            self.propose(list(dict.fromkeys(request.args for request in self.waiting)))

    def snapshot(self):
        return [self.totals, self.sessions]

    def restore(self, snapshot):
        self.totals, self.sessions = snapshot

    def last_number(self, client):
        return self.sessions.get(client, [0])[0]

    def execute(self, client, number, key, amount):
        if number > self.last_number(client):
            self.totals[key] = self.totals.get(key, 0) + amount
            self.sessions[client] = [number, self.totals[key]]

    # Phase 1, which also elects the leader

    def is_leader(self):
        return self.leader == self.me.name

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
        elif self.is_leader():
            self.send_heartbeats()

    def start_ballot(self):
        self.ballot, self.promises = self.first_ballot, {}
        while self.ballot <= self.promised:
            self.ballot += self.size
        for peer in self.me.peers:
            self.me.send(peer, Prepare(self.ballot))
        self.reset_election_timer()

    def on_message(self, sender, message):
        match message:
            case Prepare(ballot) if ballot > self.promised and (not self.has_live_leader or self.leader == sender):
                self.promise(ballot)
                self.me.send(sender, Promise(ballot, self.chosen, self.snapshot(), self.accepted))
            case Promise(ballot) if ballot == self.ballot > self.promised:
                self.promises[sender] = message
                if len(self.promises) >= self.size // 2:  # this node's own promise completes the majority
                    self.become_leader()
            case Accept(ballot) if ballot < self.promised:
                self.me.send(sender, Reject(self.promised))
            case Accept(ballot):
                self.promise(ballot)
                self.leader, self.has_live_leader = sender, True
                self.me.timer("leader silent", ELECTION_TIMEOUT_S)
                self.reset_election_timer()
                self.on_accept(sender, *message)
            case Accepted(ballot, slot) if self.is_leader() and ballot == self.promised:
                self.on_accepted(sender, slot)
            case Reject(promised) if promised > self.promised:
                self.promise(promised)
                self.start_ballot()
            case SnapshotRequest(ballot) if self.is_leader() and ballot == self.promised:
                self.send_accept(sender, self.snapshot())

    def promise(self, ballot):
        if ballot > self.promised:
            if self.is_leader():
                self.leader, self.has_live_leader = None, False
                self.waiting = []
                self.reset_election_timer()
            self.promised = ballot
            self.save()

    def become_leader(self):
        """Adopt the newest state, and for the next slot the batch of the highest ballot, which may be chosen."""
        promises = [Promise(self.ballot, self.chosen, self.snapshot(), self.accepted), *self.promises.values()]
        newest = max(promises, key=lambda promise: promise.chosen)
        proposals = [promise.accepted for promise in promises if promise.accepted and promise.chosen == newest.chosen]
        self.promise(self.ballot)
        self.install(newest.chosen, newest.snapshot)
        if proposals:
            _, batch = max(proposals, key=lambda proposal: proposal[0])
            self.accepted = [self.ballot, batch]
        self.votes = {self.me.name}
        self.save()
        self.leader, self.has_live_leader = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        self.send_heartbeats()

    # Phase 2

    def send_heartbeats(self):
        self.send_accepts()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def propose(self, batch):
        self.accepted, self.votes = [self.promised, batch], {self.me.name}
        self.save()
        self.send_accepts()

    def send_accepts(self):
        for peer in self.me.peers:
            self.send_accept(peer)

    def send_accept(self, peer, snapshot=None):
        batch = self.accepted and self.accepted[1]
        self.me.send(peer, Accept(self.promised, self.chosen, batch, snapshot))

    def on_accept(self, leader, ballot, chosen, batch, snapshot):
        if self.accepted and self.accepted[0] == ballot and self.chosen + 1 == chosen:
            self.apply()  # this leader has moved on, so its previous batch is chosen
        if chosen > self.chosen:
            if snapshot is None:
                self.me.send(leader, SnapshotRequest(ballot))
                return
            self.install(chosen, snapshot)
        if chosen == self.chosen and batch:
            if self.accepted != [ballot, batch]:
                self.accepted = [ballot, batch]
                self.save()
            self.me.send(leader, Accepted(ballot, chosen + 1))

    def on_accepted(self, acceptor, slot):
        if self.accepted and slot == self.chosen + 1:
            self.votes.add(acceptor)
            if len(self.votes) > self.size // 2:
                self.apply()
                self.serve_requests()

    def apply(self):
        for command in self.accepted[1]:
            self.execute(*command)
        self.chosen += 1
        self.accepted = None

    def install(self, chosen, snapshot):
        self.chosen, self.accepted = chosen, None
        self.restore(snapshot)
