"""Another correct solution of lab 05: each node probes all others in turn, at a fixed rate, and does not gossip.

Each node must therefore detect a crash by itself, which takes longer in a larger cluster.
"""

from typing import NamedTuple

ROUND_S = 0.25
PROBES = 3
SILENT_MAX = 8  # rounds without an ack


class Ping(NamedTuple):
    path: list  # the nodes through which the ack returns, last to first


class PingReq(NamedTuple):
    target: str


class Ack(NamedTuple):
    target: str
    path: list


class Watch:
    def __init__(self, me):
        self.me = me
        self.silent = dict.fromkeys(me.peers, 0)
        self.next_target = 0
        me.timer("round", ROUND_S)

    def on_request(self, request):
        return [peer for peer in self.me.peers if self.silent[peer] < SILENT_MAX]

    def on_timer(self, name):
        self.me.timer("round", ROUND_S)
        suspects = [peer for peer, rounds in self.silent.items() if 0 < rounds < SILENT_MAX]
        for _ in range(min(PROBES, len(self.me.peers))):
            peer = self.me.peers[self.next_target % len(self.me.peers)]
            self.next_target += 1
            if peer not in suspects:
                self.silent[peer] += 1
                self.me.send(peer, Ping([self.me.name]))
        for peer in suspects:
            self.silent[peer] += 1
            self.me.send(peer, Ping([self.me.name]))
            for helper in self.me.random.sample(self.me.peers, min(3, len(self.me.peers))):
                if helper != peer:
                    self.me.send(helper, PingReq(peer))

    def on_message(self, sender, message):
        self.silent[sender] = 0
        match message:
            case PingReq(target):
                self.me.send(target, Ping([sender, self.me.name]))
            case Ping(path):
                self.me.send(path[-1], Ack(self.me.name, path[:-1]))
            case Ack(target, path):
                self.silent[target] = 0
                if path:
                    self.me.send(path[-1], Ack(target, path[:-1]))
