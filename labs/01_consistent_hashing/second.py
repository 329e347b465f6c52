"""Another correct solution of lab 01: rendezvous hashing, which needs no ring.

Thaler and Ravishankar: "A Name-Based Mapping Scheme for Rendezvous" (1996). Every node draws a number for the key; the
highest win. A node of twice the weight wins twice as often when the draw is -weight / log(u).
"""

import hashlib
import math


class MyRing:
    def __init__(self, nodes, replicas, tokens_per_node=32):
        self.nodes = nodes
        self.replicas = replicas

    def owners(self, key):
        return tuple(sorted(self.nodes, key=lambda name: self.draw(name, key))[: self.replicas])

    def draw(self, name, key):
        digest = hashlib.sha256(name.encode() + b"/" + key).digest()
        chance = (int.from_bytes(digest[:7], "big") + 1) / (2**56 + 1)
        return math.log(chance) / -self.nodes[name], name
