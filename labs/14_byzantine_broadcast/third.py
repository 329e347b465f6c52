"""Another correct solution of lab 14: a node only ever says how sure it is of a text.

1: I heard it from its speaker. 2: I am sure of it. Who is sure supports the text at least as much as one who heard it.
"""

HEARD, SURE, DONE = 1, 2, 3


class Say:
    def __init__(self, me):
        self.me = me
        self.others = len(me.peers)
        self.support = {}  # (speaker, text) -> node -> HEARD or SURE
        self.mine = {}  # speaker -> how far I am with it

    def on_request(self, request):
        self.rise(self.me.name, request.args[0], HEARD)
        request.reply()

    def on_message(self, sender, message):
        speaker, text, level = message["of"], message["text"], message["level"]
        if sender == speaker:
            self.rise(speaker, text, HEARD)
        self.note(sender, speaker, text, level)

    def rise(self, speaker, text, level):
        if self.mine.get(speaker, 0) < level:
            self.mine[speaker] = level
            for peer in self.me.peers:
                self.me.send(peer, {"type": "support", "of": speaker, "text": text, "level": level})
            self.note(self.me.name, speaker, text, level)

    def note(self, node, speaker, text, level):
        support = self.support.setdefault((speaker, text), {})
        support[node] = max(level, support.get(node, 0))
        liars = self.others // 3
        sure = sum(level == SURE for level in support.values())
        if len(support) > (self.others + 1 + liars) / 2 or sure > liars:
            self.rise(speaker, text, SURE)
        if sure > 2 * liars and self.mine.get(speaker) == SURE:
            self.mine[speaker] = DONE
            self.me.deliver([speaker, text])
