"""Another correct solution of lab 02: go-back-N with cumulative acknowledgements.

One message holds the whole window of unacknowledged texts, so the receiver needs no buffer.
"""

from typing import NamedTuple

WINDOW = 100
RETRANSMIT_S = 0.15


class Data(NamedTuple):
    base: int  # the number of texts that precede these
    texts: list


class Ack(NamedTuple):
    delivered: int


class Post:
    def __init__(self, me):
        self.me = me
        self.unacked = {peer: [] for peer in me.peers}
        self.base = dict.fromkeys(me.peers, 0)  # receiver -> the number of acknowledged texts
        self.delivered = dict.fromkeys(me.peers, 0)  # sender -> the number of delivered texts

    def on_request(self, request):
        to, text = request.args
        self.unacked[to].append(text)
        if len(self.unacked[to]) == 1:
            self.transmit(to)
        request.reply()

    def on_timer(self, to):
        self.transmit(to)

    def transmit(self, to):
        if self.unacked[to]:
            self.me.send(to, Data(self.base[to], self.unacked[to][:WINDOW]))
            self.me.timer(to, RETRANSMIT_S)

    def on_message(self, sender, message):
        match message:
            case Data(base, texts):
                for text in texts[self.delivered[sender] - base :]:
                    self.me.deliver(text)
                    self.delivered[sender] += 1
                self.me.send(sender, Ack(self.delivered[sender]))
            case Ack(delivered) if delivered > self.base[sender]:
                del self.unacked[sender][: delivered - self.base[sender]]
                self.base[sender] = delivered
                self.transmit(sender)
