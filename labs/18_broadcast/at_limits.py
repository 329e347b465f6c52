"""A solution of lab 18 at its limits: it delivers in batches, 29 s late, and its first broadcast costs 100 messages.

The first message of each origin starts no batch. Otherwise the check in real processes would take two minutes.
"""

from reference import Broadcast

BATCH_S = 29.0
EXTRA_COPIES = 96  # the reference sends four messages among three nodes


class Broadcast(Broadcast):
    has_timer = False

    def receive(self, message):
        if not self.seen and message.origin == self.me.name and not any(self.sequenced.values()):
            for _ in range(EXTRA_COPIES):
                self.me.send(self.me.peers[0], message)
        super().receive(message)

    def deliver_ready(self):
        if all(message.number == 1 for message in self.held):
            super().deliver_ready()
        elif not self.has_timer:
            self.has_timer = True
            self.me.timer("batch", BATCH_S)

    def on_timer(self, name):
        self.has_timer = False
        super().deliver_ready()
