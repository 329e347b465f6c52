"""A solution of lab 02 with calls: each text is a call that is repeated until one of its attempts gets a reply."""

from contextlib import suppress
from dataclasses import dataclass

TIMEOUT_S = 0.2
TIMEOUT_S_MAX = 1.0


@dataclass(frozen=True)
class Data:
    seq: int
    text: str


class Post:
    def __init__(self, me):
        self.me = me
        self.last_seq = dict.fromkeys(me.peers, 0)
        self.expected = dict.fromkeys(me.peers, 1)
        self.buffer = {peer: {} for peer in me.peers}

    async def on_request(self, request):
        to, text = request.args
        self.last_seq[to] += 1
        message, timeout_s = Data(self.last_seq[to], text), TIMEOUT_S
        request.reply()
        while True:
            with suppress(TimeoutError):
                return await self.me.call(to, message, timeout_s)
            timeout_s = min(timeout_s * 1.1, TIMEOUT_S_MAX)

    def on_call(self, sender, message):
        if message.seq >= self.expected[sender]:
            self.buffer[sender][message.seq] = message.text
        while self.expected[sender] in self.buffer[sender]:
            self.me.deliver(self.buffer[sender].pop(self.expected[sender]))
            self.expected[sender] += 1
