"""The reference solution of lab 02: sequence numbers, acknowledgements and retransmission, as in TCP."""

from typing import NamedTuple

RETRANSMIT_S = 0.2


class Data(NamedTuple):
    seq: int
    text: str


class Ack(NamedTuple):
    """A selective acknowledgement: it says nothing about earlier texts."""

    seq: int


class Post:
    def __init__(self, me):
        self.me = me
        # The sender's state, for each receiver
        self.last_seq = dict.fromkeys(me.peers, 0)
        self.unacked = {peer: {} for peer in me.peers}  # sequence number -> text
        # The receiver's state, for each sender
        self.expected = dict.fromkeys(me.peers, 1)  # the sequence number to deliver next
        self.buffer = {peer: {} for peer in me.peers}  # texts that have arrived out of order

    def on_request(self, request):
        to, text = request.args
        if not self.unacked[to]:  # the timer belongs to the oldest text, so newer ones must not restart it
            self.me.timer(to, RETRANSMIT_S)
        self.last_seq[to] += 1
        self.unacked[to][self.last_seq[to]] = text
        self.me.send(to, Data(self.last_seq[to], text))
        request.reply()

    def on_timer(self, to):
        for seq, text in self.unacked[to].items():
            self.me.send(to, Data(seq, text))
        if self.unacked[to]:
            self.me.timer(to, RETRANSMIT_S)

    def on_message(self, sender, message):
        match message:
            case Data(seq, text):
                self.on_data(sender, seq, text)
            case Ack(seq):
                if seq == min(self.unacked[sender], default=None):  # the next text gets a full timeout
                    self.me.timer(sender, RETRANSMIT_S)
                self.unacked[sender].pop(seq, None)

    def on_data(self, sender, seq, text):
        """Acknowledge even a duplicate, because the first acknowledgement may have been lost."""
        self.me.send(sender, Ack(seq))
        if seq >= self.expected[sender]:
            self.buffer[sender][seq] = text
        while self.expected[sender] in self.buffer[sender]:
            self.me.deliver(self.buffer[sender].pop(self.expected[sender]))
            self.expected[sender] += 1
