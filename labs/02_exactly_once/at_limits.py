"""A solution of lab 02 at its limits: it retransmits just often enough for the deadline of 20 s."""

from reference import Data, Post

RETRANSMIT_S = 18.0


class Post(Post):
    def on_request(self, request):
        to, text = request.args
        if not self.unacked[to]:  # new texts must not postpone the retransmission of older ones
            self.me.timer(to, RETRANSMIT_S)
        self.last_seq[to] += 1
        self.unacked[to][self.last_seq[to]] = text
        self.me.send(to, Data(self.last_seq[to], text))
        request.reply()
