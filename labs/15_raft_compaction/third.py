"""Another correct solution of lab 15: each term has its leader by its number, as in `third.py` of lab 13.

Every thirty requests, a node makes a snapshot and begins a new log after it. The leader sends the whole of both once to
each node in its term, and then only what is new.
"""

LONG = 30


class State:
    """Equal requests in equal order make equal states. ``number``: how many there were."""

    def __init__(self, number, totals, last):
        self.number, self.totals, self.last = number, dict(totals), dict(last)

    def apply(self, client, request, key, amount):
        self.number += 1
        if self.knows(client) < request:
            self.totals[key] = self.totals.get(key, 0) + amount
            self.last[client] = [request, self.totals[key]]

    def knows(self, client):
        return self.last[client][0] if client in self.last else 0

    def picture(self):
        return [self.number, dict(self.totals), dict(self.last)]


class Store:
    def __init__(self, me):
        self.me = me
        self.names = sorted([me.name, *me.peers])
        self.most = len(self.names) // 2 + 1
        # the latest term that I have agreed to; the term whose leader gave me the rest; the snapshot; what came after
        self.term, self.since, self.snapshot, self.log = me.saved or [0, 0, [0, {}, {}], []]
        self.state = State(*self.snapshot)
        self.decided = self.state.number
        self.works = False  # the leader of the term has called lately
        self.wish, self.agree = 0, set()
        self.joined = {}  # of my own term: node -> since when it has which snapshot and log
        self.have = {}  # of my own term: node -> up to which number it has what I have
        self.clients = []  # requests without an answer

    def save(self):
        self.me.save([self.term, self.since, self.snapshot, self.log])

    def leader_of(self, term):
        return self.names[(term - 1) % len(self.names)]

    def leads(self):
        return self.works and self.leader_of(self.term) == self.me.name

    def end(self):
        return self.snapshot[0] + len(self.log)

    # what clients want

    def on_request(self, request):
        if request.kind == "totals":
            request.reply(self.state.totals)
        elif self.leads():
            self.clients.append(request)
            asked = list(request.args)
            if self.state.knows(asked[0]) < asked[1] and asked not in self.log:
                self.log.append(asked)
                self.save()
                self.spread()
            self.tell()
        else:
            request.fail(f"ask {self.leader_of(self.term)}")

    def tell(self):
        """All that is decided counts; clients get their answers; a long log becomes a snapshot."""
        while self.state.number < self.decided:
            self.state.apply(*self.log[self.state.number - self.snapshot[0]])
        for request in list(self.clients):
            client, number, _, _ = request.args
            if number <= self.state.knows(client):
                self.clients.remove(request)
                request.reply(self.state.last[client][1])
        if self.state.number - self.snapshot[0] >= LONG:
            self.log = self.log[self.state.number - self.snapshot[0] :]
            self.snapshot = self.state.picture()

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
            self.spread(everybody=True)
            self.me.timer("beat", 0.12)

    def cast(self, kind, term):
        for peer in self.me.peers:
            self.me.send(peer, {"type": kind, "term": term})

    def enter(self, term):
        self.term, self.works, self.clients = term, False, []
        mine = [self.since, self.snapshot, self.log]
        self.joined = {self.me.name: mine}
        self.save()
        self.on_start()
        if self.leader_of(term) != self.me.name:
            self.me.send(self.leader_of(term), {"type": "joined", "term": term, "mine": mine})

    def lead(self):
        _, snapshot, log = max(self.joined.values(), key=lambda found: (found[0], found[1][0] + len(found[2])))
        self.adopt(snapshot, log)
        self.works, self.have = True, {}
        self.me.cancel("patience")
        self.on_timer("beat")

    def adopt(self, snapshot, log):
        """What I have counted is decided, so it is in these, too."""
        self.since, self.snapshot, self.log = self.term, snapshot, list(log)
        if snapshot[0] > self.state.number:
            self.state = State(*snapshot)
        self.decided = max(self.decided, snapshot[0])
        self.save()

    def spread(self, everybody=False):
        """``everybody``: also those who need the snapshot, which is large."""
        for peer in self.me.peers:
            after = self.have.get(peer, -1)
            if after >= self.snapshot[0]:
                new = {"type": "log", "after": after, "new": self.log[after - self.snapshot[0] :]}
            elif everybody:
                new = {"type": "all", "snapshot": self.snapshot, "log": self.log}
            else:
                continue
            self.me.send(peer, {**new, "term": self.term, "decided": self.decided})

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
                self.joined[sender] = message["mine"]
                if len(self.joined) >= self.most:
                    self.lead()
            elif kind in ("log", "all"):
                self.works = True
                self.on_start()
                self.take(sender, message)
            elif kind == "have" and self.leads():
                self.have[sender] = max(self.have.get(sender, -1), message["upto"])
                reached = sorted([self.end(), *(self.have.get(peer, 0) for peer in self.me.peers)])[-self.most]
                self.decided = max(self.decided, reached)
                self.tell()

    def take(self, leader, message):
        """Within a term the log only grows, so a longer one is a newer one."""
        if message["type"] == "all":
            end = message["snapshot"][0] + len(message["log"])
            if self.since != self.term or end > self.end():
                self.adopt(message["snapshot"], message["log"])
        else:
            after, new = message["after"], message["new"]
            if self.since != self.term or after > self.end():
                return  # what came before is still on its way
            end = after + len(new)
            if end > self.end():
                self.log += new[self.end() - after :]
                self.save()
        self.me.send(leader, {"type": "have", "term": self.term, "upto": end})
        self.decided = max(self.decided, min(message["decided"], end))
        self.tell()
