"""A solution of lab 22 at its limits: with k silent nodes, it waits for round k + 2, and then sends once more."""

from reference import Consensus


class Consensus(Consensus):
    def on_round(self, inbox):
        if self.has_decided:
            return
        self.round += 1
        self.estimate = min([self.estimate, *(message.value for _, message in inbox)])
        if self.is_final or self.round == self.last_round:
            self.has_decided = True
            self.me.deliver(self.estimate)
        silent = len(self.me.peers) - len(inbox)
        if silent < self.round or any(message.is_final for _, message in inbox):
            self.is_final = True
        self.broadcast()
