"""Bracha's broadcast

The Byzantine origin n1 tells different nodes different values. The correct nodes still deliver the same one.
"""

import gostore as gs
from gostore.algorithms.bracha_broadcast import Equivocator


def phase(node):
    if not hasattr(node, "votes"):
        return "Byzantine"
    if node.delivered:
        return "delivered"
    is_ready = any(node.me.name in votes.readies for votes in node.votes.values())
    return "ready" if is_ready else "waiting"


bracha = gs.role(gs.algorithms.BrachaBroadcast, links=gs.algorithms.DirectLinks)

with gs.simulate(bracha, 4, channels="reliable", latency=1, byzantine={"n1": Equivocator}) as cluster:
    view = cluster.view(color=phase, label=False)
    view.caption("n1 sends a to n2 and n3, but b to n4. Each echoes what it gets.")
    view.step(1.5)
    view.caption("Three echoes of a make n2 and n3 ready.")  # thumbnail
    view.step(1)
    view.caption("Two Ready messages convince n4 too. With three, a node delivers.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == [("n1", "a")] for node in ("n2", "n3", "n4"))
    view.save("bracha_broadcast.html")
