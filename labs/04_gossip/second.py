"""Another correct solution of lab 04: a relay node collects the texts, and broadcasts them in batches.

A node fails over to the next relay if it gets no acknowledgement. Anti-entropy repairs lost broadcasts.
"""

from typing import NamedTuple

TICK_S = 0.2
ANTI_ENTROPY_S = 1.0
RETRY_TICKS = 4
FAILOVER_TICKS = 8


class Submit(NamedTuple):
    texts: dict


class Ack(NamedTuple):
    ids: list


class Push(NamedTuple):
    texts: dict


class Digest(NamedTuple):
    counts: dict  # origin -> the number of its texts that the sender has


def origin_of(id):
    return id.partition("-")[0]


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}  # ID -> text
        self.seq = 0
        self.unacked = {}  # this node's texts that no relay has acknowledged
        self.batch = {}  # the next broadcast of this node as a relay
        self.nodes = sorted(me.nodes())
        self.failovers = 0
        self.silent_ticks = 0
        me.timer("tick", TICK_S)
        me.timer("anti-entropy", ANTI_ENTROPY_S * (0.5 + me.random.random()))

    def on_request(self, request):
        if request.kind == "heard":
            request.reply(list(self.texts.values()))
            return
        self.seq += 1
        id = f"{self.me.name}-{self.seq}"
        self.texts[id] = self.unacked[id] = request.args[0]
        request.reply()

    def on_timer(self, name):
        if name == "anti-entropy":
            self.me.timer("anti-entropy", ANTI_ENTROPY_S)
            self.me.send(self.me.random.choice(self.me.peers), Digest(self.counts()))
            return
        self.me.timer("tick", TICK_S)
        if self.batch:
            for peer in self.me.peers:
                self.me.send(peer, Push(self.batch))
            self.batch = {}
        if self.unacked:
            self.submit()

    def submit(self):
        relay = self.nodes[self.failovers % len(self.nodes)]
        if relay == self.me.name:
            self.batch.update(self.unacked)
            self.unacked = {}
        elif self.silent_ticks % RETRY_TICKS == 0:
            self.me.send(relay, Submit(self.unacked))
        self.silent_ticks += 1
        if self.silent_ticks == FAILOVER_TICKS:
            self.failovers += 1
            self.silent_ticks = 0

    def on_message(self, sender, message):
        match message:
            case Submit(texts):
                new = {id: text for id, text in texts.items() if id not in self.texts}
                self.texts.update(new)
                self.batch.update(new)
                self.me.send(sender, Ack(list(texts)))
            case Ack(ids):
                self.silent_ticks = 0
                for id in ids:
                    self.unacked.pop(id, None)
            case Push(texts):
                self.texts.update(texts)
            case Digest(counts):
                origins = {origin for origin, count in self.counts().items() if count > counts.get(origin, 0)}
                if origins:
                    self.me.send(
                        sender, Push({id: text for id, text in self.texts.items() if origin_of(id) in origins})
                    )

    def counts(self):
        counts = {}
        for origin in map(origin_of, self.texts):
            counts[origin] = counts.get(origin, 0) + 1
        return counts
