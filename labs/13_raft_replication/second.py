"""Another correct solution of lab 13: Paxos for all numbers at once, where the new leader collects what others have.

Lamport: "Paxos Made Simple" (2001), section 3. Nobody compares logs before a vote; who is promised a ballot is told all
that was accepted before, and proposes it again as its own.
"""


class Log:
    def __init__(self, me):
        self.me = me
        names = sorted([me.name, *me.peers])
        self.own, self.count = names.index(me.name) + 1, len(names)
        self.promised, self.log = me.saved or [0, []]  # [ballot, command] each
        self.leader, self.calm = None, False
        self.ballot, self.promises = 0, {}
        self.decided, self.delivered = 0, 0
        self.have, self.clients = {}, {}

    def on_start(self):
        self.me.timer("patience", 0.5 + 0.5 * self.me.random.random())

    def on_request(self, request):
        command = request.args[0]
        if self.leader != self.me.name:
            request.fail(f"ask {self.leader}")
        else:
            self.clients.setdefault(command, []).append(request)
            if all(entry[1] != command for entry in self.log):
                self.log.append([self.promised, command])
                self.save()
                self.spread()
            self.tell()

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
            self.me.send(peer, {
                "type": "accept", "ballot": self.promised, "after": self.have[peer],
                "commands": [entry[1] for entry in self.log[self.have[peer] :]], "decided": self.decided,
            })  # fmt: skip

    def on_message(self, sender, message):
        kind, ballot = message["type"], message["ballot"]
        if kind == "promise?":
            if ballot > self.promised and (not self.calm or self.leader == sender):
                self.promise(ballot)
                self.me.send(sender, {"type": "promise", "ballot": ballot, "log": self.log})
        elif kind == "promise" and ballot == self.ballot > self.promised:
            self.promises[sender] = message["log"]
            if len(self.promises) >= self.count // 2:
                self.lead()
        elif kind == "accept" and ballot >= self.promised:
            self.promise(ballot)
            self.leader, self.calm = sender, True
            self.me.timer("doubt", 0.5)
            self.on_start()
            self.accept(sender, message)
        elif kind == "accept":
            self.me.send(sender, {"type": "higher", "ballot": self.promised})
        elif kind == "higher" and ballot > self.promised:
            self.promise(ballot)
            self.campaign()
        elif kind == "accepted" and self.leader == self.me.name and ballot == self.promised:
            self.have[sender] = max(self.have[sender], message["upto"])
            self.decided = max(self.decided, sorted([len(self.log), *self.have.values()])[(self.count - 1) // 2])
            self.tell()

    def lead(self):
        """Take over the newest log: who accepted anything of a ballot has all that its leader took over."""
        logs = [self.log, *self.promises.values()]
        newest = max(logs, key=lambda log: (log[-1][0], len(log)) if log else (0, 0))
        self.promise(self.ballot)
        self.log = [[self.ballot, command] for _, command in newest]
        self.save()
        self.leader, self.calm, self.have = self.me.name, True, dict.fromkeys(self.me.peers, 0)
        self.me.cancel("patience")
        self.me.cancel("doubt")
        self.on_timer("beat")

    def accept(self, leader, message):
        after, ballot = message["after"], message["ballot"]
        if after > len(self.log):
            return
        new = [[ballot, command] for command in message["commands"]]
        rest = [entry for entry in self.log[after + len(new) :] if entry[0] == ballot]
        if self.log[after:] != new + rest:
            self.log = self.log[:after] + new + rest
            self.save()
        self.me.send(leader, {"type": "accepted", "ballot": ballot, "upto": after + len(new)})
        self.decided = max(self.decided, min(message["decided"], after + len(new)))
        self.tell()

    def tell(self):
        while self.delivered < self.decided:
            self.delivered += 1
            command = self.log[self.delivered - 1][1]
            self.me.deliver([self.delivered, command])
        for number, (_, command) in enumerate(self.log[: self.decided], 1):
            for request in self.clients.pop(command, []):
                request.reply(number)

    def promise(self, ballot):
        if ballot > self.promised:
            if self.leader == self.me.name:
                self.leader, self.calm, self.clients = None, False, {}
                self.on_start()
            self.promised = ballot
            self.save()

    def save(self):
        self.me.save([self.promised, self.log])
