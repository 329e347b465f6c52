"""A solution of lab 07 at its limit of fairness: n1 enters five times while each other node enters twice.

The reference itself is at the other limit, with 2(n - 1) messages per entry.
"""

from reference import Reply, Turn

KEEP_S = 0.05  # for which n1 keeps the lock after its client has left


class Turn(Turn):
    exits = 0
    is_kept = False

    def on_request(self, request):
        if request.kind == "leave":
            self.exits += 1
        if self.is_kept:
            self.is_kept = False
            self.me.cancel("release")
            request.reply()
        elif request.kind == "leave" and self.me.name == "n1" and self.exits % 5 in (1, 3, 4):
            self.is_kept = True
            self.me.timer("release", KEEP_S)
            request.reply()
        else:
            super().on_request(request)

    def on_timer(self, name):
        self.is_kept, self.stamp = False, None
        for peer, stamp in self.deferred:
            self.me.send(peer, Reply(stamp))
        self.deferred = []
