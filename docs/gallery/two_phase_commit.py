"""Two-phase commit

The coordinator crashes during the vote. The participants are blocked until it restarts.
"""

from contextlib import suppress

import gostore as gs


def state(node):
    return node.decision or ("uncertain" if node.vote else None)


with gs.simulate(gs.algorithms.TwoPhaseCommit, 4, latency=0.1) as cluster:
    view = cluster.view(color=state, label=False)
    view.caption("The coordinator n1 asks for votes, and all participants vote yes.")
    with suppress(gs.GoStoreError):  # the client gives up before the decision
        cluster.ask_sync("n1", "commit", timeout_s=0.15)
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes. The others may not decide alone, and can only ask.")  # thumbnail
    view.step(1.5)
    assert cluster.deliveries == []
    cluster.faults.restart_sync("n1")
    view.caption("n1 restarts without a decision, repeats the vote, and commits.")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["commit"] for node in cluster.nodes)
    view.save("two_phase_commit.html")
