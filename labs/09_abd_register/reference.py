"""The reference solution of lab 09: the ABD register, for several writers.

Attiya, Bar-Noy and Dolev: "Sharing Memory Robustly in Message-Passing Systems" (JACM 42(1), 1995). Every operation has
two phases: it queries a majority for the newest version, and then stores a value on a majority.
"""

from typing import NamedTuple

INITIAL = [[0, ""], None]  # a copy is [version, value], and a version is [counter, ID of the write]
RETRY_S = 0.2


class Query(NamedTuple):
    id: str  # of the phase
    key: str


class QueryReply(NamedTuple):
    id: str
    copy: list


class Store(NamedTuple):
    id: str
    key: str
    copy: list


class StoreAck(NamedTuple):
    id: str


class Register:
    def __init__(self, me):
        self.me = me
        self.majority = len(me.nodes()) // 2 + 1
        self.copies = me.saved or {}
        self.phases = {}  # ID -> the request, the phase's message, and the replies by node
        self.count = 0

    def on_message(self, sender, message):
        match message:
            case Query(id, key):
                self.me.send(sender, QueryReply(id, self.copies.get(key, INITIAL)))
            case Store(id, key, copy):
                if copy[0] > self.copies.get(key, INITIAL)[0]:
                    self.copies[key] = copy
                    self.me.save(self.copies)
                self.me.send(sender, StoreAck(id))
            case QueryReply(id, copy) if id in self.phases:
                self.count_reply(sender, id, copy)
            case StoreAck(id) if id in self.phases:
                self.count_reply(sender, id, None)

    def on_request(self, request):
        self.count += 1
        id = f"{self.me.name}.{self.me.life}.{self.count}"
        self.start_phase(request, Query(id, request.args[0]))

    def start_phase(self, request, message):
        self.phases[message.id] = (request, message, {})
        self.on_timer(message.id)

    def on_timer(self, id):
        """Send a phase's message to every replica that has not replied, including this one."""
        if id in self.phases:
            _, message, replies = self.phases[id]
            for node in [self.me.name, *self.me.peers]:
                if node not in replies:
                    self.me.send(node, message)
            self.me.timer(id, RETRY_S)

    def count_reply(self, sender, id, copy):
        request, message, replies = self.phases[id]
        replies[sender] = copy
        if len(replies) >= self.majority:
            del self.phases[id]
            self.finish_phase(id, request, message, replies)

    def finish_phase(self, id, request, message, replies):
        if isinstance(message, Store):
            request.reply(message.copy[1] if request.kind == "read" else None)
            return
        copy = max(replies.values(), key=lambda copy: copy[0])
        if request.kind == "write":
            (counter, _), _ = copy
            copy = [[counter + 1, id], request.args[1]]
        # A read writes its result back, so that no later read returns an older value.
        self.start_phase(request, Store(id + ".store", message.key, copy))
