"""The reference solution of lab 16: that of lab 15 in each group, and a shard moves from one log to another.

The old group decides that it gives the shard, and keeps it aside. Its leader sends it until the new group has decided
that it takes it. All messages between groups may come twice or late, as each move has a number.
"""

KEPT = 20  # entries that stay although the state has them, for nodes that lack a few


class Store:
    def __init__(self, me):
        self.me = me
        names = sorted([me.name, *me.peers])
        groups = [names[first : first + 3] for first in range(0, len(names), 3)]
        self.groups = dict(enumerate(groups, 1))
        self.group = next(number for number, group in self.groups.items() if me.name in group)
        self.peers = [name for name in self.groups[self.group] if name != me.name]
        # The log, as in lab 15. The state up to number `upto`: shard -> [totals, last requests of the clients];
        # shard -> its latest move; what we have given, until the others have it: shard -> [move, group, content].
        fresh = [0, None, 0, [[0, None]], 0, {}, {}, {}]
        self.term, self.voted, self.first, self.log, self.upto, self.shards, self.moved, self.given = me.saved or fresh
        self.known = self.upto  # up to this number all is decided
        self.leader = None
        self.calm = False
        self.question, self.yes = None, set()
        self.have, self.next = {}, {}  # leader: what each node surely has of my log, and what I think it has
        self.waiting = []  # leader: requests

    def state(self):
        return [self.upto, self.shards, self.moved, self.given]

    def save(self):
        self.me.save([self.term, self.voted, self.first, self.log, *self.state()])

    # what clients want

    def on_request(self, request):
        if request.kind == "totals":
            request.reply({key: total for totals, _ in self.shards.values() for key, total in totals.items()})
        elif self.leader != self.me.name:
            request.fail(f"ask {self.leader}")
        else:
            self.waiting.append(request)
            self.answer()
            if request in self.waiting:
                self.propose([request.kind, *request.args])

    def propose(self, command):
        if all(entry[1] != command for entry in self.log[self.upto - self.first + 1 :]):
            self.append(command)

    def append(self, command):
        self.log.append([self.term, command])
        self.save()
        for peer in self.peers:
            if self.next[peer] >= self.first:  # else it gets the snapshot with the next sign of life
                self.send_news(peer)

    def answer(self):
        for request in self.waiting[:]:
            finished, value = (self.added if request.kind == "add" else self.arrived)(*request.args)
            if finished:
                self.waiting.remove(request)
                if value is None:
                    request.fail("another group has this shard")
                else:
                    request.reply(value)

    def added(self, client, number, key, amount):
        if not self.has(key[0]):
            return True, None
        last = self.shards.get(key[0], [{}, {}])[1].get(client, [0, 0])
        return last[0] >= number, last[1]

    def arrived(self, number, shard, group):
        if self.moved.get(shard, 0) >= number:
            return shard not in self.given, True
        return not self.has(shard), None

    # the state

    def apply(self):
        while self.upto < self.known:
            self.upto += 1
            command = self.log[self.upto - self.first][1]
            if command is not None:
                kind, *arguments = command
                {"add": self.add, "move": self.give, "take": self.take_shard, "there": self.forget}[kind](*arguments)
        if self.upto - self.first > 2 * KEPT:
            del self.log[: self.upto - KEPT - self.first]
            self.first = self.upto - KEPT
        self.answer()

    def has(self, shard):
        """At first, group 1 has all shards."""
        return shard in self.shards or (self.group == 1 and shard not in self.moved)

    def add(self, client, number, key, amount):
        if self.has(key[0]):
            totals, last = self.shards.setdefault(key[0], [{}, {}])
            if number > last.get(client, [0])[0]:
                totals[key] = totals.get(key, 0) + amount
                last[client] = [number, totals[key]]

    def give(self, number, shard, group):
        if self.has(shard) and number > self.moved.get(shard, 0):
            self.moved[shard] = number
            content = self.shards.pop(shard, [{}, {}])
            if group == self.group:
                self.shards[shard] = content
            else:
                self.given[shard] = [number, group, content]

    def take_shard(self, number, shard, content):
        if number > self.moved.get(shard, 0):
            self.moved[shard] = number
            self.shards[shard] = [dict(part) for part in content]  # the log keeps what came

    def forget(self, number, shard):
        if shard in self.given and self.given[shard][0] == number:
            del self.given[shard]

    # between groups

    def send_given(self):
        for shard, (number, group, content) in self.given.items():
            for node in self.groups[group]:
                self.me.send(node, {"type": "shard", "number": number, "shard": shard, "content": content})

    def on_shard(self, sender, number, shard, content):
        if self.moved.get(shard, 0) >= number:
            self.me.send(sender, {"type": "there", "number": number, "shard": shard})
        else:
            self.propose(["take", number, shard, content])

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
        for peer in self.peers:
            self.me.send(peer, {"type": question, "term": term, "newest": self.newest()})

    def hear_yes(self, sender, question):
        if question != self.question:
            return
        self.yes.add(sender)
        if len(self.yes) > (len(self.peers) + 1) // 2:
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
        self.have = dict.fromkeys(self.peers, 0)
        self.next = dict.fromkeys(self.peers, self.newest()[1])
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
        for peer in self.peers:
            self.send_news(peer)
        self.send_given()
        self.me.timer("beat", 0.15)

    def send_news(self, peer):
        after = self.next[peer]
        if after < self.first:
            of = self.log[self.upto - self.first][0]
            self.me.send(peer, {"type": "snapshot", "term": self.term, "of": of, "state": self.state()})
        else:
            self.me.send(peer, {
                "type": "entries", "term": self.term, "after": after, "of": self.log[after - self.first][0],
                "new": self.log[after - self.first + 1 :], "known": self.known,
            })  # fmt: skip

    def on_message(self, sender, message):
        kind = message.pop("type")
        if kind in ("shard", "there"):
            if self.leader == self.me.name and kind == "shard":
                self.on_shard(sender, **message)
            elif self.leader == self.me.name and message["shard"] in self.given:
                self.propose([kind, message["number"], message["shard"]])
            return
        term = message["term"]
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
            reached = sorted([self.newest()[1], *self.have.values()])[len(self.peers) // 2]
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
        upto, *rest = message["state"]
        if upto > self.upto:  # else the message is old
            at = upto - self.first
            same = at < len(self.log) and self.log[at][0] == message["of"]
            self.log = self.log[at:] if same else [[message["of"], None]]
            self.first = self.upto = upto
            self.known = max(self.known, upto)
            self.shards, self.moved, self.given = rest
            self.save()
        self.me.send(leader, {"type": "have", "term": self.term, "upto": upto})
