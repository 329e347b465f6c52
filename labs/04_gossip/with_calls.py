"""A solution of lab 04 with calls: push gossip in a loop that sleeps, and anti-entropy as a call."""

from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple


class Key(NamedTuple):
    teller: str
    number: int


@dataclass(frozen=True)
class News:
    texts: dict


@dataclass(frozen=True)
class Compare:
    upto: dict


class Rumour:
    def __init__(self, me):
        self.me, self.texts, self.hot, self.upto = me, {}, {}, {}

    async def on_start(self):
        self.me.timer("compare", 0.5 + self.me.random.random())
        await self.me.sleep(0.2 * self.me.random.random())
        while True:
            for peer in self.me.random.sample(self.me.peers, 2) if self.hot else ():
                self.me.send(peer, News({key: self.texts[key] for key in self.hot}))
            self.hot = {key: left - 1 for key, left in self.hot.items() if left > 1}
            await self.me.sleep(0.2)

    async def on_timer(self, name):
        self.me.timer(name, 1.0)
        with suppress(TimeoutError):
            self.learn(await self.me.call(self.me.random.choice(self.me.peers), Compare(self.upto), timeout_s=10))

    def on_call(self, sender, message):
        missing = [key for key in self.texts if key.number > message.upto.get(key.teller, 0) and key not in self.hot]
        return {key: self.texts[key] for key in missing[:50]}

    def on_message(self, sender, message):
        self.learn(message.texts)

    def on_request(self, request):
        if request.kind == "heard":
            return list(self.texts.values())
        self.learn({Key(self.me.name, self.upto.get(self.me.name, 0) + 1): request.args[0]})
        return request.reply()

    def learn(self, texts):
        for key, text in texts.items():
            if key not in self.texts:
                self.texts[key], self.hot[key] = text, 3
                while (key.teller, self.upto.get(key.teller, 0) + 1) in self.texts:
                    self.upto[key.teller] = self.upto.get(key.teller, 0) + 1
