"""A solution of lab 04 with calls: push gossip in a loop that sleeps, and anti-entropy as a call."""

from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

ROUND_S = 0.2
ROUNDS = 3  # for which a rumour stays hot
FANOUT = 2
ANTI_ENTROPY_S = 1.0
REPAIRS_MAX = 50  # texts in one reply to a digest


class Key(NamedTuple):
    origin: str
    seq: int


@dataclass(frozen=True)
class Push:
    texts: dict


@dataclass(frozen=True)
class Digest:
    versions: dict


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}
        self.hot = {}  # key -> rounds left
        self.versions = {}  # origin -> the number up to which its texts have no gap

    async def on_start(self):
        self.me.timer("anti-entropy", ANTI_ENTROPY_S * (0.5 + self.me.random.random()))
        await self.me.sleep(ROUND_S * self.me.random.random())
        while True:
            for peer in self.me.random.sample(self.me.peers, FANOUT) if self.hot else ():
                self.me.send(peer, Push({key: self.texts[key] for key in self.hot}))
            self.hot = {key: left - 1 for key, left in self.hot.items() if left > 1}
            await self.me.sleep(ROUND_S)

    async def on_timer(self, name):
        self.me.timer(name, ANTI_ENTROPY_S)
        with suppress(TimeoutError):
            self.learn(await self.me.call(self.me.random.choice(self.me.peers), Digest(self.versions), timeout_s=10))

    def on_call(self, sender, message):
        missing = [key for key in self.texts if key.seq > message.versions.get(key.origin, 0) and key not in self.hot]
        return {key: self.texts[key] for key in missing[:REPAIRS_MAX]}

    def on_message(self, sender, message):
        self.learn(message.texts)

    def on_request(self, request):
        if request.kind == "heard":
            return list(self.texts.values())
        self.learn({Key(self.me.name, self.versions.get(self.me.name, 0) + 1): request.args[0]})
        return request.reply()

    def learn(self, texts):
        for key, text in texts.items():
            if key not in self.texts:
                self.texts[key], self.hot[key] = text, ROUNDS
                while (key.origin, self.versions.get(key.origin, 0) + 1) in self.texts:
                    self.versions[key.origin] = self.versions.get(key.origin, 0) + 1
