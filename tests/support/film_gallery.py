"""Small protocols and a counterexample for the tests of films."""

import gostore as gs


class Wave:
    state = "idle"

    def on_start(self):
        if self.me.label == 0:
            self.on_message(None, "wave")

    def on_message(self, sender, message):
        self.state = "reached"
        others = [peer for peer in self.me.peers if peer != sender]
        for peer in others:
            self.me.send(peer, "wave")
        if not others:
            self.me.deliver("reached")


class Relay:
    """Passes a ball around for ever."""

    passes = 0

    def on_start(self):
        if self.me.name == "n1":
            self.me.timer("begin", 0.25)

    def on_timer(self, name):
        self.on_message(None, "ball")

    def on_message(self, sender, message):
        self.passes += 1
        nodes = self.me.nodes()
        self.me.send(nodes[(nodes.index(self.me.name) + 1) % len(nodes)], "ball")


class Counter:
    """Overwrites the other nodes' counts, and so loses concurrent increments."""

    count = 0
    increments = 0

    def on_request(self, request):
        self.count += 1
        self.increments += 1
        for peer in self.me.peers:
            self.me.send(peer, ("count", self.count))
        return self.count

    def on_message(self, sender, message):
        self.count = message[1]
        self.has_heard = True


def counts_everything(nodes):
    total = sum(node.increments for node in nodes.values())
    if all(hasattr(node, "has_heard") for node in nodes.values()) and any(n.count < total for n in nodes.values()):
        return "an increment was lost"
    return None


def lost_update():
    return gs.explore(Counter, 2, ask={"n1": ["add"], "n2": ["add"]}, always=counts_everything, limit_s=120)
