"""Another correct solution of lab 13: each term has its leader by its number, as in `third.py` of lab 12.

The leader begins with the newest log of a majority (Viewstamped Replication: Liskov and Cowling, 2012). Within a term
the log only grows, so a longer one is a newer one, and entries need no terms of their own.
"""


class Log:
    def __init__(self, me):
        self.me = me
        self.names = sorted([me.name, *me.peers])
        self.most = len(self.names) // 2 + 1
        # the latest term that I have agreed to; the term whose leader gave me the log; the log
        self.term, self.since, self.log = me.saved or [0, 0, []]
        self.works = False  # the leader of the term has called lately
        self.wish, self.agree = 0, set()
        self.joined = {}  # of my own term: node -> its log, and since when
        self.have = {}  # of my own term: node -> how much of my log it has
        self.decided, self.delivered = 0, 0
        self.clients = {}  # command -> requests

    def save(self):
        self.me.save([self.term, self.since, self.log])

    def leader_of(self, term):
        return self.names[(term - 1) % len(self.names)]

    def leads(self):
        return self.works and self.leader_of(self.term) == self.me.name

    # what clients want

    def on_request(self, request):
        if not self.leads():
            request.fail(f"ask {self.leader_of(self.term)}")
            return
        command = request.args[0]
        self.clients.setdefault(command, []).append(request)
        if command not in self.log:
            self.log.append(command)
            self.save()
            self.spread()
        self.tell()

    def tell(self):
        while self.delivered < self.decided:
            self.delivered += 1
            self.me.deliver([self.delivered, self.log[self.delivered - 1]])
        for command in list(self.clients):
            if command in self.log[: self.decided]:
                for request in self.clients.pop(command):
                    request.reply(self.log.index(command) + 1)

    # terms

    def on_start(self):
        self.me.timer("patience", 0.4 + 0.4 * self.me.random.random())

    def on_timer(self, name):
        if name == "patience":
            self.works = False
            self.wish, self.agree = max(self.term, self.wish) + 1, {self.me.name}
            self.cast("leave?", self.wish)
            self.me.timer("patience", 0.2 + 0.2 * self.me.random.random())
        elif self.leads():
            self.spread()
            self.me.timer("beat", 0.12)

    def cast(self, kind, term):
        for peer in self.me.peers:
            self.me.send(peer, {"type": kind, "term": term})

    def enter(self, term):
        self.term, self.works, self.clients = term, False, {}
        self.joined = {self.me.name: [self.since, self.log]}
        self.save()
        self.on_start()
        if self.leader_of(term) != self.me.name:
            self.me.send(self.leader_of(term), {"type": "joined", "term": term, "log": [self.since, self.log]})

    def lead(self):
        _, log = max(self.joined.values(), key=lambda found: (found[0], len(found[1])))
        self.since, self.log, self.works = self.term, list(log), True
        self.have = dict.fromkeys(self.me.peers, 0)
        self.save()
        self.me.cancel("patience")
        self.on_timer("beat")

    def spread(self):
        for peer in self.me.peers:
            after = self.have[peer]
            self.me.send(peer, {"type": "log", "term": self.term, "after": after, "new": self.log[after:],
                                "decided": self.decided})  # fmt: skip

    def on_message(self, sender, message):
        kind, term = message["type"], message["term"]
        if kind == "leave?":
            if term > self.term and not self.works:
                self.me.send(sender, {"type": "yes", "term": term})
        elif kind == "yes":
            if term == self.wish > self.term:
                self.agree.add(sender)
                if len(self.agree) >= self.most:
                    self.cast("enter", term)
                    self.enter(term)
        elif term < self.term:
            self.me.send(sender, {"type": "enter", "term": self.term})
        else:
            if term > self.term:
                self.enter(term)
            if kind == "joined" and self.since < term:  # else I have led this term, perhaps before a restart
                self.joined[sender] = message["log"]
                if len(self.joined) >= self.most:
                    self.lead()
            elif kind == "log":
                self.works = True
                self.on_start()
                self.take(sender, message["after"], message["new"], message["decided"])
            elif kind == "have" and self.leads():
                self.have[sender] = max(self.have[sender], message["upto"])
                reached = sorted([len(self.log), *self.have.values()], reverse=True)[self.most - 1]
                self.decided = max(self.decided, reached)
                self.tell()

    def take(self, leader, after, new, decided):
        if self.since != self.term:
            if after:
                return  # the first message of this term, with the whole log, is still on its way
            self.since, self.log = self.term, new
            self.save()
        elif after + len(new) > len(self.log) >= after:
            self.log = self.log[:after] + new
            self.save()
        if len(self.log) >= after:
            self.me.send(leader, {"type": "have", "term": self.term, "upto": min(after + len(new), len(self.log))})
        self.decided = max(self.decided, min(decided, len(self.log)))
        self.tell()
