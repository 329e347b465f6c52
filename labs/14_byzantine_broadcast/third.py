"""Another correct solution of lab 14: Bracha's broadcast with one type of message, which names its sender's step.

A ready also counts as an echo, and the speaker's own vote serves as the initial message.
"""

from typing import NamedTuple

ECHO, READY, DELIVERED = 1, 2, 3


class Vote(NamedTuple):
    speaker: str
    text: str
    step: int


class Say:
    def __init__(self, me):
        self.me = me
        self.n = len(me.nodes())
        self.f = (self.n - 1) // 3  # the number of Byzantine nodes that is tolerated
        self.votes = {}  # (speaker, text) -> node -> ECHO or READY
        self.steps = {}  # speaker -> this node's latest step in that broadcast

    def on_request(self, request):
        self.advance(self.me.name, request.args[0], ECHO)
        request.reply()

    def on_message(self, sender, message):
        speaker, text, step = message
        if sender == speaker:
            self.advance(speaker, text, ECHO)
        self.count_vote(sender, speaker, text, step)

    def advance(self, speaker, text, step):
        if self.steps.get(speaker, 0) < step:
            self.steps[speaker] = step
            for peer in self.me.peers:
                self.me.send(peer, Vote(speaker, text, step))
            self.count_vote(self.me.name, speaker, text, step)

    def count_vote(self, node, speaker, text, step):
        votes = self.votes.setdefault((speaker, text), {})
        votes[node] = max(step, votes.get(node, 0))
        readies = sum(step == READY for step in votes.values())
        if len(votes) > (self.n + self.f) / 2 or readies > self.f:
            self.advance(speaker, text, READY)
        if readies > 2 * self.f and self.steps.get(speaker) == READY:
            self.steps[speaker] = DELIVERED
            self.me.deliver([speaker, text])
