"""Another correct solution of lab 12: nobody stands for election. Each term has its leader by its number.

Term 1 belongs to the first node by name, term 2 to the second, and so on, in turn, as the "views" of Viewstamped
Replication (Liskov and Cowling, 2012). Nodes only agree to leave a term; a majority must have done so first.
"""


class Leader:
    def __init__(self, me):
        self.me = me
        self.names = sorted([me.name, *me.peers])
        self.most = len(self.names) // 2 + 1
        self.term = me.saved or 0  # the latest that I have agreed to
        self.works = False  # its leader has called lately
        self.wish, self.agree = 0, set()  # a term that I would like, and who would, too
        self.joined = set()  # of my own term: who has agreed to it

    def leader_of(self, term):
        return self.names[(term - 1) % len(self.names)]

    def on_start(self):
        self.me.timer("patience", 0.4 + 0.4 * self.me.random.random())

    def on_request(self, request):
        request.reply([self.term, self.leader_of(self.term) if self.works and self.term else None])

    def tell(self, nodes, kind, term):
        for node in nodes:
            self.me.send(node, {"type": kind, "term": term})

    def on_timer(self, name):
        if name == "beat":
            if self.works and self.leader_of(self.term) == self.me.name:
                self.lead()
            return
        self.works = False
        self.want(max(self.term, self.wish) + 1)

    def want(self, term):
        self.wish, self.agree = term, {self.me.name}
        self.tell(self.me.peers, "leave?", term)
        self.me.timer("patience", 0.2 + 0.2 * self.me.random.random())

    def enter(self, term):
        """From now on, nothing of an earlier term counts."""
        self.term, self.works, self.joined = term, False, {self.me.name}
        self.me.save(term)
        self.on_start()
        leader = self.leader_of(term)
        if leader != self.me.name:
            self.tell([leader], "joined", term)

    def lead(self):
        self.works = True
        self.me.cancel("patience")
        self.tell(self.me.peers, "I lead", self.term)
        self.me.timer("beat", 0.12)

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "leave?":
            if term > self.term and not self.works:
                self.tell([sender], "yes", term)
        elif kind == "yes":
            if term == self.wish > self.term:
                self.agree.add(sender)
                if len(self.agree) >= self.most:
                    self.tell(self.me.peers, "enter", term)
                    self.enter(term)
        elif term < self.term:
            self.tell([sender], "enter", self.term)
        elif kind == "joined" or kind == "enter":
            if term > self.term:
                self.enter(term)
            if kind == "joined" and self.leader_of(term) == self.me.name:
                self.joined.add(sender)
                if len(self.joined) >= self.most and not self.works:
                    self.lead()
        elif kind == "I lead":
            if term > self.term:
                self.enter(term)
            self.works = True
            self.on_start()
