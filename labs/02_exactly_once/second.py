"""Another correct solution of lab 02: stop-and-wait, with one unacknowledged text for each receiver.

Unlike the alternating-bit protocol, it never reuses a sequence number, because this network reorders messages.
"""

from collections import deque
from typing import NamedTuple

RETRANSMIT_S = 0.1


class Data(NamedTuple):
    seq: int
    text: str


class Ack(NamedTuple):
    seq: int


class Post:
    def __init__(self, me):
        self.me = me
        self.queues = {}  # receiver -> its texts, of which the first is in flight
        self.seq = {}  # receiver -> the sequence number of that text
        self.delivered = {}  # sender -> the latest sequence number that was delivered

    def on_request(self, request):
        to, text = request.args
        queue = self.queues.setdefault(to, deque())
        queue.append(text)
        if len(queue) == 1:
            self.seq[to] = self.seq.get(to, 0) + 1
            self.transmit(to)
        return "accepted"

    def on_timer(self, to):
        self.transmit(to)

    def transmit(self, to):
        self.me.send(to, Data(self.seq[to], self.queues[to][0]))
        self.me.timer(to, RETRANSMIT_S)

    def on_message(self, sender, message):
        match message:
            case Data(seq, text):
                if seq == self.delivered.get(sender, 0) + 1:
                    self.delivered[sender] = seq
                    self.me.deliver(text)
                self.me.send(sender, Ack(seq))
            case Ack(seq) if seq == self.seq[sender] and self.queues[sender]:
                self.queues[sender].popleft()
                self.me.cancel(sender)
                if self.queues[sender]:
                    self.seq[sender] += 1
                    self.transmit(sender)
