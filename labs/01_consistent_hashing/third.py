"""Another correct solution of lab 01: keys fall into fixed slots, and a table lists the owners of each slot.

Redis Cluster has such slots, and assigns them by hand. Here every node bids for each slot, and the highest bids win, as
in the "straw" buckets of CRUSH (Weil and others, 2006).
"""

import hashlib
import math

SLOTS = 2048


def number(text):
    return int.from_bytes(hashlib.md5(text).digest()[:7], "big")


class MyRing:
    def __init__(self, nodes, replicas, tokens_per_node=32):
        self.table = [
            tuple(sorted(nodes, key=lambda name: bid(slot, name, nodes[name]), reverse=True)[:replicas])
            for slot in range(SLOTS)
        ]

    def owners(self, key):
        return self.table[number(key) % SLOTS]


def bid(slot, name, weight):
    """A random number below 0; twice the weight, half as far from it."""
    return math.log((number(f"{name} {slot}".encode()) + 1) / 2**56) / weight, name
