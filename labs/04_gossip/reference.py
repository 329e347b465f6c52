"""The reference solution of lab 04: rumour mongering, backed up by anti-entropy.

A node pushes each hot rumour to a few random peers for a few rounds. Anti-entropy repairs what this has missed. Demers
and others: "Epidemic Algorithms for Replicated Database Maintenance" (PODC 1987).
"""

from typing import NamedTuple

ROUND_S = 0.2
ROUNDS = 3  # for which a rumour stays hot
FANOUT = 2
ANTI_ENTROPY_S = 1.0
REPAIRS_MAX = 50  # texts in one reply to a digest


class Push(NamedTuple):
    rumours: list  # [origin, sequence number, text] each


class Digest(NamedTuple):
    versions: dict


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}  # (origin, sequence number) -> text
        self.hot = {}  # the same keys -> rounds left
        self.versions = {}  # a version vector: origin -> the number up to which its texts have no gap
        me.timer("round", ROUND_S * (0.5 + me.random.random()))
        me.timer("anti-entropy", ANTI_ENTROPY_S * (0.5 + me.random.random()))

    def on_request(self, request):
        if request.kind == "heard":
            request.reply(list(self.texts.values()))
        else:
            self.learn([[self.me.name, self.versions.get(self.me.name, 0) + 1, request.args[0]]])
            request.reply()

    def learn(self, rumours):
        for origin, seq, text in rumours:
            if (origin, seq) not in self.texts:
                self.texts[origin, seq] = text
                self.hot[origin, seq] = ROUNDS
                while (origin, self.versions.get(origin, 0) + 1) in self.texts:
                    self.versions[origin] = self.versions.get(origin, 0) + 1

    def push(self, peer, keys):
        self.me.send(peer, Push([[*key, self.texts[key]] for key in keys]))

    def on_timer(self, name):
        if name == "anti-entropy":
            self.me.send(self.me.random.choice(self.me.peers), Digest(self.versions))
            self.me.timer("anti-entropy", ANTI_ENTROPY_S)
            return
        if self.hot:
            for peer in self.me.random.sample(self.me.peers, FANOUT):
                self.push(peer, self.hot)
            self.hot = {key: left - 1 for key, left in self.hot.items() if left > 1}
        self.me.timer("round", ROUND_S)

    def on_message(self, sender, message):
        match message:
            case Push(rumours):
                self.learn(rumours)
            case Digest(versions):
                self.repair(sender, versions)

    def repair(self, sender, versions):
        missing = [key for key in self.texts if key[1] > versions.get(key[0], 0) and key not in self.hot]
        if missing:
            self.push(sender, missing[:REPAIRS_MAX])
