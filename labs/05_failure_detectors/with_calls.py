"""A solution of lab 05 with calls: SWIM in the four steps of the lab's text.

A node refutes a suspicion with a higher number. Only suspicions and refutations spread; each node declares a suspect
dead by itself, after further probes that tell the suspect of the suspicion.
"""

from contextlib import suppress
from dataclasses import dataclass

PERIOD_S = 0.125
PING_S = 0.05
REFUTE_S = 0.25  # between two probes of a suspect
GOSSIP_ROUNDS = 6
ALIVE, SUSPECT, DEAD = 0, 1, 2


@dataclass(frozen=True)
class Ping:
    target: str
    news: dict


class Watch:
    def __init__(self, me):
        self.me = me
        self.known = dict.fromkeys(me.nodes(), (0, ALIVE))  # the greater pair is the later news
        self.hot = {}  # name -> how often its news is still passed on
        self.turn = me.random.sample(me.peers, len(me.peers))

    def on_start(self):
        self.me.timer("probe", PERIOD_S * self.me.random.random())

    def on_request(self, request):
        return self.alive()

    def alive(self):
        return [name for name, (_, state) in self.known.items() if state != DEAD]

    async def on_timer(self, name):
        if name != "probe":
            await self.await_refutation(name)
            return
        self.me.timer("probe", PERIOD_S)
        target = self.turn.pop(0)
        self.turn.append(target)
        number = self.known[target][0]
        if not await self.probe(target):
            self.learn({target: (number, SUSPECT)})

    async def await_refutation(self, suspect):
        suspicion = self.known[suspect]
        for _ in range(3):
            await self.me.sleep(REFUTE_S)
            if suspicion[1] != SUSPECT or self.known[suspect] != suspicion:
                return
            await self.probe(suspect)
        self.known[suspect] = max(self.known[suspect], (suspicion[0], DEAD))

    async def probe(self, target):
        if await self.ping(target):
            return True
        others = [name for name in self.alive() if name not in (self.me.name, target)]
        helpers = self.me.random.sample(others, min(3, len(others)))
        if not helpers:
            return False
        try:  # a helper that fails replies only after its own timeout, so the first reply suffices
            replies = await self.me.quorum(Ping(target, self.news(target)), 1, 2 * PING_S, nodes=helpers)
        except TimeoutError:
            return False
        [news] = replies.values()
        self.learn(news)
        return bool(news)

    async def ping(self, target):
        with suppress(TimeoutError):
            self.learn(await self.me.call(target, Ping(target, self.news(target)), PING_S))
            return True
        return False

    async def on_call(self, sender, message):
        self.learn(message.news)
        if message.target == self.me.name or await self.ping(message.target):
            return self.news(message.target)
        return {}

    def news(self, about):
        names = sorted(self.hot, key=self.hot.get)[-4:]
        self.hot = {name: left for name in self.hot if (left := self.hot[name] - (name in names))}
        return {name: min(self.known[name], (self.known[name][0], SUSPECT)) for name in (about, self.me.name, *names)}

    def learn(self, news):
        for name, (number, state) in news.items():
            if (number, state) <= self.known[name]:
                continue
            self.known[name], self.hot[name] = (number, state), GOSSIP_ROUNDS
            if state == SUSPECT and name == self.me.name:
                self.known[name] = (number + 1, ALIVE)
            elif state == SUSPECT:
                self.me.timer(name, 0)
