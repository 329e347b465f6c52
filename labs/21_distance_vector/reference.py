"""The reference solution of lab 21: distributed Bellman-Ford, with split horizon and triggered updates.

A router keeps the latest vector of each neighbour, and computes its table from them after every change. A vector is
complete, so a destination that it omits is unreachable through its sender.
"""

from typing import NamedTuple

INFINITY = 16


class DistanceVector(NamedTuple):
    distances: dict


class Router:
    def __init__(self, me):
        self.me = me
        self.routes = {}  # destination -> (distance, next hop)
        self.vectors = {}  # neighbour -> the distances that it has advertised

    def on_start(self):
        for peer in self.me.peers:
            self.advertise(peer)

    def on_request(self, request):
        request.reply(self.routes)

    def on_message(self, sender, message):
        self.vectors[sender] = message.distances
        self.update()

    def on_link(self, peer, is_up):
        if not is_up:
            self.vectors.pop(peer, None)
        self.update()
        if is_up:  # the neighbour needs the vector even if no route has changed
            self.advertise(peer)

    def update(self):
        routes = {}
        for peer, distances in sorted(self.vectors.items()):
            cost = self.me.edge(peer)["cost"]
            for destination, distance in distances.items():
                best, _ = routes.get(destination, (INFINITY, None))
                if destination != self.me.name and cost + distance < best:
                    routes[destination] = (cost + distance, peer)
        if routes != self.routes:
            self.routes = routes
            for peer in self.me.peers:
                self.advertise(peer)

    def advertise(self, peer):
        distances = {self.me.name: 0}
        for destination, (distance, next_hop) in self.routes.items():
            if next_hop != peer:  # split horizon
                distances[destination] = distance
        self.me.send(peer, DistanceVector(distances))
