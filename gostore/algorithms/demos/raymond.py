"""Raymond's tree lock

Three leaves of a tree want the token. Each arrow points in the direction of the token, and turns round when the token
passes.
"""

from typing import Any

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import Cluster, compete, lock_phase

tree = nx.balanced_tree(2, 2)
places = [(1.5, 3), (0.5, 1.5), (2.5, 1.5), (0, 0), (1, 0), (2, 0), (3, 0)]
nx.set_node_attributes(tree, dict(enumerate(places)), "pos")


def state(node: Any) -> Any:
    return lock_phase(node) or ("token" if node.holder == node.me.name else None)


def figure(node: Any) -> Any:
    cells = {
        "holder": node.holder,
        "queue": " ".join(node.queue) or None,
        "has asked": "yes" if node.has_asked else None,
    }
    return gs.figures.Row("Pointers and queues", cells)


picture = {"color": state, "edges": "holder", "label": False, "figure": figure, "requests": ["enter", "leave"]}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, tree, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Only the node with the token may enter.")
    view.caption(
        "The nodes form a tree, and each points to its neighbour in the direction of the token. n0 has it at first."
    )
    cluster.wait_settled_sync()
    view.caption("n3, n4 and n6 want it.")
    view.caption(
        "A node queues requests, its own or a neighbour's, and asks along its pointer only once for its whole queue."
    )
    cluster.run(compete(cluster, 3, 4, 6))
    view.caption(
        "A holder that does not need the token sends it to the first in its queue, and points there.", time_s=3.5
    )
    view.caption("If its queue is not empty, it asks for the token back at once.", time_s=3.5)
    view.caption("A node that is first in its own queue enters when the token arrives.", time_s=5.5)  # thumbnail
    view.caption("The token follows the queues, and turns the pointers round.", time_s=6.9)
    assert gs.check(cluster.history, "lock")
    view.caption("All three have entered in turn. In a balanced tree, each needs O(log n) messages.")
