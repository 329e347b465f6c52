"""PBFT

A request passes through the three phases. The primary then falls silent, and a view change replaces it. The film hides
the broadcast that carries the ViewChange messages.
"""

import gostore as gs
from gostore.algorithms.pbft import ViewChangeBroadcast


def log(node):
    return [command and command.kind for command in node.log]


def state(node):
    if node.leader is None:
        return "view change"
    return "primary" if node.leader == node.me.name else "backup"


with gs.simulate(gs.algorithms.PBFT, 4, latency=0.05) as cluster:
    view = cluster.view(color=state, label="view", log=log, edges=False, hide=ViewChangeBroadcast)
    view.caption("The primary n1 orders a write: pre-prepare, prepare, commit.")  # thumbnail
    cluster.ask_sync("n1", "write", 1)
    cluster.wait_settled_sync()
    cluster.faults.kill_sync("n1")
    view.caption("n1 fails. The next request times out, so the replicas change the view.")
    assert cluster.ask_sync("n3", "cas", 1, 2)
    view.caption("n2 is the new primary, and has ordered the request.")
    view.step(0.1)
    assert cluster.instances()["n3"].leader == "n2"
    view.save("pbft.html")
