"""Another correct solution of lab 05: each node probes all others in turn, at a fixed rate, and does not gossip.

Each node must therefore detect a crash by itself, which takes longer in a larger cluster.
"""

from typing import NamedTuple

ROUND_S = 0.25
PROBES = 3
INDIRECT_PROBES = 3
SILENT_MAX = 8  # rounds without an ack


class Ping(NamedTuple):
    """A node other than the target forwards it, and also the ack."""

    origin: str
    target: str


class Ack(NamedTuple):
    origin: str
    target: str


class Watch:
    def __init__(self, me):
        self.me = me
        self.silent = dict.fromkeys(me.peers, 0)
        self.probe_order = list(me.peers)
        me.timer("round", ROUND_S)

    def on_request(self, request):
        return [peer for peer in self.me.peers if self.silent[peer] < SILENT_MAX]

    def on_timer(self, name):
        self.me.timer("round", ROUND_S)
        targets = self.probe_order[:PROBES]
        self.probe_order = self.probe_order[PROBES:] + targets
        for peer in self.me.peers:
            if 0 < self.silent[peer] < SILENT_MAX:
                self.probe(peer, [peer, *self.me.random.choices(self.me.peers, k=INDIRECT_PROBES)])
            elif peer in targets:
                self.probe(peer, [peer])

    def probe(self, target, first_hops):
        self.silent[target] += 1
        for hop in first_hops:
            self.me.send(hop, Ping(self.me.name, target))

    def on_message(self, sender, message):
        match message:
            case Ping(origin, target) if target == self.me.name:
                self.me.send(sender, Ack(origin, target))
            case Ping(_, target):
                self.me.send(target, message)
            case Ack(origin, target) if origin == self.me.name:
                self.silent[target] = 0
            case Ack(origin, _):
                self.me.send(origin, message)
