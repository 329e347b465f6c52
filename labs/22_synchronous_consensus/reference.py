"""The reference solution of lab 22: the nodes flood the least value, and decide early after a clean round.

A node that hears from as many nodes as in the round before knows the least value that any running node has. It may be
the only one, so it passes that value on for one more round before it decides.
"""

from typing import NamedTuple


class Estimate(NamedTuple):
    value: int
    is_final: bool


class Consensus:
    def __init__(self, me):
        self.me = me
        self.estimate = me.data["input"]
        self.last_round = me.data["max_crashes"] + 1
        self.round = 0
        self.senders = len(me.peers)  # in the previous round
        self.is_final = False
        self.has_decided = False

    def on_start(self):
        self.broadcast()

    def on_round(self, inbox):
        if self.has_decided:
            return
        self.round += 1
        was_final = self.is_final
        for _, message in inbox:
            self.estimate = min(self.estimate, message.value)
            self.is_final = self.is_final or message.is_final
        if len(inbox) == self.senders:
            self.is_final = True
        self.senders = len(inbox)
        if was_final or self.round == self.last_round:
            self.has_decided = True
            self.me.deliver(self.estimate)
        else:
            self.broadcast()

    def broadcast(self):
        for peer in self.me.peers:
            self.me.send(peer, Estimate(self.estimate, self.is_final))
