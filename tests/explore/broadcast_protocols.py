"""Broadcast, consensus and replication protocols of different strength, for the tests of the properties."""

from __future__ import annotations


class BestEffort:
    """Sends each value to all nodes, which deliver it at once, and only once."""

    def __init__(self, me):
        self.me, self.seen, self.count = me, [], 0

    def on_request(self, request):
        self.count += 1
        message = (self.me.name, self.count, self.stamp(), request.args[0])
        self.spread(message)
        self.on_message(self.me.name, message)
        return True

    def stamp(self):
        return ()

    def spread(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)

    def on_message(self, sender, message):
        if message not in self.seen:
            self.seen = sorted([*self.seen, message])
            self.receive(sender, message)

    def receive(self, sender, message):
        self.me.deliver(message[3])


class Eager(BestEffort):
    """Relays each new value, so that it survives a crash of its sender."""

    def receive(self, sender, message):
        for peer in self.me.peers:
            if sender != self.me.name and peer not in (sender, message[0]):
                self.me.send(peer, message)
        self.me.deliver((message[0], message[3]))


class Repeats(BestEffort):
    """Delivers a duplicated message again."""

    def on_message(self, sender, message):
        self.receive(sender, message)


class SkipsOne(BestEffort):
    """Never sends to its last peer."""

    def spread(self, message):
        self.me.send(self.me.peers[0], message)


class Fifo(BestEffort):
    """Holds a value back until it has delivered the earlier ones of the same sender."""

    def on_start(self):
        self.done = ()

    def receive(self, sender, message):
        for _ in self.seen:
            for origin, count, stamp, value in self.seen:
                needed = [*stamp, *((origin, earlier) for earlier in range(1, count))]
                if (origin, count) not in self.done and all(one in self.done for one in needed):
                    self.done = tuple(sorted([*self.done, (origin, count)]))
                    self.me.deliver(value)


class Causal(Fifo):
    """Also holds it back for the values that its sender had delivered."""

    def stamp(self):
        return self.done


class Dictator:
    """Decides the first proposal that reaches n1."""

    def __init__(self, me):
        self.me, self.chosen, self.has_decided = me, me.saved, False

    def on_request(self, request):
        self.me.send("n1", ("propose", request.args[0]))
        return True

    def on_message(self, sender, message):
        if message[0] == "propose":
            self.chosen = self.chosen or self.choose(message[1])
            self.me.save(self.chosen)
            for peer in self.me.peers:
                self.me.send(peer, ("decide", self.chosen))
        elif not self.has_decided:
            self.decide(message[1])

    def choose(self, value):
        return value

    def decide(self, value):
        self.has_decided = True
        self.me.deliver(value)


class Invents(Dictator):
    def choose(self, value):
        return "default"


class DecidesAgain(Dictator):
    def decide(self, value):
        self.me.deliver(value)


class Replica:
    """Answers reads and writes from its own copy, and passes writes on. The higher version wins."""

    def __init__(self, me):
        self.me, self.data, self.clock = me, {}, 0

    def on_request(self, request):
        if request.kind == "read":
            request.reply(self.data.get(request.args[0], (0, "", None))[2])
            return None
        message = (request.args[0], (self.clock + 1, self.me.name, request.args[1]))
        self.on_message(self.me.name, message)
        for peer in self.me.peers:
            self.me.send(peer, message)
        return True

    def on_message(self, sender, message):
        key, entry = message
        self.clock = max(self.clock, entry[0])
        self.data = dict(sorted({**self.data, key: max(entry, self.data.get(key, entry))}.items()))


class SnapshotStore(Replica):
    """Runs each transaction on its own copy."""

    def on_request(self, request):
        steps = []
        for kind, key, value in request.args[0]:
            if kind == "w":
                message = (key, (self.clock + 1, self.me.name, value))
                for peer in self.me.peers:
                    self.me.send(peer, message)
                self.on_message(self.me.name, message)
            steps.append([kind, key, self.data.get(key, (0, "", None))[2]])
        return steps
