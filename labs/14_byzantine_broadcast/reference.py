"""The reference solution of lab 14: reliable broadcast with echo and ready.

Bracha: "Asynchronous Byzantine Agreement Protocols" (Information and Computation 75(2), 1987).
"""


class Say:
    def __init__(self, me):
        self.me = me
        self.all = [me.name, *me.peers]
        self.liars = (len(self.all) - 1) // 3  # so many at most
        self.votes = {}  # (kind, speaker, text) -> who sent it
        self.done = set()  # (kind, speaker): what I have sent and delivered

    def on_request(self, request):
        for node in self.all:
            self.me.send(node, {"type": "say", "text": request.args[0]})
        request.reply()

    def on_message(self, sender, message):
        kind, text = message["type"], message["text"]
        if kind == "say":
            self.vote("echo", sender, text)
            return
        speaker = message["speaker"]
        votes = self.votes.setdefault((kind, speaker, text), set())
        votes.add(sender)
        if kind == "echo" and len(votes) > (len(self.all) + self.liars) / 2:
            self.vote("ready", speaker, text)
        if kind == "ready" and len(votes) > self.liars:
            self.vote("ready", speaker, text)
        if kind == "ready" and len(votes) > 2 * self.liars and ("deliver", speaker) not in self.done:
            self.done.add(("deliver", speaker))
            self.me.deliver([speaker, text])

    def vote(self, kind, speaker, text):
        if (kind, speaker) not in self.done:
            self.done.add((kind, speaker))
            for node in self.all:
                self.me.send(node, {"type": kind, "speaker": speaker, "text": text})
