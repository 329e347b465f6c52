"""The reference solution of lab 14: reliable broadcast with echo and ready.

Bracha: "Asynchronous Byzantine Agreement Protocols" (Information and Computation 75(2), 1987).
"""

from typing import NamedTuple


class Initial(NamedTuple):
    text: str


class Echo(NamedTuple):
    speaker: str
    text: str


class Ready(NamedTuple):
    speaker: str
    text: str


class Say:
    def __init__(self, me):
        self.me = me
        self.n = len(me.nodes())
        self.f = (self.n - 1) // 3  # the number of Byzantine nodes that is tolerated
        self.senders = {}  # (step, speaker, text) -> the nodes that have sent this message
        self.done = set()  # (step, speaker): each step happens once in a broadcast

    def on_request(self, request):
        self.broadcast(Initial(request.args[0]))
        request.reply()

    def on_message(self, sender, message):
        match message:
            case Initial(text):
                self.broadcast_once("echo", Echo(sender, text))
            case Echo(speaker, text):
                echoes = self.count("echo", sender, message)
                if echoes > (self.n + self.f) / 2:  # two such quorums share an honest node
                    self.broadcast_once("ready", Ready(speaker, text))
            case Ready(speaker, text):
                readies = self.count("ready", sender, message)
                if readies > self.f:  # amplification: one of them is honest
                    self.broadcast_once("ready", Ready(speaker, text))
                if readies > 2 * self.f:  # f + 1 of them are honest, so every honest node will amplify
                    self.deliver_once(speaker, text)

    def count(self, step, sender, message):
        """Record a message, and return the number of distinct nodes that have sent it."""
        senders = self.senders.setdefault((step, message.speaker, message.text), set())
        senders.add(sender)
        return len(senders)

    def broadcast(self, message):
        for node in [self.me.name, *self.me.peers]:
            self.me.send(node, message)

    def broadcast_once(self, step, message):
        if (step, message.speaker) not in self.done:
            self.done.add((step, message.speaker))
            self.broadcast(message)

    def deliver_once(self, speaker, text):
        if ("deliver", speaker) not in self.done:
            self.done.add(("deliver", speaker))
            self.me.deliver([speaker, text])
