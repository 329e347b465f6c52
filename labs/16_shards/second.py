"""Another correct solution of lab 16: the Multi-Paxos of lab 15's `second.py`, and the new group pulls the shard.

The new group commits that it expects a shard, and asks the other nodes for it. The old group commits its release, and
keeps a copy until the shard returns. It can therefore answer a repeated pull, and needs no acknowledgement.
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


class PullShard(NamedTuple):
    number: int
    shard: str


class InstallShard(NamedTuple):
    number: int
    shard: str
    content: list


class StateMachine:
    """The replicated state of a group. Its commands are idempotent, and a shard's content is [totals, sessions]."""

    def __init__(self, is_first, shards, last_move, released):
        self.is_first = is_first  # whether this group began with all shards
        self.shards, self.last_move, self.released = shards, last_move, released
        self.incoming = {
            shard: number for shard, number in last_move.items() if shard not in shards and shard not in released
        }

    def snapshot(self):
        return [self.shards, self.last_move, self.released]

    def owns(self, shard):
        return shard in self.shards or (self.is_first and shard not in self.last_move)

    def session(self, client, shard):
        return self.shards.get(shard, [{}, {}])[1].get(client, [0, 0])

    def add(self, client, number, key, amount):
        if self.owns(key[0]) and number > self.session(client, key[0])[0]:
            totals, sessions = self.shards.setdefault(key[0], [{}, {}])
            totals[key] = totals.get(key, 0) + amount
            sessions[client] = [number, totals[key]]

    def expect(self, number, shard):
        if number > self.last_move.get(shard, 0):
            if self.owns(shard):
                self.shards.setdefault(shard, [{}, {}])
            else:
                self.released.pop(shard, None)
                self.incoming[shard] = number
            self.last_move[shard] = number

    def release(self, number, shard):
        if number > self.last_move.get(shard, 0) and self.owns(shard):
            self.released[shard] = self.shards.pop(shard, [{}, {}])
            self.last_move[shard] = number

    def install(self, number, shard, content):
        if self.incoming.get(shard) == number:
            del self.incoming[shard]
            self.shards[shard] = [dict(part) for part in content]


class Store:
    def __init__(self, me):
        self.me = me
        names = sorted(me.nodes())
        self.groups = dict(enumerate((names[first : first + 3] for first in range(0, len(names), 3)), 1))
        self.group = names.index(me.name) // 3 + 1
        self.replicas = self.groups[self.group]
        self.peers = [name for name in self.replicas if name != me.name]
        self.outsiders = [name for name in names if name not in self.replicas]
        self.size = len(self.replicas)
        self.first_ballot = self.replicas.index(me.name) + 1  # each of the n nodes owns every n-th ballot
        # The state machine has executed the first `chosen` slots. `accepted` is [ballot, batch] for the next, or None.
        self.promised, self.chosen, snapshot, self.accepted = me.saved or [0, 0, [{}, {}, {}], None]
        self.restore(snapshot)
        self.leader, self.has_live_leader = None, False
        self.ballot, self.promises = 0, {}
        self.votes = set()  # leader: the acceptors of its latest batch
        self.waiting = []  # leader: requests
        self.migrations = []  # leader: commands for the next batch that another group has caused

    def save(self):
        self.me.save([self.promised, self.chosen, self.snapshot(), self.accepted])

    # Clients and the state machine

    def on_request(self, request):
        if request.kind == "totals":
            request.reply({key: total for totals, _ in self.state.shards.values() for key, total in totals.items()})
        elif not self.is_leader():
            request.fail(f"ask {self.leader}")
        else:
            self.waiting.append(request)
            self.serve_requests()

    def serve_requests(self):
        """Reply to the requests that are finished, and propose the others if no slot is open."""
        batch = []
        for request in self.waiting[:]:
            serve = self.serve_move if request.kind == "move" else self.serve_add
            command = serve(request, *request.args)
            if command and command not in batch:
                batch.append(command)
        if self.accepted is None and (batch or self.migrations):
            self.propose(batch + self.migrations)
            self.migrations = []

    def serve_add(self, request, client, number, key, amount):
        """Finish a request, or return the command that it needs."""
        last_number, total = self.state.session(client, key[0])
        if not self.state.owns(key[0]):
            request.fail("another group has this shard")
        elif last_number >= number:
            request.reply(total)
        else:
            return ["add", client, number, key, amount]
        self.waiting.remove(request)
        return None

    def serve_move(self, request, number, shard, group):
        if group != self.group:
            request.fail("another group has this shard")
        elif self.state.owns(shard) and self.state.last_move.get(shard, 0) >= number:
            request.reply(True)
        elif shard in self.state.incoming:
            return None
        else:
            return ["expect", number, shard]
        self.waiting.remove(request)
        return None

    def snapshot(self):
        return self.state.snapshot()

    def restore(self, snapshot):
        self.state = StateMachine(self.group == 1, *snapshot)

    def execute(self, kind, *arguments):
        getattr(self.state, kind)(*arguments)

    # Shard migration, between the leaders of two groups

    def pull_shards(self):
        for shard, number in self.state.incoming.items():
            for node in self.outsiders:
                self.me.send(node, PullShard(number, shard))

    def on_pull_shard(self, sender, number, shard):
        last_move = self.state.last_move.get(shard, 0)
        if number == last_move and shard in self.state.released:
            self.me.send(sender, InstallShard(number, shard, self.state.released[shard]))
        elif number > last_move and self.state.owns(shard):
            self.enqueue(["release", number, shard])

    def enqueue(self, command):
        if command not in self.migrations:
            self.migrations.append(command)
            self.serve_requests()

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
        for peer in self.peers:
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
            case PullShard(number, shard) if self.is_leader():
                self.on_pull_shard(sender, number, shard)
            case InstallShard(number, shard, content) if self.is_leader() and self.state.incoming.get(shard) == number:
                self.enqueue(["install", number, shard, content])

    def promise(self, ballot):
        if ballot > self.promised:
            if self.is_leader():
                self.leader, self.has_live_leader = None, False
                self.waiting, self.migrations = [], []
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
        self.pull_shards()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def propose(self, batch):
        self.accepted, self.votes = [self.promised, batch], {self.me.name}
        self.save()
        self.send_accepts()

    def send_accepts(self):
        for peer in self.peers:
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
