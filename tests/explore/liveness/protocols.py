"""Small protocols whose liveness is known, and their predicates."""


class OneShot:
    """n1 tells n2 once. Right on reliable channels only."""

    def on_start(self):
        self.is_told = self.is_confirmed = False
        if self.me.name == "n1":
            self.tell()

    def tell(self):
        self.me.send("n2", "news")

    def on_message(self, sender, message):
        if message == "news":
            self.is_told = True
            self.me.send(sender, "thanks")
        else:
            self.is_confirmed = True
            self.me.cancel("again")

    def on_request(self, request):
        return self.is_confirmed


class Retransmits(OneShot):
    def tell(self):
        self.me.send("n2", "news")
        self.me.timer("again", 1.0)

    def on_timer(self, name):
        self.tell()


class ThanksOnce(Retransmits):
    """Wrong: if the only acknowledgement is lost, n1 retransmits for ever."""

    def on_message(self, sender, message):
        if not self.is_told:
            super().on_message(sender, message)


class GivesUp(Retransmits):
    """Wrong, but only after three losses in a row."""

    tries = 0

    def tell(self):
        self.tries += 1
        if self.tries <= 3:
            super().tell()


def confirmed(nodes):
    return nodes["n1"].is_confirmed


def confirms(answers):
    return answers["n1"] is True


class Election:
    """An election with growing terms, in which a leader sends heartbeats."""

    def on_start(self):
        self.term, self.role, self.votes = self.me.saved or 0, "follower", frozenset()
        self.wait()

    def wait(self):
        self.me.timer("timeout", 1.0)

    def quorum(self):
        return (len(self.me.peers) + 1) // 2 + 1

    def on_timer(self, name):
        if self.role == "leader":
            self.me.timer("timeout", 0.2)
        else:
            self.term, self.role, self.votes = self.term + 1, "candidate", frozenset([self.me.name])
            self.me.save(self.term)
            self.wait()
        for peer in self.me.peers:
            self.me.send(peer, (self.role, self.term))

    def on_message(self, sender, message):
        kind, term = message
        if kind == "vote" and (self.role, term) == ("candidate", self.term):
            self.votes |= {sender}
            if len(self.votes) >= self.quorum():
                self.role, self.votes = "leader", frozenset()
                self.me.timer("timeout", 0.2)
        elif term > self.term or (kind, term) == ("leader", self.term):
            self.term, self.role, self.votes = term, "follower", frozenset()
            self.me.save(self.term)
            self.wait()
            if kind == "candidate":
                self.me.send(sender, ("vote", term))

    def is_leader(self):
        return self.role == "leader"


class Unelectable(Election):
    """Wrong: no quorum is large enough, and the terms grow for ever."""

    def quorum(self):
        return len(self.me.peers) + 2


def has_leader(nodes):
    return any(node.is_leader() for node in nodes.values())


def one_leader_per_term(nodes):
    terms = [node.term for node in nodes.values() if node.role == "leader"]
    return "two leaders share a term" if len(set(terms)) < len(terms) else None


class Duel:
    """n1 and n2 propose to the acceptor n3, and start again at once if the other has come between: a livelock."""

    def on_start(self):
        self.promised, self.has_won = None, False
        if self.me.name != "n3":
            self.me.send("n3", "prepare")

    def on_message(self, sender, message):
        if message == "prepare":
            self.promised = sender
            self.me.send(sender, "promise")
        elif message == "accept":
            self.me.send(sender, "accepted" if self.promised == sender else "rejected")
        elif message == "promise":
            self.me.send("n3", "accept")
        elif message == "rejected":
            self.retry()
        else:
            self.has_won = True

    def retry(self):
        self.me.send("n3", "prepare")


class BacksOff(Duel):
    def retry(self):
        self.me.timer("backoff", 0.5)

    def on_timer(self, name):
        super().retry()


def has_winner(nodes):
    return any(node.has_won for node in nodes.values())


class Detector:
    """Suspects a peer from which no heartbeat has arrived between two checks."""

    def on_start(self):
        self.heard, self.suspected = frozenset(), frozenset(self.me.peers)
        self.me.timer("beat", 0.1)
        self.me.timer("check", 0.3)

    def on_timer(self, name):
        self.me.timer(name, 0.1 if name == "beat" else 0.3)
        if name == "check":
            self.heard, self.suspected = frozenset(), frozenset(self.me.peers) - self.heard
        for peer in self.me.peers if name == "beat" else ():
            self.me.send(peer, "beat")

    def on_message(self, sender, message):
        self.heard |= {sender}


def nobody_suspected(nodes):
    return not any(node.suspected for node in nodes.values())


class PingPong:
    """A message circulates for ever, while a timer is about to finish the work."""

    def on_start(self):
        self.is_done = self.me.name != "n1"
        if self.me.name == "n1":
            self.me.send("n2", "ball")
            self.me.timer("work", 1.0)

    def on_message(self, sender, message):
        self.me.send(sender, message)

    def on_timer(self, name):
        self.is_done = True


class Postpones(PingPong):
    """Wrong: each message restarts the timer."""

    def on_message(self, sender, message):
        super().on_message(sender, message)
        if self.me.name == "n1":
            self.me.timer("work", 1.0)


class Polls(PingPong):
    """Right in real time: n1 reads its clock whenever the message returns."""

    def on_start(self):
        super().on_start()
        self.me.cancel("work")

    def on_message(self, sender, message):
        super().on_message(sender, message)
        self.is_done = self.is_done or self.me.now() > 1


class Gossip:
    """Right with probability 1: n1 tells a random peer in every round."""

    def on_start(self):
        self.is_done = self.me.name == "n1"
        if self.is_done:
            self.me.timer("round", 1.0)

    def on_timer(self, name):
        self.me.timer("round", 1.0)
        self.me.send(self.me.random.choice(self.me.peers), "rumour")

    def on_message(self, sender, message):
        self.is_done = True

    def on_request(self, request):
        return self.is_done


class Watchdog:
    """Right in real time: the work takes three ticks of a second, and the watchdog restarts it after a minute."""

    def on_start(self):
        self.ticks, self.is_done = 0, False
        self.me.timer("watchdog", 60.0)
        self.me.timer("tick", 1.0)

    def on_timer(self, name):
        if name == "watchdog":
            self.on_start()
        elif self.ticks < 2:
            self.ticks += 1
            self.me.timer("tick", 1.0)
        else:
            self.is_done = True
            self.me.cancel("watchdog")


def all_done(nodes):
    return all(node.is_done for node in nodes.values())
