"""Hirschberg-Sinclair election

Candidates probe twice as far in each phase, and fewer of them survive. The colour is the distance that a node has
probed.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text

ring = nx.cycle_graph([3, 6, 1, 5, 2, 4])


def figure(node: Any) -> Any:
    cells = {"phase": node.reach.bit_length() - 1, "reach": node.reach, "replies": f"{node.replies} of 2"}
    return gs.figures.Row("Latest probes", cells | {"leader": node.leader})


picture = {
    "color": {"probes": lambda node: "leader" if node.leader == node.me.name else f"reach {node.reach}"},
    "label": False,
    "edges": False,
    "figure": figure,
    "fields": {
        "Probe": lambda probe: f"{plain_text(probe.label)}, {probe.hops} more hops",
        "Survived": ["label"],
        "Elected": ["leader"],
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, ring, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes of a ring elect the one with the largest label.")
    view.caption("In phase k, each remaining candidate sends a probe with its label 2^k hops in both directions.")
    view.step(0.5)
    view.caption("A node swallows a probe that is smaller than its own label.")
    view.caption("A probe that completes its hops turns into a reply.")
    view.step(1)
    view.caption("Only a candidate with both replies enters the next phase, and doubles its reach.")
    view.caption("Here, these are the local maxima 4, 5 and 6.")
    view.step(1)
    view.caption("Smaller nodes pass probes and replies on. The probes of 4 and 5 meet larger labels.")  # thumbnail
    view.step(3)
    view.caption(
        "Only 6 survives. A survivor is the largest within its reach, so their number about halves in each phase."
    )
    view.caption("That makes O(n log n) messages. The next probes of n6 travel four hops, and return.", skip=True)
    view.step(8)
    assert [name for name, node in cluster.instances().items() if node.reach > 2] == ["n6"]
    view.caption("Nobody knows the size of the ring.")
    view.caption("But a candidate whose probe comes all the way round has beaten all others, and is the leader.")
    view.step(7)
    view.caption("The leader's announcement goes round the ring.", skip=True)
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["n6"] for node in ring)
    view.caption("All nodes know the leader n6, which has the largest label.")
