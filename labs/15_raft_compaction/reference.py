"""The reference solution of lab 15: Raft with log compaction and client sessions.

Ongaro and Ousterhout: "In Search of an Understandable Consensus Algorithm", extended version (2014), sections 7 and 8.
"""

KEPT = 20  # entries that stay although the state has them, for nodes that lack a few


class Store:
    def __init__(self, me):
        self.me = me
        # The log: [term, command] each. The first one has the number `first`, and is only there for its term.
        # The state, which is the snapshot: all up to number `upto`, as totals and each client's last [number, answer].
        fresh = [0, None, 0, [[0, None]], 0, {}, {}]
        self.term, self.voted, self.first, self.log, self.upto, self.totals, self.last = me.saved or fresh
        self.known = self.upto  # up to this number all is decided
        self.leader = None
        self.calm = False
        self.question, self.yes = None, set()
        self.have, self.next = {}, {}  # leader: what each node surely has of my log, and what I think it has
        self.waiting = []  # leader: requests

    def save(self):
        self.me.save([self.term, self.voted, self.first, self.log, self.upto, self.totals, self.last])

    # what clients want

    def on_request(self, request):
        if request.kind == "totals":
            request.reply(self.totals)
            return
        if self.leader != self.me.name:
            request.fail(f"ask {self.leader}")
            return
        self.waiting.append(request)
        command = list(request.args)
        if command[1] > self.done(command[0]) and all(entry[1] != command for entry in self.log):
            self.append(command)
        self.answer()

    def done(self, client):
        return self.last.get(client, [0])[0]

    def append(self, command):
        self.log.append([self.term, command])
        self.save()
        for peer in self.me.peers:
            if self.next[peer] >= self.first:  # else it gets the snapshot with the next sign of life
                self.send_news(peer)

    def answer(self):
        for request in self.waiting[:]:
            client, number, *_ = request.args
            if self.done(client) >= number:
                self.waiting.remove(request)
                if self.done(client) == number:
                    request.reply(self.last[client][1])
                else:
                    request.fail("this client has gone on")

    # the state

    def apply(self):
        while self.upto < self.known:
            self.upto += 1
            command = self.log[self.upto - self.first][1]
            if command is not None:
                self.count(*command)
        if self.upto - self.first > 2 * KEPT:
            del self.log[: self.upto - KEPT - self.first]
            self.first = self.upto - KEPT
        self.answer()

    def count(self, client, number, key, amount):
        if number > self.done(client):
            self.totals[key] = self.totals.get(key, 0) + amount
            self.last[client] = [number, self.totals[key]]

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

    def newest(self):
        return [self.log[-1][0], self.first + len(self.log) - 1]

    def ask(self, question, term):
        self.question, self.yes = [question, term], {self.me.name}
        for peer in self.me.peers:
            self.me.send(peer, {"type": question, "term": term, "newest": self.newest()})

    def hear_yes(self, sender, question):
        if question != self.question:
            return
        self.yes.add(sender)
        if len(self.yes) > (len(self.me.peers) + 1) // 2:
            asked, term = question
            self.question = None
            if asked == "vote for me":
                self.lead()
            elif term > self.term:
                self.enter(term, self.me.name)
                self.ask("vote for me", term)

    def lead(self):
        self.leader, self.calm = self.me.name, True
        self.me.cancel("patience")
        self.me.cancel("doubt")
        self.have = dict.fromkeys(self.me.peers, 0)
        self.next = dict.fromkeys(self.me.peers, self.newest()[1])
        self.append(None)  # an entry of my own term: with it, those before are decided
        self.me.timer("beat", 0.15)

    def enter(self, term, voted):
        if self.leader == self.me.name:
            self.calm = False
            self.on_start()
        if term > self.term:
            self.leader, self.waiting = None, []
            self.question = None  # a late answer to it is no vote for this term
        self.term, self.voted = term, voted
        self.save()

    # the log

    def beat(self):
        for peer in self.me.peers:
            self.send_news(peer)
        self.me.timer("beat", 0.15)

    def send_news(self, peer):
        after = self.next[peer]
        if after < self.first:
            self.me.send(peer, {
                "type": "snapshot", "term": self.term, "upto": self.upto, "of": self.log[self.upto - self.first][0],
                "totals": self.totals, "last": self.last,
            })  # fmt: skip
        else:
            self.me.send(peer, {
                "type": "entries", "term": self.term, "after": after, "of": self.log[after - self.first][0],
                "new": self.log[after - self.first + 1 :], "known": self.known,
            })  # fmt: skip

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "would you":
            if term <= self.term:
                self.me.send(sender, {"type": "news", "term": self.term})
            elif not self.calm and message["newest"] >= self.newest():
                self.me.send(sender, {"type": "yes", "to": kind, "term": term})
            return
        if kind == "yes":
            self.hear_yes(sender, [message["to"], term])
            return
        if term > self.term:
            self.enter(term, None)
        if term < self.term:
            self.me.send(sender, {"type": "news", "term": self.term})
        elif kind == "vote for me" and self.voted in (None, sender) and message["newest"] >= self.newest():
            self.enter(term, sender)
            self.me.send(sender, {"type": "yes", "to": kind, "term": term})
            self.on_start()
        elif kind in ("entries", "snapshot"):
            self.leader, self.calm = sender, True
            self.me.timer("doubt", 0.5)
            self.on_start()
            if kind == "entries":
                self.take(sender, message)
            else:
                self.restore(sender, message)
            self.apply()
        elif kind == "have" and self.leader == self.me.name:
            self.have[sender] = max(self.have[sender], message["upto"])
            self.next[sender] = max(self.next[sender], message["upto"])
            reached = sorted([self.newest()[1], *self.have.values()])[len(self.me.peers) // 2]
            if reached > self.known and self.log[reached - self.first][0] == self.term:
                self.known = reached
                self.apply()
        elif kind == "missing" and self.leader == self.me.name:
            self.next[sender] = message["upto"]
            self.send_news(sender)

    def take(self, leader, message):
        cut = max(0, self.first - message["after"])  # the state has these
        new, after = message["new"][cut:], message["after"] + cut
        at = after - self.first
        if at >= len(self.log) or (not cut and self.log[at][0] != message["of"]):
            self.me.send(leader, {"type": "missing", "term": self.term, "upto": self.upto})
            return
        if self.log[at + 1 : at + 1 + len(new)] != new:  # else what I have beyond it stays: the message may be old
            self.log[at + 1 :] = new
            self.save()
        self.me.send(leader, {"type": "have", "term": self.term, "upto": after + len(new)})
        self.known = max(self.known, min(message["known"], after + len(new)))

    def restore(self, leader, message):
        upto, at = message["upto"], message["upto"] - self.first
        if upto > self.upto:  # else the message is old
            same = at < len(self.log) and self.log[at][0] == message["of"]
            self.log = self.log[at:] if same else [[message["of"], None]]
            self.first = self.upto = upto
            self.known = max(self.known, upto)
            self.totals, self.last = message["totals"], message["last"]
            self.save()
        self.me.send(leader, {"type": "have", "term": self.term, "upto": upto})
