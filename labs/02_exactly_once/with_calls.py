"""A solution of lab 02 with calls: each text is a call that is repeated until one of its attempts gets a reply."""

from contextlib import suppress
from dataclasses import dataclass


@dataclass(frozen=True)
class Text:
    number: int
    text: str


class Post:
    def __init__(self, me):
        self.me = me
        self.sent = dict.fromkeys(me.peers, 0)
        self.expected = dict.fromkeys(me.peers, 1)
        self.early = {peer: {} for peer in me.peers}

    async def on_request(self, request):
        to, text = request.args
        self.sent[to] += 1
        message, timeout_s = Text(self.sent[to], text), 0.2
        request.reply()
        while True:
            with suppress(TimeoutError):
                return await self.me.call(to, message, timeout_s)
            timeout_s = min(timeout_s * 1.1, 1.0)

    def on_call(self, sender, message):
        if message.number >= self.expected[sender]:
            self.early[sender][message.number] = message.text
        while self.expected[sender] in self.early[sender]:
            self.me.deliver(self.early[sender].pop(self.expected[sender]))
            self.expected[sender] += 1
