"""A solution of lab 07 with calls and typed messages: a queue lock, in which each ticket waits for its predecessor.

Mellor-Crummey and Scott: "Algorithms for Scalable Synchronization on Shared-Memory Multiprocessors" (TOCS 9(1), 1991).
The first node holds the tail of the queue. An entry takes at most five messages.
"""

from dataclasses import dataclass
from typing import NamedTuple


class Ticket(NamedTuple):
    node: str
    number: int


@dataclass(frozen=True)
class Enqueue:
    """Append a ticket to the queue. The reply is its predecessor, or None."""

    ticket: Ticket


@dataclass(frozen=True)
class Follow:
    """Ask to get the lock after ``predecessor``. The reply says whether that ticket is released already."""

    predecessor: Ticket
    ticket: Ticket


@dataclass(frozen=True)
class Grant:
    ticket: Ticket


class Turn:
    def __init__(self, me):
        self.me = me
        self.ticket = Ticket(me.name, 0)  # this node's latest
        self.released = 0  # the number of this node's latest ticket that is released
        self.request = None
        self.successor = None
        self.tail = None
        self.enqueued = {}  # node -> its latest ticket and that ticket's predecessor, to answer duplicates

    async def on_request(self, request):
        if request.kind == "leave":
            if self.successor is not None:
                self.me.send(self.successor.node, Grant(self.successor))
            self.released, self.successor = self.ticket.number, None
            request.reply()
            return
        self.ticket = ticket = Ticket(self.me.name, self.ticket.number + 1)
        self.request = request
        predecessor = await self.me.call(self.me.nodes()[0], Enqueue(ticket))
        if predecessor is None or await self.me.call(predecessor.node, Follow(predecessor, ticket)):
            self.grant(ticket)

    def on_call(self, sender, message):
        match message:
            case Enqueue(ticket):
                if sender not in self.enqueued or ticket > self.enqueued[sender][0]:
                    self.enqueued[sender], self.tail = (ticket, self.tail), ticket
                return self.enqueued[sender][1]
            case Follow(predecessor, ticket):
                if predecessor.number > self.released:
                    self.successor = ticket
                return predecessor.number <= self.released

    def on_message(self, sender, message):
        self.grant(message.ticket)

    def grant(self, ticket):
        if ticket == self.ticket and self.request is not None:
            self.request.reply()
            self.request = None
