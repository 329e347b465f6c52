"""A solution of lab 14 with calls: the speaker calls a quorum, and the replies are the echoes that it gets.

If a Byzantine node spoils that quorum, the speaker becomes ready by amplification.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Initial:
    text: str


@dataclass(frozen=True)
class Echo:
    speaker: str
    text: str


@dataclass(frozen=True)
class Ready:
    speaker: str
    text: str


class Say:
    def __init__(self, me):
        self.me = me
        self.faulty = (len(me.nodes()) - 1) // 3
        self.quorum = (len(me.nodes()) + self.faulty) // 2 + 1
        self.senders = {}  # message -> the nodes that have sent it
        self.echoed, self.ready, self.delivered = {}, set(), set()

    async def on_request(self, request):
        request.reply()
        echoes = await self.me.quorum(Initial(request.args[0]), self.quorum)
        for node, text in echoes.items():
            self.on_message(node, Echo(self.me.name, text))

    def on_call(self, sender, message):
        if sender not in self.echoed:
            self.echoed[sender] = message.text
            self.broadcast(Echo(sender, message.text), excluded=sender)
        return self.echoed[sender]

    def broadcast(self, message, excluded=None):
        for peer in self.me.peers:
            if peer != excluded:
                self.me.send(peer, message)
        self.on_message(self.me.name, message)

    def on_message(self, sender, message):
        senders, speaker = self.senders.setdefault(message, set()), message.speaker
        senders.add(sender)
        needed = self.quorum if isinstance(message, Echo) else self.faulty + 1
        if len(senders) >= needed and speaker not in self.ready:
            self.ready.add(speaker)
            self.broadcast(Ready(speaker, message.text))
        if isinstance(message, Ready) and len(senders) > 2 * self.faulty and speaker not in self.delivered:
            self.delivered.add(speaker)
            self.me.deliver([speaker, message.text])
