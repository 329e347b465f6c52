"""Bracha's broadcast

The Byzantine origin n1 tells different nodes different values. The correct nodes still deliver the same one.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.bracha_broadcast import Equivocator
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def phase(node: Any) -> Any:
    if node.delivered:
        return "delivered"
    is_ready = any(node.me.name in votes.readies for votes in node.votes.values())
    return "ready" if is_ready else "waiting"


def figure(node: Any) -> Any:
    size = len(node.me.nodes())
    for votes in list(node.votes.values())[:1]:
        for kind, values, needed in (
            ("Echoes of", votes.echoes, (size + node.faulty_max) // 2 + 1),
            ("Ready for", votes.readies, 2 * node.faulty_max + 1),
        ):
            for text in sorted(set(map(plain_text, values.values()))):
                voters = [name for name, value in values.items() if plain_text(value) == text]
                yield gs.figures.Tally(f"{kind} {text}", voters, needed, among=size)


picture = {"color": phase, "label": False, "figure": figure, "requests": [("broadcast", "a")], "fields": ["value"]}


def simulation(cls: type) -> Cluster:
    bracha = gs.role(cls, links=gs.algorithms.DirectLinks)
    return gs.simulate(bracha, 4, channels="reliable", latency=1, byzantine={"n1": Equivocator})


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Of n = 4 nodes, f = 1 may be Byzantine: it may lie.")
    view.caption("All correct nodes must deliver the same value of the origin n1, or none.")
    view.caption("The origin lies: it sends a to n2 and n3, but b to n4.")
    view.caption("To split the nodes, it also sends misleading Echoed and Ready messages.")
    view.step(0.5)
    view.caption("A node echoes the first value that it gets from the origin to all, and never a second one.")
    view.step(1)
    view.caption("More than (n + f) / 2 echoes, here 3, make a node ready.", figure="Echoes of a")  # thumbnail
    view.step(1)
    view.caption("n4 has too few echoes. Only one value can ever get enough.", figure="Echoes of a")
    view.caption("But f + 1 Ready messages include a correct node's, so they make n4 ready too.", figure="Ready")
    view.caption("A node delivers at 2f + 1 Ready messages: f + 1 are correct, so all will follow.", figure="Ready")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == [("n1", "a")] for node in ("n2", "n3", "n4"))
    view.caption("All correct nodes have delivered a, although the origin has sent b to n4.")
