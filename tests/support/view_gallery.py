"""Eight protocols unlike the labs', each with three facts that its picture must show, and the arguments for that."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any, NamedTuple

import networkx as nx

import gostore as gs


class Echo:
    """Facts: each node's parent, its depth, and which nodes have finished."""

    def on_start(self):
        self.parent, self.depth, self.heard = None, None, 0
        if self.me.name == self.me.nodes()[0]:
            self.explore(0)

    def explore(self, depth):
        self.depth = depth
        for peer in self.me.peers:
            if peer != self.parent:
                self.me.send(peer, ("explore", depth + 1))

    def on_message(self, sender, message):
        self.heard += 1
        if self.depth is None:
            self.parent = sender
            self.explore(message[1])
        if self.finished and self.parent:
            self.me.send(self.parent, ("echo",))

    @property
    def finished(self):
        return self.heard == len(self.me.peers)


class PushSum:
    """Facts: which estimates are outliers, their range, and that they converge."""

    def on_start(self):
        self.total, self.weight = float(self.me.name[1:]), 1.0
        self.me.timer("push", random.uniform(0, 1))

    def on_timer(self, name):
        self.total, self.weight = self.total / 2, self.weight / 2
        self.me.send(random.choice(self.me.peers), ("share", self.total, self.weight))
        self.me.timer("push", 1)

    def on_message(self, sender, message):
        self.total += message[1]
        self.weight += message[2]

    @property
    def estimate(self):
        return self.total / self.weight


class HashRing:
    """Facts: the order of the identifiers, each node's successor, and the keys that it stores."""

    def on_start(self):
        ring = sorted((int(name[1:]) * 97 % 256, name) for name in self.me.nodes())
        index = [name for _, name in ring].index(self.me.name)
        self.ident, self.successor = ring[index][0], ring[(index + 1) % len(ring)][1]
        words = {17: "fig", 30: "oat", 120: "nut", 200: "pea"}
        low = ring[index - 1][0] if index else -1
        self.data = {key: word for key, word in words.items() if low < key <= self.ident}


class Miner:
    """Facts: where the chains fork, who follows which tip, and each chain's height."""

    def on_start(self):
        miner = "ann" if self.me.name < "n3" else "bob"
        self.blocks = [(0, "root"), (1, "eve"), (2, miner)] + [(3, miner)] * (miner == "bob")


class Colouring:
    """Facts: the graph, each node's colour, and how often it has changed its colour."""

    def on_start(self):
        self.shade, self.changes, self.taken = "a", 0, {}
        self.announce()

    def announce(self):
        for peer in self.me.peers:
            if peer > self.me.name:
                self.me.send(peer, ("shade", self.shade))

    def on_message(self, sender, message):
        self.taken[sender] = message[1]
        if self.shade in self.taken.values():
            self.shade = min(set("abcde") - set(self.taken.values()))
            self.changes += 1
            self.announce()


class Waiter:
    """Facts: who waits for whom, who is deadlocked, and the resource that each node holds."""

    def on_start(self):
        waits = {"n1": ["n2"], "n2": ["n3"], "n3": ["n1", "n4"], "n5": ["n4"]}
        self.waits_for, self.resource, self.deadlocked = waits.get(self.me.name, []), f"row {self.me.name[1]}", False
        self.on_message(None, ("probe", []))

    def on_message(self, sender, message):
        path = message[1]
        self.deadlocked |= path[:1] == [self.me.name]
        if self.me.name not in path:
            for peer in self.waits_for:
                self.me.send(peer, ("probe", [*path, self.me.name]))


class Sandpile:
    """Facts: the grid, the grains on each node, and where the avalanche was strongest."""

    def on_start(self):
        self.grains = self.topplings = 0
        self.on_message(None, ("grains", 60 * (self.me.label == (3, 2))))

    def on_message(self, sender, message):
        self.grains += message[1]
        while self.grains >= 4:
            self.grains -= 4
            self.topplings += 1
            for peer in self.me.peers:
                self.me.send(peer, ("grains", 1))


class Worker:
    """Facts: the length of each queue, from whom a node steals, and which node has raised an exception."""

    def on_start(self):
        number = int(self.me.name[1:])
        self.jobs = list(range(number * 5 % 7))
        self.victim = None if self.jobs else f"n{number - 3}"
        if number == 9:
            self.me.timer("work", 0.5)

    def on_timer(self, name):
        self.jobs.pop(99)


class Exhibit(NamedTuple):
    protocol: type
    nodes: Callable[[], Any]
    seconds: float
    encodings: dict[str, Any]

    def simulate(self):
        return gs.simulate(self.protocol, self.nodes(), seed=1, latency=[0.08, 0.1, 0.13])


GALLERY = {
    "echo": Exhibit(Echo, nx.karate_club_graph, 0.3, {"color": "finished", "label": "depth", "edges": "parent"}),
    "push_sum": Exhibit(PushSum, lambda: 100, 4, {"color": "estimate"}),
    "ring": Exhibit(HashRing, lambda: 10, 1, {"layout": "ident", "edges": "successor", "label": ["ident", "data"]}),
    "fork": Exhibit(
        Miner,
        lambda: 5,
        1,
        {
            "color": {"tip": lambda n: n.blocks[-1][1]},
            "label": {"height": lambda n: len(n.blocks)},
            "log": "blocks",
        },
    ),
    "colouring": Exhibit(Colouring, nx.dodecahedral_graph, 3, {"color": "shade", "label": "changes"}),
    "deadlock": Exhibit(Waiter, lambda: 6, 1, {"edges": "waits_for", "color": "deadlocked", "label": "resource"}),
    "sandpile": Exhibit(Sandpile, lambda: nx.grid_2d_graph(8, 5), 5, {"color": "topplings", "label": "grains"}),
    "stealing": Exhibit(Worker, lambda: 16, 1, {"label": {"jobs": lambda n: len(n.jobs)}, "edges": "victim"}),
}
