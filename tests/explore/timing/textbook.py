"""Textbook protocols that depend on time. Each takes a parameter that makes it right or wrong."""

import gostore as gs


class Bully:
    """Garcia-Molina's election: a node leads if no higher one answers within ``timeout_s``."""

    def __init__(self, me, timeout_s):
        self.me, self.timeout_s = me, timeout_s
        self.leader, self.is_electing = None, False

    def on_request(self, request):
        self.elect()
        return True

    def elect(self):
        if not self.is_electing:
            self.is_electing = True
            for peer in self.me.peers:
                if peer > self.me.name:
                    self.me.send(peer, "election")
            self.me.timer("no answer", self.timeout_s)

    def on_timer(self, name):
        self.leader = self.me.name
        for peer in self.me.peers:
            self.me.send(peer, "coordinator")

    def on_message(self, sender, message):
        if message == "election":
            self.me.send(sender, "alive")
            self.elect()
        elif message == "alive":
            self.me.cancel("no answer")
        else:
            self.leader = sender


def one_leader(nodes):
    return sum(node.leader == name for name, node in nodes.items()) <= 1


def bully(timeout_s=1.0, **fields):
    roles = {"n": gs.role(Bully, 3, timeout_s=timeout_s)}
    return gs.Specification(roles, ask={"n1": ["elect"]}, always=one_leader, channels="reliable").replace(**fields)


class Detector:
    """n1 sends a heartbeat every second, and n2 suspects it after ``timeout_s`` of silence."""

    def __init__(self, me, timeout_s, forgives=True):
        self.me, self.timeout_s, self.forgives = me, timeout_s, forgives
        self.suspects, self.heard = False, me.now()
        me.timer("tick", 1)

    def on_timer(self, name):
        if self.me.name == "n1":
            self.me.send("n2", "alive")
        elif self.me.now() - self.heard > self.timeout_s:
            self.suspects = True
        self.me.timer("tick", 1)

    def on_message(self, sender, message):
        self.heard = self.me.now()
        self.suspects &= not self.forgives


def trusts(nodes):
    return not nodes["n2"].suspects


def detector(timeout_s, forgives=True, **fields):
    return gs.Specification({"n": gs.role(Detector, 2, timeout_s=timeout_s, forgives=forgives)}, **fields)


class Register:
    """A last-writer-wins register. Without ``breaks_ties``, equal timestamps keep the value that came first."""

    def __init__(self, me, breaks_ties):
        self.me, self.breaks_ties = me, breaks_ties
        self.version, self.value = (0, ""), None

    def on_request(self, request):
        for node in self.me.nodes():
            self.me.send(node, ((self.me.now(), self.me.name * self.breaks_ties), request.args[0]))
        return True

    def on_message(self, sender, message):
        if message[0] > self.version:
            self.version, self.value = message


def converged(nodes):
    return nodes["n1"].value == nodes["n2"].value


def register(breaks_ties=True, **fields):
    ask = {"n1": [("write", "a")], "n2": [("write", "b")]}
    return gs.Specification(
        {"n": gs.role(Register, 2, breaks_ties=breaks_ties)}, ask=ask, channels="reliable", **fields
    )


class Candidate:
    """Raft's election with a stored random deadline. With ``votes_twice``, a node forgets its vote."""

    def __init__(self, me, votes_twice):
        self.me, self.votes_twice = me, votes_twice
        self.term, self.voted, self.leads = 0, None, False
        self.postpone()
        me.timer("poll", 1)

    def postpone(self):
        self.deadline = self.me.now() + self.me.random.uniform(0.8, 1.6)

    def on_timer(self, name):
        if not self.leads and self.me.now() >= self.deadline:
            self.term, self.voted = self.term + 1, self.me.name
            self.postpone()
            for peer in self.me.peers:
                self.me.send(peer, ("ask", self.term))
        self.me.timer("poll", 1)

    def on_message(self, sender, message):
        kind, term = message
        if term > self.term:
            self.term, self.voted, self.leads = term, None, False
        if term == self.term and kind == "vote":
            self.leads = True
        elif term == self.term and (self.voted is None or self.votes_twice):
            self.voted = sender
            self.postpone()
            self.me.send(sender, ("vote", term))


def one_leader_per_term(nodes):
    terms = [node.term for node in nodes.values() if node.leads]
    return len(terms) == len(set(terms))


def election(votes_twice=False, **fields):
    return gs.Specification({"n": gs.role(Candidate, 3, votes_twice=votes_twice)}, always=one_leader_per_term, **fields)


class Gossip:
    """Pushes a rumour to a random one of its first ``reach`` peers."""

    def __init__(self, me, reach):
        self.me, self.reach, self.knows = me, reach, me.name == "n1"
        me.timer("push", 1)

    def on_timer(self, name):
        if self.knows:
            self.me.send(self.me.random.choice(self.me.peers[: self.reach]), "rumour")
        self.me.timer("push", 1)

    def on_message(self, sender, message):
        self.knows = True


def all_know(nodes):
    return all(node.knows for node in nodes.values())


def gossip(reach, nodes=3, **fields):
    return gs.Specification({"n": gs.role(Gossip, nodes, reach=reach)}, eventually=all_know, **fields)


def after_remedies(spec, **options):
    """Search, and follow the printed remedies up to three times."""
    result = gs.explore(spec, **options)
    for _ in range(3):
        if result.remedies:
            options |= {name: value for remedy in result.remedies for name, value in remedy.changes.items()}
            result = gs.explore(spec, **options)
    return result
