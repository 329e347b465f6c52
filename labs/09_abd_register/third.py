"""Another correct solution of lab 09: one kind of request both stores a copy and queries the replica's own.

A replica adopts a copy that is newer than its own, and replies with the newer of the two. A read repeats this until a
majority has the same copy, so it completes a write that was interrupted.
"""

from typing import NamedTuple

INITIAL = [0, "", None]  # a copy is [counter, writer, value], and the first two are its version
RETRY_S = 0.25


class Propagate(NamedTuple):
    id: list  # [incarnation, number of the operation, round]
    key: str
    copy: list


class Reply(NamedTuple):
    id: list
    copy: list


class Register:
    def __init__(self, me):
        self.me = me
        self.copies = me.saved or {}
        self.majority = len(me.nodes()) // 2 + 1
        self.operations = {}  # number -> an operation that has no reply yet
        self.count = 0

    def on_request(self, request):
        self.count += 1
        self.operations[self.count] = Operation(request, self.copies.get(request.args[0], INITIAL))
        self.on_timer(self.count)

    def on_timer(self, number):
        operation = self.operations.get(number)
        if operation is not None:
            for node in [self.me.name, *self.me.peers]:
                if node not in operation.replies:
                    self.me.send(
                        node, Propagate([self.me.life, number, operation.round], operation.key, operation.copy)
                    )
            self.me.timer(number, RETRY_S)

    def on_message(self, sender, message):
        match message:
            case Propagate(id, key, copy):
                if copy[:2] > self.copies.get(key, INITIAL)[:2]:
                    self.copies[key] = copy
                    self.me.save(self.copies)
                self.me.send(sender, Reply(id, self.copies.get(key, INITIAL)))
            case Reply([life, number, round], copy) if life == self.me.life and number in self.operations:
                if round == self.operations[number].round:
                    self.count_reply(number, self.operations[number], sender, copy)

    def count_reply(self, number, operation, sender, copy):
        operation.replies[sender] = copy
        if len(operation.replies) < self.majority:
            return
        newest = max(operation.replies.values(), key=lambda copy: copy[:2])
        if operation.request.kind == "write" and not operation.is_storing:
            operation.is_storing = True
            writer = f"{self.me.name} {self.me.life} {number}"
            self.start_round(number, operation, [newest[0] + 1, writer, operation.request.args[1]])
        elif operation.is_storing or all(copy == newest for copy in operation.replies.values()):
            del self.operations[number]
            self.me.cancel(number)
            operation.request.reply(None if operation.is_storing else newest[2])
        else:
            self.start_round(number, operation, newest)

    def start_round(self, number, operation, copy):
        operation.copy, operation.replies, operation.round = copy, {}, operation.round + 1
        self.on_timer(number)


class Operation:
    def __init__(self, request, copy):
        self.request, self.key, self.copy = request, request.args[0], copy
        self.is_storing, self.replies, self.round = False, {}, 1
