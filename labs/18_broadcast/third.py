"""A third solution of lab 18: causal order from FIFO relaying, and total order from agreed timestamps, with calls.

In stages 1 to 3 a node relays its deliveries in order, and a receiver takes those of each sender in that order.
Stage 4 is Skeen's algorithm (Birman and Joseph, "Reliable Communication in the Presence of Failures", ACM TOCS, 1987):
every node proposes a timestamp, and the largest one is final.
"""

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Entry:
    position: int  # in the sender's order of delivery
    key: tuple  # (origin, number)
    payload: Any


@dataclass(frozen=True)
class Propose:
    number: int
    payload: Any


@dataclass(frozen=True)
class Final:
    number: int
    time: int


class Broadcast:
    def __init__(self, me):
        self.me = me
        self.count = 0
        self.delivered = set()
        self.entries = {}  # (sender, position) -> entry
        self.taken = dict.fromkeys(me.peers, 0)
        self.outbox = []  # one broadcast at a time keeps FIFO order
        self.time = 0
        self.proposed = {}  # (origin, number) -> this node's proposal
        self.pending = {}  # (origin, number) -> payload
        self.final = {}  # (origin, number) -> the agreed timestamp

    async def on_request(self, request):
        self.count += 1
        request.reply()
        if request.kind == "broadcast":
            self.deliver((self.me.name, self.count), request.args[0])
            return
        self.outbox.append(Propose(self.count, request.args[0]))
        if len(self.outbox) == 1:
            while self.outbox:
                await self.agree(self.outbox[0])
                del self.outbox[0]

    def on_message(self, sender, message):
        match message:
            case Entry():
                self.take(sender, message)
            case Final():
                self.finish(sender, message)

    def take(self, sender, message):
        self.entries[sender, message.position] = message
        while entry := self.entries.get((sender, self.taken[sender])):
            self.taken[sender] += 1
            self.deliver(entry.key, entry.payload)

    def deliver(self, key, payload):
        if key not in self.delivered:
            self.tell_peers(Entry(len(self.delivered), key, payload))
            self.delivered.add(key)
            self.me.deliver(payload)

    def tell_peers(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)

    async def agree(self, proposal):
        times = await self.me.quorum(proposal, count=len(self.me.nodes()))
        final = Final(proposal.number, max(times.values()))
        self.tell_peers(final)
        self.finish(self.me.name, final)

    def on_call(self, sender, message):
        key = (sender, message.number)
        if key not in self.proposed:
            self.time += 1
            self.proposed[key] = self.time
            self.pending[key] = message.payload
        return self.proposed[key]

    def finish(self, origin, final):
        self.final[origin, final.number] = final.time
        self.time = max(self.time, final.time)
        for key in sorted(self.pending, key=lambda key: (self.final.get(key, self.proposed[key]), key)):
            if key not in self.final:
                break
            self.me.deliver(self.pending.pop(key))
