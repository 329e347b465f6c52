"""A solution of lab 07 with calls and typed messages: a queue lock, in which each visit waits for its predecessor.

Mellor-Crummey and Scott: "Algorithms for Scalable Synchronization on Shared-Memory Multiprocessors" (TOCS 9(1), 1991).
The first node holds the tail of the queue. An entry takes at most five messages.
"""

from dataclasses import dataclass
from typing import NamedTuple


class Visit(NamedTuple):
    node: str
    number: int


@dataclass(frozen=True)
class Enqueue:
    """Append a visit to the queue. The reply is its predecessor, or None."""

    visit: Visit


@dataclass(frozen=True)
class Follow:
    """Ask to be admitted after ``predecessor``. The reply says whether that visit is over already."""

    predecessor: Visit
    visit: Visit


@dataclass(frozen=True)
class Admit:
    visit: Visit


class Turn:
    def __init__(self, me):
        self.me = me
        self.visit = Visit(me.name, 0)  # my latest
        self.finished = 0  # the number of my latest visit that is over
        self.request = None
        self.successor = None
        self.tail = None
        self.enqueued = {}  # node -> its latest visit and that visit's predecessor, to answer duplicates

    async def on_request(self, request):
        if request.kind == "leave":
            if self.successor is not None:
                self.me.send(self.successor.node, Admit(self.successor))
            self.finished, self.successor = self.visit.number, None
            request.reply()
            return
        self.visit = visit = Visit(self.me.name, self.visit.number + 1)
        self.request = request
        predecessor = await self.me.call(self.me.nodes()[0], Enqueue(visit))
        if predecessor is None or await self.me.call(predecessor.node, Follow(predecessor, visit)):
            self.admit(visit)

    def on_call(self, sender, message):
        match message:
            case Enqueue(visit):
                if sender not in self.enqueued or visit > self.enqueued[sender][0]:
                    self.enqueued[sender], self.tail = (visit, self.tail), visit
                return self.enqueued[sender][1]
            case Follow(predecessor, visit):
                if predecessor.number > self.finished:
                    self.successor = visit
                return predecessor.number <= self.finished

    def on_message(self, sender, message):
        self.admit(message.visit)

    def admit(self, visit):
        if visit == self.visit and self.request is not None:
            self.request.reply()
            self.request = None
