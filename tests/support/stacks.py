"""Protocols that are built from layers, and the flat class that one of them equals."""

from dataclasses import dataclass
from functools import partial
from typing import Any


@dataclass(frozen=True)
class Data:
    origin: str
    number: int
    payload: Any


class BestEffort:
    def broadcast(self, value):
        for node in self.me.nodes():
            self.me.send(node, value)

    def on_message(self, sender, value):
        self.me.deliver(value)


class Reliable:
    def __init__(self, me):
        self.me = me
        self.seen = set()
        self.below = me.use(BestEffort, on_deliver=self.relay)

    def broadcast(self, value):
        self.below.broadcast(value)

    def relay(self, value):
        if value not in self.seen:
            self.seen.add(value)
            self.below.broadcast(value)
            self.me.deliver(value)


class Fifo:
    def __init__(self, me):
        self.me = me
        self.sent = 0
        self.counts = dict.fromkeys(me.nodes(), 0)
        self.held = {}
        self.below = me.use(Reliable, on_deliver=self.hold)

    def on_request(self, request):
        self.sent += 1
        self.below.broadcast(Data(self.me.name, self.sent, request.args[0]))
        request.reply()

    def hold(self, data):
        self.held[data.origin, data.number] = data.payload
        while (key := (data.origin, self.counts[data.origin] + 1)) in self.held:
            self.counts[data.origin] += 1
            self.me.deliver(self.held.pop(key))


class FlatFifo:
    def __init__(self, me):
        self.me = me
        self.sent = 0
        self.counts = dict.fromkeys(me.nodes(), 0)
        self.held = {}
        self.seen = set()

    def on_request(self, request):
        self.sent += 1
        self.broadcast(Data(self.me.name, self.sent, request.args[0]))
        request.reply()

    def broadcast(self, data):
        for node in self.me.nodes():
            self.me.send(node, data)

    def on_message(self, sender, data):
        if data in self.seen:
            return
        self.seen.add(data)
        self.broadcast(data)
        self.held[data.origin, data.number] = data.payload
        while (key := (data.origin, self.counts[data.origin] + 1)) in self.held:
            self.counts[data.origin] += 1
            self.me.deliver(self.held.pop(key))


class Counter:
    """Uses every facility of a node: messages, calls, timers, the saved value and the storage."""

    def __init__(self, me, step=1):
        self.me = me
        self.step = step
        self.count = me.saved or 0
        self.heard = []

    async def on_request(self, request):
        if request.kind == "add":
            self.count += self.step
            self.me.save(self.count)
            self.me.storage["last"] = self.count
            self.me.timer("tell", 0.01)
            return await self.me.quorum("count?", len(self.me.nodes()))
        return [self.count, self.me.storage.get("last"), self.heard]

    def on_call(self, sender, message):
        return self.count

    def on_timer(self, name):
        for peer in self.me.peers:
            self.me.send(peer, (name, self.count))

    def on_message(self, sender, message):
        self.heard.append(message)


class Counters(Counter):
    """A counter with two more as layers. The first argument of a request chooses one of the three."""

    def __init__(self, me):
        super().__init__(me)
        self.tens = me.use(Counter, step=10)
        self.hundreds = me.use(Counter, step=100)

    def on_request(self, request):
        counter = {"own": super(), "tens": self.tens, "hundreds": self.hundreds}[request.args[0]]
        return counter.on_request(request)


class Slot:
    def __init__(self, me):
        self.me = me
        self.links = me.use(BestEffort, on_deliver=me.deliver)

    def on_call(self, sender, message):
        return message + 1


class Slots:
    """Creates a layer for each slot when a client opens that slot."""

    def __init__(self, me):
        self.me = me
        self.slots = {}
        self.got = []

    def open(self, slot):
        if slot not in self.slots:
            self.slots[slot] = self.me.use(Slot, name=slot, on_deliver=partial(self.take, slot))
        return self.slots[slot]

    def take(self, slot, value):
        assert slot in self.slots
        self.got.append((slot, value))

    async def on_request(self, request):
        if request.kind == "read":
            return self.got
        layer = self.open(request.args[0])
        if request.kind == "call":
            return await layer.me.call(self.me.peers[0], 1)
        for value in request.args[1:]:
            layer.links.broadcast(value)
        return "ok"


class EagerSlots(Slots):
    def on_unknown_layer(self, name):
        self.open(name)
