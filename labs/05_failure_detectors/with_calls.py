"""A solution of lab 05 with calls: SWIM in the four steps of the lab's text.

A node refutes a suspicion with a higher incarnation number. Only suspicions and refutations spread; each node declares
a suspect dead by itself, after further probes that tell the suspect of the suspicion.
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
    """A ping if the receiver is the target, and otherwise the paper's ping-req."""

    target: str
    updates: dict


class Watch:
    def __init__(self, me):
        self.me = me
        self.members = dict.fromkeys(me.nodes(), (0, ALIVE))  # a greater (incarnation, state) overrides a lesser one
        self.retransmits = {}  # name -> how often its latest update is still piggybacked
        self.probe_order = me.random.sample(me.peers, len(me.peers))

    def on_start(self):
        self.me.timer("probe", PERIOD_S * self.me.random.random())

    def on_request(self, request):
        return self.alive()

    def alive(self):
        return [name for name, (_, state) in self.members.items() if state != DEAD]

    async def on_timer(self, name):
        if name != "probe":
            await self.await_refutation(name)
            return
        self.me.timer("probe", PERIOD_S)
        target = self.probe_order.pop(0)
        self.probe_order.append(target)
        incarnation = self.members[target][0]
        if not await self.probe(target):
            self.learn({target: (incarnation, SUSPECT)})

    async def await_refutation(self, suspect):
        suspicion = self.members[suspect]
        for _ in range(3):
            await self.me.sleep(REFUTE_S)
            if suspicion[1] != SUSPECT or self.members[suspect] != suspicion:
                return
            await self.probe(suspect)
        self.members[suspect] = max(self.members[suspect], (suspicion[0], DEAD))

    async def probe(self, target):
        if await self.ping(target):
            return True
        others = [name for name in self.alive() if name not in (self.me.name, target)]
        helpers = self.me.random.sample(others, min(3, len(others)))
        if not helpers:
            return False
        try:  # a helper that fails replies only after its own timeout, so the first reply suffices
            replies = await self.me.quorum(Ping(target, self.updates(target)), 1, 2 * PING_S, nodes=helpers)
        except TimeoutError:
            return False
        [updates] = replies.values()
        self.learn(updates)
        return bool(updates)

    async def ping(self, target):
        with suppress(TimeoutError):
            self.learn(await self.me.call(target, Ping(target, self.updates(target)), PING_S))
            return True
        return False

    async def on_call(self, sender, message):
        self.learn(message.updates)
        if message.target == self.me.name or await self.ping(message.target):
            return self.updates(message.target)
        return {}

    def updates(self, about):
        names = sorted(self.retransmits, key=self.retransmits.get)[-4:]
        self.retransmits = {
            name: left for name in self.retransmits if (left := self.retransmits[name] - (name in names))
        }
        return {
            name: min(self.members[name], (self.members[name][0], SUSPECT)) for name in (about, self.me.name, *names)
        }

    def learn(self, updates):
        for name, (incarnation, state) in updates.items():
            if (incarnation, state) <= self.members[name]:
                continue
            self.members[name], self.retransmits[name] = (incarnation, state), GOSSIP_ROUNDS
            if state == SUSPECT and name == self.me.name:
                self.members[name] = (incarnation + 1, ALIVE)
            elif state == SUSPECT:
                self.me.timer(name, 0)
