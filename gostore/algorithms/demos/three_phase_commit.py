"""Three-phase commit

The coordinator crashes before it commits, and a backup finishes without it. The failure detector is an oracle here, so
the film has no heartbeats.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, send, two_phase_commit


def state(node: Any) -> Any:
    if node.decision:
        return node.decision
    if node.is_committable:
        return "committable"
    return "uncertain" if node.vote else None


def figure(node: Any) -> Any:
    yield gs.figures.Row("States", {"state": state(node), "coordinator": node.coordinator})
    if node.phase:
        names = node.me.nodes()
        title = "Yes votes" if node.phase == "votes" else "Acknowledgements of the precommit"
        awaited = [name for name in names if node.phase == "votes" or name not in node.detector.suspected]
        yield gs.figures.Tally(title, [name for name in awaited if name not in node.missing], len(awaited))


picture = two_phase_commit.picture | {"color": state, "figure": figure}


def simulation(cls: type) -> Cluster:
    protocol = gs.role(cls, detector=gs.algorithms.PerfectDetector)
    return gs.simulate(protocol, 4, latency=0.04)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("All nodes must commit, or all must abort, without blocking on a crash.")
    view.caption("Phase 1: the coordinator n1 collects votes. One no would abort.")
    send(cluster, "n1", "commit")
    view.step(0.06)
    view.caption("Phase 2: all have voted yes.", figure="States")
    view.caption(
        "The coordinator does not commit yet, but first makes everybody committable, with a precommit.", figure="States"
    )
    view.step(0.08)
    view.caption("It would commit in phase 3, after all acknowledgements.", figure="States")
    view.caption("So no node has committed while another is still uncertain.", figure="States")
    cluster.faults.kill_sync("n1")
    view.caption("n1 crashes. The next running node, n2, takes over and brings all into its state.")  # thumbnail
    cluster.eventually_sync(lambda nodes: nodes["n2"].phase == "acks")
    view.caption("A committable successor commits, because all have voted yes.", figure="States")
    view.caption("An uncertain successor would abort, because nobody can have committed.", figure="States")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["commit"] for node in ("n2", "n3", "n4"))
    view.caption("This needs a perfect failure detector: in a partition, two sides could decide differently.")
    view.caption("The survivors have committed without n1.", figure="States")
