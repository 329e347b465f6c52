"""Another correct solution of lab 21: incremental updates with poisoned reverse, which a timer collects."""

from typing import NamedTuple

INFINITY = 16
BATCH_S = 0.1


class Update(NamedTuple):
    changes: dict


class Router:
    def on_start(self):
        self.received = {}  # (neighbour, destination) -> distance
        self.advertised = {}  # likewise
        self.advertise()

    def route_to(self, destination):
        if destination == self.me.name:
            return 0, ""
        offers = [(INFINITY, "")]
        for peer in self.me.peers:
            distance = self.received.get((peer, destination), INFINITY)
            offers.append((self.me.edge(peer)["cost"] + distance, peer))
        return min(offers)

    def on_request(self, request):
        routes = {node: self.route_to(node) for node in self.me.nodes()}
        return {node: [distance, next_hop] for node, (distance, next_hop) in routes.items() if next_hop}

    def on_message(self, sender, message):
        for destination, distance in message.changes.items():
            self.received[sender, destination] = distance
        self.schedule()

    def on_link(self, peer, is_up):
        if not is_up:
            for destination in self.me.nodes():
                self.received.pop((peer, destination), None)
                self.advertised.pop((peer, destination), None)
        self.schedule()

    def schedule(self):
        if not self.is_scheduled:
            self.is_scheduled = True
            self.me.timer("advertise", BATCH_S)

    def on_timer(self, name):
        self.advertise()

    def advertise(self):
        self.is_scheduled = False
        routes = {node: self.route_to(node) for node in self.me.nodes()}
        for peer in self.me.peers:
            changes = {}
            for destination, (distance, next_hop) in routes.items():
                offer = INFINITY if next_hop == peer else distance
                if offer != self.advertised.get((peer, destination), INFINITY):
                    changes[destination] = self.advertised[peer, destination] = offer
            if changes:
                self.me.send(peer, Update(changes))
