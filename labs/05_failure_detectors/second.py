"""Another correct solution of lab 05: each node probes all others in turn, at a fixed rate, and spreads no news.

Each node must therefore detect a crash by itself, which takes longer in a larger cluster.
"""

ROUND_S = 0.25
AT_ONCE = 3
SILENT_MAX = 8  # rounds without an answer


class Watch:
    def __init__(self, me):
        self.me = me
        self.silent = dict.fromkeys(me.peers, 0)
        self.next = 0
        me.timer("round", ROUND_S)

    def on_request(self, request):
        return [peer for peer in self.me.peers if self.silent[peer] < SILENT_MAX]

    def on_timer(self, name):
        self.me.timer("round", ROUND_S)
        doubtful = [peer for peer, rounds in self.silent.items() if 0 < rounds < SILENT_MAX]
        for _ in range(min(AT_ONCE, len(self.me.peers))):
            peer = self.me.peers[self.next % len(self.me.peers)]
            self.next += 1
            if peer not in doubtful:
                self.silent[peer] += 1
                self.me.send(peer, {"type": "hello", "way": [self.me.name]})
        for peer in doubtful:
            self.silent[peer] += 1
            self.me.send(peer, {"type": "hello", "way": [self.me.name]})
            for other in self.me.random.sample(self.me.peers, min(3, len(self.me.peers))):
                if other != peer:
                    self.me.send(other, {"type": "pass on", "way": [self.me.name], "to": peer})

    def on_message(self, sender, message):
        """``way``: the nodes that the answer has to go back through."""
        self.silent[sender] = 0
        kind, way = message["type"], message["way"]
        if kind == "pass on":
            self.me.send(message["to"], {"type": "hello", "way": [*way, self.me.name]})
        elif kind == "hello":
            self.me.send(way[-1], {"type": "here", "way": way[:-1], "who": self.me.name})
        else:
            self.silent[message["who"]] = 0
            if way:
                self.me.send(way[-1], {"type": "here", "way": way[:-1], "who": message["who"]})
