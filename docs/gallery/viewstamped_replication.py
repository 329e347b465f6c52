"""Viewstamped Replication

The primary crashes, and a view change hands its log to the next node in turn.
"""

import gostore as gs


def log(node):
    return [command and command.kind for command in node.log]


def state(node):
    return "primary" if node.is_leader else node.status.value


with gs.simulate(gs.algorithms.ViewstampedReplication, 5, latency=0.02) as cluster:
    view = cluster.view(color=state, label="view", log=log)
    view.caption("n1 is the primary of view 0, and replicates a write.")
    cluster.ask_sync("n1", "write", 1)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes. The backups time out, and start a view change.")
    cluster.eventually_sync(lambda nodes: nodes["n2"].is_leader)
    view.caption("n2 is the primary of view 1, with the best log of a majority.")  # thumbnail
    assert cluster.ask_sync("n2", "cas", 1, 2)
    view.step(0.1)
    view.save("viewstamped_replication.html")
