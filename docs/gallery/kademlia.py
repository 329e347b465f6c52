"""Kademlia

n24 stores a value at the two nodes closest to its key, and n18 finds it. The arrows lead to the nodes that a lookup has
asked so far.
"""

import gostore as gs


def asked(node):
    return [peer for lookup in node.lookups.values() for peer in lookup.asked]


kademlia = gs.role(gs.algorithms.Kademlia, is_joined=True, k=2, alpha=2, period_s=100)

with gs.simulate(kademlia, 24, latency=0.1) as cluster:
    stores = {"stores the key": lambda node: bool(node.values)}
    view = cluster.view(color=stores, edges=asked, layout="identifier", label=False)
    view.caption("n24 asks the closest nodes that it knows for closer ones, two at a time.")
    cluster.ask_sync("n24", "put", "pear", 42)
    view.step(0.2)
    view.caption("The lookup of n18 converges on the same nodes.")  # thumbnail
    assert cluster.ask_sync("n18", "get", "pear") == 42
    view.save("kademlia.html")
