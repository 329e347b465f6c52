"""Another correct solution of lab 22: each input is relayed once, and that of the first known node is decided."""

from typing import NamedTuple


class Relay(NamedTuple):
    inputs: dict


class Decide(NamedTuple):
    value: int


class Consensus:
    def on_start(self):
        self.inputs = {self.me.name: self.me.data["input"]}
        self.alive = list(self.me.peers)
        self.rounds_left = self.me.data["max_crashes"] + 1
        self.decision = None
        self.send_all(Relay(self.inputs))

    def send_all(self, message):
        for peer in self.alive:
            self.me.send(peer, message)

    def on_round(self, inbox):
        self.rounds_left -= 1
        if self.rounds_left < 0:
            return False
        news = {}
        for _, message in inbox:
            match message:
                case Relay(inputs):
                    news.update({node: value for node, value in inputs.items() if node not in self.inputs})
                case Decide(value):
                    self.decision = value
        self.inputs.update(news)
        senders = [sender for sender, _ in inbox]
        if self.decision is None and (len(senders) == len(self.alive) or self.rounds_left == 0):
            self.decision = self.inputs[min(self.inputs)]
        self.alive = senders
        if self.rounds_left == 0:
            self.me.deliver(self.decision)
        elif self.decision is None:
            self.send_all(Relay(news))
        else:
            self.send_all(Decide(self.decision))
            self.rounds_left = 1
        return self.rounds_left > 0
