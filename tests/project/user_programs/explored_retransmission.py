"""Liveness on a lossy network, with a global that counts the retransmissions."""

import gostore as gs

RECEIVERS = ["n2"]
retransmissions = 0


class Courier:
    def on_start(self):
        self.missing = set(RECEIVERS) if self.me.name == "n1" else set()
        self.on_timer("again")

    def on_timer(self, name):
        global retransmissions
        for receiver in sorted(self.missing):
            retransmissions += 1
            self.me.send(receiver, "news")
        if self.missing:
            self.me.timer("again", 1.0)

    def on_message(self, sender, message):
        if message == "thanks":
            self.missing.discard(sender)
        else:
            self.me.send(sender, "thanks")


def is_acknowledged(nodes):
    return not nodes["n1"].missing & set(RECEIVERS)


result = gs.explore(Courier, 2, eventually=is_acknowledged, limit_s=10)
assert result.outcome == "holds", result
