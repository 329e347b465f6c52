"""A solution of lab 21 at its limits: it delays updates, so that counting to infinity takes most of the 10 s."""

from reference import Router

HOLD_S = 0.45


class Router(Router):
    def __init__(self, me):
        super().__init__(me)
        self.due = set()

    def advertise(self, peer):
        if not self.due:
            self.me.timer("advertise", HOLD_S)
        self.due.add(peer)

    def on_timer(self, name):
        for peer in self.me.peers:
            if peer in self.due:
                super().advertise(peer)
        self.due = set()
