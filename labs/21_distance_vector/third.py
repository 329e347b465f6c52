"""Another correct solution of lab 21: path vectors, as in BGP, which a router fetches with a call.

A router rejects every path that contains itself, so it never counts to infinity.
"""

from typing import NamedTuple

INFINITY = 16


class PathsChanged(NamedTuple):
    pass


class GetPaths(NamedTuple):
    pass


class Router:
    def on_start(self):
        self.paths = {}  # destination -> (distance, the routers after this one)
        self.offers = {}  # neighbour -> its paths
        self.select()

    def on_request(self, request):
        return {node: (distance, path[0]) for node, (distance, path) in self.paths.items() if path}

    def on_call(self, sender, message):
        return self.paths

    async def on_message(self, sender, message):
        try:
            self.offers[sender] = await self.me.call(sender, GetPaths(), timeout_s=600.0)
        except TimeoutError:
            return  # the link has failed
        self.select()

    def on_link(self, peer, is_up):
        if is_up:
            self.me.send(peer, PathsChanged())
        self.select()

    def select(self):
        paths = {self.me.name: (0, [])}
        for peer in self.me.peers:
            for node, (distance, path) in self.offers.get(peer, {}).items():
                offer = (self.me.edge(peer)["cost"] + distance, [peer, *path])
                if self.me.name not in path and offer < paths.get(node, (INFINITY, [])):
                    paths[node] = offer
        if paths != self.paths:
            self.paths = paths
            for peer in self.me.peers:
                self.me.send(peer, PathsChanged())
