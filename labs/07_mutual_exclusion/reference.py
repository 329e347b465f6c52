"""The reference solution of lab 07.

Ricart and Agrawala: "An Optimal Algorithm for Mutual Exclusion in Computer Networks" (CACM 24(1), 1981).
"""


class Turn:
    def __init__(self, me):
        self.me = me
        self.clock = 0
        self.want = None  # (number, name) while I want to enter or am inside
        self.granted = set()
        self.waiting = []  # whom I owe an answer
        self.request = None

    def on_request(self, request):
        if request.kind == "enter":
            self.clock += 1
            self.want = [self.clock, self.me.name]
            self.granted = set()
            self.request = request
            for peer in self.me.peers:
                self.me.send(peer, {"type": "ask", "at": self.want})
        else:
            self.want = None
            for peer, at in self.waiting:
                self.me.send(peer, {"type": "yes", "at": at})
            self.waiting = []
            request.reply()

    def on_message(self, sender, message):
        at = message["at"]
        if message["type"] == "ask":
            self.clock = max(self.clock, at[0])
            mine_is_first = self.want is not None and self.want < at
            if mine_is_first:
                if [sender, at] not in self.waiting:
                    self.waiting.append([sender, at])
            else:
                self.me.send(sender, {"type": "yes", "at": at})
        elif at == self.want:
            self.granted.add(sender)
            if len(self.granted) == len(self.me.peers) and self.request is not None:
                self.request.reply()
                self.request = None
