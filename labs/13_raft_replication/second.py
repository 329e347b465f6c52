"""Another correct solution of lab 13: Multi-Paxos, in which one phase 1 covers all slots of the log.

Lamport: "Paxos Made Simple" (2001), section 3. Unlike in Raft, a node with any log can become the leader. It learns the
accepted commands from the promises, and proposes them again in its own ballot.
"""

from typing import NamedTuple

ELECTION_TIMEOUT_S = 0.5  # the least one; the greatest is twice as long
HEARTBEAT_S = 0.15


class Prepare(NamedTuple):
    ballot: int


class Promise(NamedTuple):
    ballot: int
    log: list


class Accept(NamedTuple):
    ballot: int
    prev_slot: int
    commands: list  # for the slots after prev_slot
    chosen: int


class Accepted(NamedTuple):
    ballot: int
    slot: int  # and all earlier ones


class Reject(NamedTuple):
    promised: int


class Log:
    def __init__(self, me):
        self.me = me
        self.size = len(me.nodes())
        self.first_ballot = sorted(me.nodes()).index(me.name) + 1  # each of the n nodes owns every n-th ballot
        self.promised, self.log = me.saved or [0, []]  # an entry is [ballot, command], and the first slot is 1
        self.leader, self.has_live_leader = None, False
        self.ballot, self.promises = 0, {}
        self.chosen, self.delivered = 0, 0  # the numbers of such slots
        self.accepted_by = {}  # leader: acceptor -> its last slot in this ballot
        self.waiting = {}  # leader: command -> requests

    def save(self):
        self.me.save([self.promised, self.log])

    # Clients and the state machine

    def on_request(self, request):
        if not self.is_leader():
            request.fail(f"ask {self.leader}")
            return
        command = request.args[0]
        self.waiting.setdefault(command, []).append(request)
        if all(entry[1] != command for entry in self.log):
            self.log.append([self.promised, command])
            self.save()
            self.send_accepts()
        self.apply()

    def apply(self):
        while self.delivered < self.chosen:
            self.delivered += 1
            command = self.log[self.delivered - 1][1]
            self.me.deliver([self.delivered, command])
        for slot, (_, command) in enumerate(self.log[: self.chosen], 1):
            for request in self.waiting.pop(command, []):
                request.reply(slot)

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
                self.me.send(sender, Promise(ballot, self.log))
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

    def promise(self, ballot):
        if ballot > self.promised:
            if self.is_leader():
                self.leader, self.has_live_leader = None, False
                self.waiting = {}
                self.reset_election_timer()
            self.promised = ballot
            self.save()

    def become_leader(self):
        """Adopt the newest log. That suffices, because a leader's first Accept carries all that it has adopted."""
        logs = [self.log, *(promise.log for promise in self.promises.values())]
        newest = max(logs, key=lambda log: (log[-1][0], len(log)) if log else (0, 0))
        self.promise(self.ballot)
        self.log = [[self.ballot, command] for _, command in newest]
        self.accepted_by = dict.fromkeys(self.me.peers, 0)
        self.save()
        self.leader, self.has_live_leader = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        self.send_heartbeats()

    # Phase 2

    def send_heartbeats(self):
        self.send_accepts()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def send_accepts(self):
        for peer, slot in self.accepted_by.items():
            commands = [command for _, command in self.log[slot:]]
            self.me.send(peer, Accept(self.promised, slot, commands, self.chosen))

    def on_accept(self, leader, ballot, prev_slot, commands, chosen):
        if prev_slot > len(self.log):
            return
        last_slot = prev_slot + len(commands)
        entries = [[ballot, command] for command in commands]
        entries += [entry for entry in self.log[last_slot:] if entry[0] == ballot]  # this message may be an old one
        if self.log[prev_slot:] != entries:
            self.log[prev_slot:] = entries
            self.save()
        self.me.send(leader, Accepted(ballot, last_slot))
        self.chosen = max(self.chosen, min(chosen, last_slot))
        self.apply()

    def on_accepted(self, acceptor, slot):
        self.accepted_by[acceptor] = max(self.accepted_by[acceptor], slot)
        slots = sorted([len(self.log), *self.accepted_by.values()])
        self.chosen = max(self.chosen, slots[(self.size - 1) // 2])
        self.apply()
