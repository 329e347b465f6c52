"""Textbook algorithms on graphs and in rounds."""

from gostore.algorithms import Echo


class ImportCheckingEcho(Echo):
    def on_request(self, request):
        import sys

        return [name for name in ("gostore.launch.protocol_node", "networkx") if name in sys.modules]


class Routing:
    """Distance-vector routing, in which a distance of 60 is infinite."""

    def on_start(self):
        self.vectors, self.distance = {}, {}
        self.update()

    def on_message(self, sender, vector):
        self.vectors[sender] = vector
        self.update()

    def on_link(self, peer, is_up):
        if is_up:
            self.me.send(peer, self.distance)
        else:
            self.vectors.pop(peer, None)
        self.update()

    def update(self):
        distance = {self.me.name: 0}
        for peer, vector in self.vectors.items():
            weight = self.me.edge(peer).get("weight", 1)
            for target, rest in vector.items():
                if weight + rest < distance.get(target, 60):
                    distance[target] = weight + rest
        if distance != self.distance:
            self.distance = distance
            for peer in self.me.peers:
                self.me.send(peer, distance)


class FloodSet:
    def __init__(self, me, rounds=2):
        self.me, self.left, self.values = me, rounds, {me.data.get("input", me.name)}

    def on_start(self):
        for peer in self.me.peers:
            self.me.send(peer, sorted(self.values))

    def on_round(self, inbox):
        for _, values in inbox:
            self.values.update(values)
        self.left -= 1
        if self.left > 0:
            self.on_start()
        elif self.left == 0:
            self.me.deliver(min(self.values))


class AwaitingFloodSet:
    def __init__(self, me, rounds=2):
        self.me, self.left, self.values = me, rounds, {me.data.get("input", me.name)}

    async def on_start(self):
        while self.left:
            for peer in self.me.peers:
                self.me.send(peer, sorted(self.values))
            for _, values in await self.me.round():
                self.values.update(values)
            self.left -= 1
        self.me.deliver(min(self.values))


class Inspector:
    """Reports what a node knows, and sends where it is told."""

    def on_start(self):
        self.links, self.received = [], []

    def on_request(self, request):
        me = self.me
        if request.kind == "send":
            me.send(*request.args)
        edges = {peer: me.edge(peer) for peer in me.peers + me.predecessors}
        return {"label": me.label, "peers": me.peers, "in": me.predecessors, "data": me.data, "edges": edges}

    def on_message(self, sender, message):
        self.received.append(message)

    def on_link(self, peer, is_up):
        self.links.append((peer, is_up))


def in_lock_step(nodes):
    return len({node.left for node in nodes.values()}) <= 1
