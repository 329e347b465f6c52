"""Wrong classes whose mistake depends on the instance, so that no script describes it."""

import hashlib

from tests.problems.refutation.puppet import Puppet


class SuspectsUntilItHears(Puppet):
    def on_start(self):
        self.silent = set(self.me.peers)
        for peer in self.me.peers:
            self.me.send(peer, "alive")
        self.me.timer("tick", 0.1)

    def on_message(self, sender, message):
        self.silent.discard(sender)

    def on_timer(self, name):
        self.me.deliver(set(self.silent))
        super().on_timer(name)


class KnowsEverybody(Puppet):
    def on_start(self):
        super().on_start()
        self.neighbours = list(self.me.peers)


class KnowsItsSuccessor(Puppet):
    def on_start(self):
        nodes = list(self.me.nodes())
        self.neighbours = [nodes[nodes.index(self.me.name) - 1]]


class KeepsItsValue(Puppet):
    """Estimates its own value, which conserves the mass."""

    def on_start(self):
        self.estimate = self.me.data.get("value", 0)
        self.weight = 1


class CountsInTwos:
    def on_start(self):
        self.time = 0

    def on_request(self, request):
        self.time += 2
        request.reply(self.time)

    def precedes(self, one, other):
        return True


class KnowsTheOwners(KnowsEverybody):
    """Answers each lookup with the closest node, whether or not that runs, and stores values only locally."""

    def on_start(self):
        super().on_start()
        self.stored = {}

    def on_request(self, request):
        key = request.args[0]
        if request.kind == "lookup":
            request.reply([min(self.me.nodes(), key=lambda node: identifier(node) ^ identifier(key))])
        elif request.kind == "put":
            self.stored[key] = request.args[1]
            request.reply(None)
        else:
            request.reply(self.stored.get(key))


def identifier(text):
    return int(hashlib.sha1(str(text).encode()).hexdigest(), 16)


class DeliversLocally:
    def on_request(self, request):
        self.me.deliver((self.me.name, request.args[0]))
        request.reply()


class RelaysAllButTheFirst:
    """Only n1 broadcasts, and it keeps its first value to itself."""

    has_delivered = False

    def on_request(self, request):
        if self.me.name == "n1":
            self.on_message("n1", request.args[0])
            for peer in self.me.peers if self.has_delivered else ():
                self.me.send(peer, request.args[0])
            self.has_delivered = True
        request.reply()

    def on_message(self, sender, value):
        self.me.deliver((sender, value))
