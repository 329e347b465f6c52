"""Another correct solution of lab 09: a read skips the write-back if its majority agrees on the version.

Each operation is an object of its own, and a node replies to itself without a message.
"""

from typing import Any, NamedTuple

RETRY_S = 0.3


class Copy(NamedTuple):
    version: tuple = (0, "")  # (counter, ID of the write)
    value: Any = None


class Query(NamedTuple):
    id: list  # [incarnation, number of the operation, phase]
    key: str


class Store(NamedTuple):
    id: list
    key: str
    copy: Copy


class Reply(NamedTuple):
    id: list
    copy: Copy | None


class Register:
    def __init__(self, me):
        self.me = me
        self.copies = me.saved or {}
        self.operations = []

    def on_request(self, request):
        operation = Operation(self, len(self.operations), request)
        self.operations.append(operation)
        operation.start_phase("query", Query)

    def on_timer(self, number):
        self.operations[number].transmit()

    def on_message(self, sender, message):
        match message:
            case Query(id) | Store(id):
                self.me.send(sender, Reply(id, self.serve(message)))
            case Reply([life, number, phase], copy) if life == self.me.life:
                self.operations[number].count_reply(sender, phase, copy)

    def serve(self, message):
        own = self.copies.get(message.key, Copy())
        if isinstance(message, Query):
            return own
        if message.copy.version > own.version:
            self.copies[message.key] = message.copy
            self.me.save(self.copies)
        return None


class Operation:
    def __init__(self, replica, number, request):
        self.replica, self.me = replica, replica.me
        self.number, self.request = number, request
        self.phase = None

    def start_phase(self, phase, message_type, *fields):
        self.phase, self.replies = phase, {}
        self.message = message_type([self.me.life, self.number, phase], self.request.args[0], *fields)
        self.transmit()
        self.count_reply(self.me.name, phase, self.replica.serve(self.message))

    def transmit(self):
        for peer in self.me.peers:
            if peer not in self.replies:
                self.me.send(peer, self.message)
        self.me.timer(self.number, RETRY_S)

    def count_reply(self, sender, phase, copy):
        if phase != self.phase:
            return
        self.replies[sender] = copy
        if 2 * len(self.replies) <= len(self.me.nodes()):
            return
        if phase == "store":
            self.finish(self.message.copy.value)
            return
        newest = max(self.replies.values(), key=lambda reply: reply.version)
        if self.request.kind == "write":
            version = (newest.version[0] + 1, f"{self.me.name} {self.me.life} {self.number}")
            self.start_phase("store", Store, Copy(version, self.request.args[1]))
        elif all(reply.version == newest.version for reply in self.replies.values()):
            self.finish(newest.value)
        else:
            self.start_phase("store", Store, newest)

    def finish(self, value):
        self.phase = None
        self.me.cancel(self.number)
        self.request.reply(value if self.request.kind == "read" else None)
