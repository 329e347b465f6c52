"""The reference solution of lab 13: Raft, on the elections of lab 12.

Ongaro and Ousterhout: "In Search of an Understandable Consensus Algorithm" (USENIX ATC 2014), sections 5.3 and 5.4.
"""


class Log:
    def __init__(self, me):
        self.me = me
        self.term, self.voted, self.log = me.saved or [0, None, []]  # the log: [term, command] each, from number 1 on
        self.leader = None
        self.calm = False
        self.question, self.yes = None, set()
        self.known = 0  # up to this number all is decided
        self.delivered = 0
        self.have = {}  # leader: how much of my log each node has
        self.clients = {}  # leader: command -> requests that wait for it

    # what clients want

    def on_request(self, request):
        command = request.args[0]
        if self.leader != self.me.name:
            request.fail(f"ask {self.leader}")
            return
        self.clients.setdefault(command, []).append(request)
        if not any(entry[1] == command for entry in self.log):
            self.append(command)
        self.answer()

    def append(self, command):
        self.log.append([self.term, command])
        self.save()
        for peer in self.me.peers:
            self.send_entries(peer)

    def answer(self):
        while self.delivered < self.known:
            self.delivered += 1
            command = self.log[self.delivered - 1][1]
            if command is not None:
                self.me.deliver([self.delivered, command])
        for command in list(self.clients):
            number = next((n for n, entry in enumerate(self.log[: self.known], 1) if entry[1] == command), None)
            if number is not None:
                for request in self.clients.pop(command):
                    request.reply(number)

    def save(self):
        self.me.save([self.term, self.voted, self.log])

    # elections

    def on_start(self):
        self.me.timer("patience", 0.5 + 0.5 * self.me.random.random())

    def on_timer(self, name):
        if name == "doubt":
            self.calm = False
        elif name == "patience":
            self.leader = None
            self.ask("would you", self.term + 1)
            self.on_start()
        elif self.leader == self.me.name:
            self.beat()

    def last(self):
        return [self.log[-1][0] if self.log else 0, len(self.log)]

    def ask(self, question, term):
        self.question, self.yes = [question, term], {self.me.name}
        for peer in self.me.peers:
            self.me.send(peer, {"type": question, "term": term, "last": self.last()})

    def count(self, sender, question):
        if question != self.question:
            return
        self.yes.add(sender)
        if len(self.yes) > (len(self.me.peers) + 1) // 2:
            asked, term = question
            self.question = None
            if asked == "vote for me":
                self.leader, self.calm = self.me.name, True
                self.me.cancel("patience")
                self.me.cancel("doubt")
                self.have = dict.fromkeys(self.me.peers, 0)
                self.append(None)  # an entry of my own term: with it, those before are decided
                self.beat()
            elif term > self.term:
                self.enter(term, self.me.name)
                self.ask("vote for me", term)

    def enter(self, term, voted):
        if self.leader == self.me.name:
            self.calm = False
            self.on_start()
        if term > self.term:
            self.leader, self.clients = None, {}
            self.question = None  # a late answer to it is no vote for this term
        self.term, self.voted = term, voted
        self.save()

    # the log

    def beat(self):
        for peer in self.me.peers:
            self.send_entries(peer)
        self.me.timer("beat", 0.15)

    def send_entries(self, peer):
        after = self.have[peer]
        self.me.send(peer, {
            "type": "entries", "term": self.term, "after": after, "of": self.log[after - 1][0] if after else 0,
            "new": self.log[after:], "known": self.known,
        })  # fmt: skip

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "would you":
            if term <= self.term:
                self.me.send(sender, {"type": "news", "term": self.term})
            elif not self.calm and message["last"] >= self.last():
                self.me.send(sender, {"type": "yes", "to": kind, "term": term})
            return
        if kind == "yes":
            self.count(sender, [message["to"], term])
            return
        if term > self.term:
            self.enter(term, None)
        if term < self.term:
            self.me.send(sender, {"type": "news", "term": self.term})
        elif kind == "vote for me" and self.voted in (None, sender) and message["last"] >= self.last():
            self.enter(term, sender)
            self.me.send(sender, {"type": "yes", "to": kind, "term": term})
            self.on_start()
        elif kind == "entries":
            self.leader, self.calm = sender, True
            self.me.timer("doubt", 0.5)
            self.on_start()
            self.take(sender, message)
        elif kind == "have" and self.leader == self.me.name:
            self.have[sender] = max(self.have[sender], message["upto"])
            reached = sorted([len(self.log), *self.have.values()], reverse=True)[
                len(self.have) // 2 + len(self.have) % 2
            ]
            if reached > self.known and self.log[reached - 1][0] == self.term:
                self.known = reached
                self.answer()
        elif kind == "missing" and self.leader == self.me.name:
            self.have[sender] = 0
            self.send_entries(sender)

    def take(self, leader, message):
        after, new = message["after"], message["new"]
        if after > len(self.log) or (after and self.log[after - 1][0] != message["of"]):
            self.me.send(leader, {"type": "missing", "term": self.term})
            return
        mine = self.log[after : after + len(new)]
        if mine != new:  # else what I have beyond it stays: this message may be an old one
            self.log = self.log[:after] + new
            self.save()
        self.me.send(leader, {"type": "have", "term": self.term, "upto": after + len(new)})
        self.known = max(self.known, min(message["known"], after + len(new)))
        self.answer()
