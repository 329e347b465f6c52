"""Another correct solution of lab 05: heartbeat counters, of which the freshest spread by gossip.

After van Renesse, Minsky and Hayden: "A Gossip-Style Failure Detection Service" (1998). Their messages hold all
counters. Here a message holds a few, each with its age, and a node that has only an old counter asks for a newer one.
"""

from typing import NamedTuple

ROUND_S = 0.2
ENTRIES_MAX = 4
SUSPECT_AGE, FAIL_AGE = 9, 18  # the age of a heartbeat, in rounds


class Gossip(NamedTuple):
    entries: dict  # member -> [heartbeat, age]


class Query(NamedTuple):
    member: str


class Watch:
    def __init__(self, me):
        self.me = me
        self.heartbeat = [me.life, 0]  # a restarted node overrides its earlier heartbeats
        self.heartbeats = {peer: [0, 0] for peer in me.peers}
        self.age = dict.fromkeys(me.peers, 0)

    def on_start(self):
        self.me.timer("round", ROUND_S * self.me.random.random())

    def on_request(self, request):
        return [peer for peer in self.me.peers if self.age[peer] < FAIL_AGE]

    def on_timer(self, name):
        self.me.timer("round", ROUND_S)
        self.heartbeat[1] += 1
        for peer in self.me.peers:
            self.age[peer] += 1
            if SUSPECT_AGE <= self.age[peer] < FAIL_AGE:
                self.me.send(peer, Query(peer))
                self.me.send(self.me.random.choice(self.me.peers), Query(peer))
        fresh = sorted(self.me.peers, key=self.age.get)[:ENTRIES_MAX]
        for peer in self.me.random.sample(self.me.peers, min(2, len(self.me.peers))):
            self.me.send(peer, Gossip({other: self.entry(other) for other in [self.me.name, *fresh]}))

    def on_message(self, sender, message):
        match message:
            case Query(member):
                self.me.send(sender, Gossip({member: self.entry(member)}))
            case Gossip(entries):
                for member, (heartbeat, age) in entries.items():
                    if member != self.me.name and heartbeat > self.heartbeats[member]:
                        self.heartbeats[member] = heartbeat
                        self.age[member] = age

    def entry(self, name):
        return [self.heartbeat, 0] if name == self.me.name else [self.heartbeats[name], self.age[name]]
