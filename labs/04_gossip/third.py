"""Another correct solution of lab 04: push-pull anti-entropy alone, in which two nodes exchange their missing texts.

Karp and others: "Randomized Rumor Spreading" (FOCS 2000). A node that has learned a text starts exchanges more often.
"""

from typing import NamedTuple

ACTIVE_PERIOD_S = 0.25
IDLE_PERIOD_S = 1.0
ACTIVE_ROUNDS = 5  # after the latest new text


class Pull(NamedTuple):
    versions: dict  # origin -> the number of its texts that the sender has


class PushPull(NamedTuple):
    delta: dict
    versions: dict


class Push(NamedTuple):
    delta: dict


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}  # origin -> its texts, in their order and without gaps
        self.active_rounds = 0

    def on_start(self):
        self.me.timer("anti-entropy", IDLE_PERIOD_S * self.me.random.random())

    def on_request(self, request):
        if request.kind == "heard":
            request.reply([text for texts in self.texts.values() for text in texts])
            return
        self.texts.setdefault(self.me.name, []).append(request.args[0])
        self.activate()
        request.reply()

    def activate(self):
        if not self.active_rounds:
            self.me.timer("anti-entropy", 0.02 * self.me.random.random())
        self.active_rounds = ACTIVE_ROUNDS

    def on_timer(self, name):
        self.active_rounds = max(self.active_rounds - 1, 0)
        self.me.timer("anti-entropy", ACTIVE_PERIOD_S if self.active_rounds else IDLE_PERIOD_S)
        self.me.send(self.me.random.choice(self.me.peers), Pull(self.versions()))

    def on_message(self, sender, message):
        match message:
            case Pull(versions):
                self.me.send(sender, PushPull(self.delta_since(versions), self.versions()))
            case PushPull(delta, versions):
                self.merge(delta)
                if missing := self.delta_since(versions):
                    self.me.send(sender, Push(missing))
            case Push(delta):
                self.merge(delta)

    def versions(self):
        return {origin: len(texts) for origin, texts in self.texts.items()}

    def delta_since(self, versions):
        """Return the texts that a node with this version vector lacks, as origin -> [offset, texts]."""
        return {
            origin: [versions.get(origin, 0), texts[versions.get(origin, 0) :]]
            for origin, texts in self.texts.items()
            if len(texts) > versions.get(origin, 0)
        }

    def merge(self, delta):
        for origin, (offset, texts) in delta.items():
            known = self.texts.setdefault(origin, [])
            if offset <= len(known) < offset + len(texts):
                known += texts[len(known) - offset :]
                self.activate()
