"""The reference solution of lab 05: probes, suspicions and their refutation.

Das, Gupta, Motivala: "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (DSN 2002).
"""

from typing import NamedTuple

PERIOD_S = 0.25
PROBES = 2  # new targets in each protocol period
INDIRECT_PROBES = 2  # the paper's k
SUSPECT_AFTER = 3  # periods without an ack
SUSPICION_TIMEOUT_S = 1.5
RETRANSMITS = 8  # messages on which a node piggybacks each update
PIGGYBACKED_MAX = 4
ALIVE, SUSPECT, DEAD = 0, 1, 2


class Ping(NamedTuple):
    incarnation: int  # of the sender
    updates: list  # [name, incarnation, state] each
    requester: str | None = None  # the node whose PingReq has caused this ping


class Ack(NamedTuple):
    incarnation: int
    updates: list
    requester: str | None


class PingReq(NamedTuple):
    incarnation: int
    updates: list
    target: str


class IndirectAck(NamedTuple):
    incarnation: int
    updates: list
    target: str
    target_incarnation: int


class Watch:
    def __init__(self, me):
        self.me = me
        self.incarnation = 0  # only this node raises it, to refute a suspicion
        self.members = {peer: [0, ALIVE] for peer in me.peers}  # a greater [incarnation, state] overrides a lesser one
        self.retransmits = {}  # member -> how often its latest update is still piggybacked
        self.unacked = {}  # target of a probe -> periods without an ack
        self.probe_order = []

    def on_start(self):
        self.me.timer("period", PERIOD_S * self.me.random.random())

    def on_request(self, request):  # "alive"
        request.reply([self.me.name] + [peer for peer, [_, state] in self.members.items() if state != DEAD])

    # Failure detection

    def on_timer(self, name):
        if name == "period":
            self.me.timer("period", PERIOD_S)
            self.probe()
        elif self.members[name][1] == SUSPECT:
            self.update(name, self.members[name][0], DEAD)

    def probe(self):
        for _ in range(PROBES):  # round-robin, in a new random order for each pass
            self.probe_order = self.probe_order or self.me.random.sample(self.me.peers, len(self.me.peers))
            self.unacked.setdefault(self.probe_order.pop(), 0)
        for peer, periods in list(self.unacked.items()):
            self.unacked[peer] += 1
            self.send(peer, Ping)
            if self.members[peer][1] == DEAD:
                del self.unacked[peer]
            elif periods > 0:  # perhaps only the direct link has failed
                for helper in self.me.random.sample(self.me.peers, INDIRECT_PROBES):
                    self.send(helper, PingReq, peer)
            if periods == SUSPECT_AFTER:
                self.update(peer, self.members[peer][0], SUSPECT)

    def on_message(self, sender, message):
        for update in message.updates:
            self.update(*update)
        self.mark_alive(sender, message.incarnation)
        match message:
            case Ping(requester=requester):
                self.send(sender, Ack, requester)
            case PingReq(target=target) if target != self.me.name:
                self.send(target, Ping, sender)
            case Ack(requester=requester) if requester:
                self.send(requester, IndirectAck, sender, message.incarnation)
            case IndirectAck():
                self.mark_alive(message.target, message.target_incarnation)

    def mark_alive(self, name, incarnation):
        self.update(name, incarnation, ALIVE)
        if self.members[name][1] == ALIVE:
            self.unacked.pop(name, None)

    # Suspicion and infection-style dissemination

    def update(self, name, incarnation, state):
        if name == self.me.name:
            if state != ALIVE and incarnation >= self.incarnation:
                self.incarnation = incarnation + 1
        elif [incarnation, state] > self.members[name]:
            self.members[name] = [incarnation, state]
            self.retransmits[name] = RETRANSMITS
            if state == SUSPECT:
                self.unacked.setdefault(name, 0)
                self.me.timer(name, SUSPICION_TIMEOUT_S)

    def send(self, to, message_type, *fields):
        """Piggyback the newest updates, and the receiver's own entry so that it can refute a suspicion."""
        newest = sorted(self.retransmits, key=self.retransmits.get)[-PIGGYBACKED_MAX:]
        for name in newest:
            self.retransmits[name] -= 1
            if not self.retransmits[name]:
                del self.retransmits[name]
        updates = [[name, *self.members[name]] for name in [to, *newest]]
        self.me.send(to, message_type(self.incarnation, updates, *fields))
