"""Another correct solution of lab 15: no log. The nodes agree on one state after the other.

Lamport: "Paxos Made Simple" (2001), section 2, for each state. Every node has a state that is decided, and at most one
bundle of requests that leads to the next. The leader begins another bundle when a majority has the one before.
"""


class Store:
    def __init__(self, me):
        self.me = me
        names = sorted([me.name, *me.peers])
        self.own, self.count = names.index(me.name) + 1, len(names)
        # the state: its number, the totals, each client's last [number, answer]; what comes next: [ballot, requests]
        self.promised, self.state, self.coming = me.saved or [0, [0, {}, {}], None]
        self.leader, self.calm = None, False
        self.ballot, self.promises = 0, {}
        self.waiting, self.yes = [], set()

    def save(self):
        self.me.save([self.promised, self.state, self.coming])

    def on_start(self):
        self.me.timer("patience", 0.5 + 0.5 * self.me.random.random())

    def on_request(self, request):
        if request.kind == "totals":
            request.reply(self.state[1])
        elif self.leader != self.me.name:
            request.fail(f"ask {self.leader}")
        else:
            self.waiting.append(request)
            self.go_on()

    def go_on(self):
        """Leader: answer what the state has; all else that clients wait for comes next."""
        last = self.state[2]
        for request in self.waiting[:]:
            client, number, *_ = request.args
            if last.get(client, [0])[0] >= number:
                self.waiting.remove(request)
                request.reply(last[client][1])
        if self.waiting and self.coming is None:
            self.coming, self.yes = [self.promised, list(dict.fromkeys(r.args for r in self.waiting))], {self.me.name}
            self.save()
            self.spread()

    def step(self):
        """What was to come is decided."""
        _, totals, last = self.state
        for client, number, key, amount in self.coming[1]:
            if number > last.get(client, [0])[0]:
                totals[key] = totals.get(key, 0) + amount
                last[client] = [number, totals[key]]
        self.state[0] += 1
        self.coming = None

    def on_timer(self, name):
        if name == "doubt":
            self.calm = False
        elif name == "patience":
            self.leader = None
            self.campaign()
        elif self.leader == self.me.name:
            self.spread()
            self.me.timer("beat", 0.15)

    def campaign(self):
        self.ballot, self.promises = self.own, {}
        while self.ballot <= self.promised:
            self.ballot += self.count
        for peer in self.me.peers:
            self.me.send(peer, {"type": "promise?", "ballot": self.ballot})
        self.on_start()

    def spread(self):
        for peer in self.me.peers:
            self.me.send(peer, self.news())

    def news(self):
        requests = self.coming and self.coming[1]
        return {"type": "news", "ballot": self.promised, "upto": self.state[0], "coming": requests}

    def on_message(self, sender, message):
        kind, ballot = message["type"], message["ballot"]
        if kind == "promise?":
            if ballot > self.promised and (not self.calm or self.leader == sender):
                self.promise(ballot)
                mine = {"state": self.state, "coming": self.coming}
                self.me.send(sender, {"type": "promise", "ballot": ballot, **mine})
        elif kind == "promise" and ballot == self.ballot > self.promised:
            self.promises[sender] = message
            if len(self.promises) >= self.count // 2:
                self.lead()
        elif kind == "news" and ballot >= self.promised:
            self.promise(ballot)
            self.leader, self.calm = sender, True
            self.me.timer("doubt", 0.5)
            self.on_start()
            self.accept(sender, message)
        elif kind == "news":
            self.me.send(sender, {"type": "higher", "ballot": self.promised})
        elif kind == "higher" and ballot > self.promised:
            self.promise(ballot)
            self.campaign()
        elif self.leader == self.me.name and ballot == self.promised:
            if kind == "behind":
                self.me.send(sender, {**self.news(), "state": self.state})
            elif kind == "accepted" and self.coming and message["number"] == self.state[0] + 1:
                self.yes.add(sender)
                if len(self.yes) > self.count // 2:
                    self.step()
                    self.go_on()

    def lead(self):
        """Begin with the latest state, and what may be decided already after it: the requests of the latest ballot."""
        offers = [{"state": self.state, "coming": self.coming}, *self.promises.values()]
        self.state = max((offer["state"] for offer in offers), key=lambda state: state[0])
        coming = [offer["coming"] for offer in offers if offer["coming"] and offer["state"][0] == self.state[0]]
        self.promise(self.ballot)
        self.coming = [self.ballot, max(coming)[1]] if coming else None
        self.save()
        self.leader, self.calm, self.yes = self.me.name, True, {self.me.name}
        self.me.cancel("patience")
        self.me.cancel("doubt")
        self.on_timer("beat")

    def accept(self, leader, message):
        ballot, upto = message["ballot"], message["upto"]
        if self.coming and self.coming[0] == ballot and self.state[0] + 1 == upto:
            self.step()
        if upto > self.state[0]:
            if "state" not in message:
                self.me.send(leader, {"type": "behind", "ballot": ballot})
                return
            self.state, self.coming = message["state"], None
        if upto == self.state[0] and message["coming"]:
            if self.coming != [ballot, message["coming"]]:
                self.coming = [ballot, message["coming"]]
                self.save()
            self.me.send(leader, {"type": "accepted", "ballot": ballot, "number": upto + 1})

    def promise(self, ballot):
        if ballot > self.promised:
            if self.leader == self.me.name:
                self.leader, self.calm, self.waiting = None, False, []
                self.on_start()
            self.promised = ballot
            self.save()
