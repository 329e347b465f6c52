"""Another correct solution of lab 12: every node has terms of its own, so that no vote need be remembered.

Lamport: "Paxos Made Simple" (2001), section 2.2: a ballot belongs to one node, and a node that has promised a ballot
ignores lower ones. Node number k of n owns the terms k, n + k, 2n + k, ...
"""


class Leader:
    def __init__(self, me):
        self.me = me
        names = sorted([me.name, *me.peers])
        self.own, self.count = names.index(me.name) + 1, len(names)
        self.promised = me.saved or 0
        self.leader = [0, None]
        self.calm = False
        self.ballot, self.promises = 0, set()

    def on_start(self):
        self.me.timer("patience", 0.5 + 0.5 * self.me.random.random())

    def on_request(self, request):
        request.reply(self.leader)

    def on_timer(self, name):
        if name == "doubt":
            self.calm = False
        elif name == "beat" and self.leader == [self.promised, self.me.name]:
            self.lead()
        elif name == "patience":
            self.leader = [self.leader[0], None]
            self.campaign()

    def campaign(self):
        self.ballot, self.promises = self.own, set()
        while self.ballot <= self.promised:
            self.ballot += self.count
        for peer in self.me.peers:
            self.me.send(peer, {"type": "promise?", "term": self.ballot})
        self.on_start()

    def lead(self):
        self.leader = [self.promised, self.me.name]
        self.me.cancel("patience")
        for peer in self.me.peers:
            self.me.send(peer, {"type": "leader", "term": self.promised})
        self.me.timer("beat", 0.15)

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "promise?":
            known = self.calm or self.leader[1] == self.me.name
            if term > self.promised and (not known or self.leader[1] == sender):
                self.promise(term)
                self.me.send(sender, {"type": "promise", "term": term})
        elif kind == "promise" and term == self.ballot and term > self.promised:
            self.promises.add(sender)
            if len(self.promises) >= self.count // 2:  # with mine, which I give now
                self.promise(term)
                self.lead()
        elif kind == "leader" and term >= self.promised:
            if term > self.promised:
                self.promise(term)
            self.leader, self.calm = [term, sender], True
            self.me.timer("doubt", 0.5)
            self.on_start()
        elif kind == "leader":
            self.me.send(sender, {"type": "higher", "term": self.promised})
        elif kind == "higher" and term > self.promised:
            self.promise(term)
            self.campaign()

    def promise(self, term):
        self.promised = term
        self.me.save(term)
