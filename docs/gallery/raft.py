"""Raft

Five servers elect a leader and replicate a write. The leader crashes, and its successor goes on with the same log.
"""

import gostore as gs


def log(node):
    return [(entry.term, entry.command and entry.command.kind) for entry in node.log]


with gs.simulate(gs.algorithms.Raft, 5, latency=0.02, seed=1) as cluster:
    view = cluster.view(color="role", label="term", log=log)
    view.caption("The first server whose timer expires asks for votes.")
    cluster.eventually_sync(lambda nodes: all(node.leader for node in nodes.values()))
    leader = cluster.instances()["n1"].leader
    view.caption("The leader commits a write once a majority stores it.")  # thumbnail
    cluster.ask_sync(leader, "write", 1)
    cluster.faults.kill_sync(leader)
    view.caption("The leader crashes, and the others elect a new one in a later term.")
    cluster.eventually_sync(lambda nodes: any(node.is_leader for node in nodes.values()))
    view.caption("The new leader has the committed write, and serves the next request.")
    assert cluster.ask_sync(leader, "cas", 1, 2, retry=True)
    view.step(0.1)
    view.save("raft.html")
