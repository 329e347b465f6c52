"""The reference solution of lab 12: Raft's leader election, with pre-vote.

Ongaro and Ousterhout: "In Search of an Understandable Consensus Algorithm" (USENIX ATC 2014), section 5.2; the question
that keeps a returning node from disturbing the others: Ongaro's thesis (2014), section 9.6.
"""


class Leader:
    def __init__(self, me):
        self.me = me
        self.term, self.voted = me.saved or [0, None]
        self.leader = None  # of this term, as far as I know
        self.calm = False  # I have heard from a leader lately
        self.question = None
        self.yes = set()

    def on_start(self):
        self.wait()

    def on_request(self, request):
        request.reply([self.term, self.leader])

    def wait(self):
        self.me.timer("election", 0.5 + 0.5 * self.me.random.random())

    def on_timer(self, name):
        if name == "leader silent":
            self.calm = False
        elif name == "election":
            self.leader = None
            self.ask("PreVote", self.term + 1)
            self.wait()
        elif self.leader == self.me.name:
            self.lead()

    def ask(self, question, term):
        self.question, self.yes = [question, term], {self.me.name}
        for peer in self.me.peers:
            self.me.send(peer, {"type": question, "term": term})

    def lead(self):
        self.leader, self.calm = self.me.name, True
        self.me.cancel("election")
        self.me.cancel("leader silent")
        for peer in self.me.peers:
            self.me.send(peer, {"type": "Heartbeat", "term": self.term})
        self.me.timer("heartbeat", 0.15)

    def enter(self, term, voted):
        self.term, self.voted = term, voted
        self.me.save([term, voted])

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "PreVote":
            if term <= self.term:
                self.me.send(sender, {"type": "StaleTerm", "term": self.term})
            elif not self.calm:
                self.me.send(sender, {"type": "Vote", "to": kind, "term": term})
            return
        if kind == "Vote":
            self.count(sender, [message["to"], term])
            return
        if term > self.term:
            self.enter(term, None)
            self.question = None  # a late answer to it is no vote for this term
            if self.leader == self.me.name:
                self.calm = False
                self.wait()
            self.leader = None
        if term < self.term:
            self.me.send(sender, {"type": "StaleTerm", "term": self.term})
        elif kind == "RequestVote" and self.voted in (None, sender):
            self.enter(term, sender)
            self.me.send(sender, {"type": "Vote", "to": kind, "term": term})
            self.wait()
        elif kind == "Heartbeat":
            self.leader, self.calm = sender, True
            self.me.timer("leader silent", 0.5)
            self.wait()

    def count(self, sender, question):
        if question != self.question:
            return
        self.yes.add(sender)
        if len(self.yes) > (len(self.me.peers) + 1) // 2:
            asked, term = question
            self.question = None
            if asked == "RequestVote":
                self.lead()
            elif term > self.term:
                self.leader = None  # whoever led until now does not lead this term
                self.enter(term, self.me.name)
                self.ask("RequestVote", term)
