"""Another correct solution of lab 07: a central coordinator, the first node by name, grants the lock in FIFO order.

This is the simplest solution, because nodes do not fail here, and it needs three messages per entry. Requests are
numbered, so that a duplicated or late message has no effect.
"""

from typing import NamedTuple


class Request(NamedTuple):
    number: int


class Grant(NamedTuple):
    number: int


class Release(NamedTuple):
    number: int


class Turn:
    def __init__(self, me):
        self.me = me
        self.coordinator = min(me.nodes())
        self.number = 0  # of this node's latest request
        self.request = None
        # The coordinator's state
        self.requested = dict.fromkeys(me.nodes(), 0)  # node -> its highest request number
        self.queue = []  # the first node holds the lock

    def on_request(self, request):
        if request.kind == "enter":
            self.number += 1
            self.request = request
            self.send(self.coordinator, Request(self.number))
        else:
            request.reply()
            self.send(self.coordinator, Release(self.number))

    def send(self, node, message):
        if node == self.me.name:
            self.on_message(node, message)
        else:
            self.me.send(node, message)

    def on_message(self, sender, message):
        match message:
            case Request(number) if number > self.requested[sender]:
                self.requested[sender] = number
                self.queue.append([sender, number])
                if len(self.queue) == 1:
                    self.grant()
            case Grant(number) if number == self.number and self.request is not None:
                self.request.reply()
                self.request = None
            case Release(number) if self.queue[:1] == [[sender, number]]:
                self.queue.pop(0)
                if self.queue:
                    self.grant()

    def grant(self):
        node, number = self.queue[0]
        self.send(node, Grant(number))
