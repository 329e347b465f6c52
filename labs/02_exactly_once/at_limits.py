"""A solution of lab 02 at its limits: it retransmits just often enough for the deadline of 20 s."""

from reference import Ack, Post

RETRANSMIT_S = 18.0


class Post(Post):
    def on_message(self, sender, message):
        if isinstance(message, Ack):  # restarting the timer for a late acknowledgement would miss the deadline
            self.unacked[sender].pop(message.seq, None)
        else:
            self.on_data(sender, *message)
