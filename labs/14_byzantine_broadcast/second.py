"""Another correct solution of lab 14: Bracha's rules, where each message carries all votes of its sender.

A node has two votes for each speaker, echo and ready. Only its first text for each of them counts. The speaker's own
echo serves as the initial message.
"""

from typing import NamedTuple


class Votes(NamedTuple):
    texts: dict  # ("echo" or "ready", speaker) -> text


class Say:
    def __init__(self, me):
        self.me = me
        self.nodes = sorted(me.nodes())
        self.quorum = 2 * (len(self.nodes) - 1) // 3 + 1
        self.votes = {node: {} for node in self.nodes}
        self.delivered = set()

    def on_request(self, request):
        self.vote("echo", self.me.name, request.args[0])
        self.broadcast_votes()
        request.reply()

    def on_message(self, sender, message):
        for key, text in message.texts.items():
            self.votes[sender].setdefault(key, text)
        before = len(self.votes[self.me.name])
        for speaker in self.nodes:
            self.apply_rules(speaker)
        if len(self.votes[self.me.name]) > before:
            self.broadcast_votes()

    def apply_rules(self, speaker):
        if ("echo", speaker) in self.votes[speaker]:
            self.vote("echo", speaker, self.votes[speaker]["echo", speaker])
        for text in self.texts_with(self.quorum, "echo", speaker):
            self.vote("ready", speaker, text)
        for text in self.texts_with(self.quorum // 2 + 1, "ready", speaker):  # amplification
            self.vote("ready", speaker, text)
        for text in self.texts_with(self.quorum, "ready", speaker):
            if speaker not in self.delivered:
                self.delivered.add(speaker)
                self.me.deliver([speaker, text])

    def vote(self, step, speaker, text):
        self.votes[self.me.name].setdefault((step, speaker), text)

    def texts_with(self, threshold, step, speaker):
        """Return the texts that have at least ``threshold`` votes."""
        texts = [votes[step, speaker] for votes in self.votes.values() if (step, speaker) in votes]
        return [text for text in dict.fromkeys(texts) if texts.count(text) >= threshold]

    def broadcast_votes(self):
        for peer in self.me.peers:
            self.me.send(peer, Votes(self.votes[self.me.name]))
