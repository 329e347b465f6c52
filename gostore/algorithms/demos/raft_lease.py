"""Raft with reads by lease

The leader serves reads without a round trip while its lease lasts. A new leader is elected only after the lease ends.
"""

from contextlib import suppress
from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, raft_read_index


def figure(node: Any) -> Any:
    yield from raft_read_index.figure(node)
    if node.is_leader and node.lease_end_s is not None:
        yield gs.figures.Row("Lease", {"ends at time": f"{node.lease_end_s % 100:.2f} s"})


def lease(node: Any) -> Any:
    """Draw a lease beside its holder's clock, which only a simulation lets a figure read."""
    yield from raft_read_index.figure(node)
    if node.is_leader and node.lease_end_s is not None:
        cells = {"clock": f"{node.me.now() % 100:.2f} s", "ends at": f"{node.lease_end_s % 100:.2f} s"}
        marked = ["ends at"] if node.me.now() < node.lease_end_s else []
        yield gs.figures.Row("Lease", cells, marked=marked, note="filled: the lease is valid")


picture = raft_read_index.picture | {"figure": figure}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1"), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(figure=lease)
    view.caption("A leader may answer a read alone only if no other leader exists.")
    view.caption("So a follower that confirms a heartbeat promises not to vote for one election timeout.")
    view.caption("n1 is elected, and commits a write. Its followers confirm its messages.", skip=True)
    cluster.ask_sync("n1", "write", 1)
    view.caption("The promises of a majority are a lease.", figure=["Lease", "Confirmations"])
    view.caption("The leader counts it from its sending, and ends it early to allow for clock error.", figure="Lease")
    view.caption("Each confirmed heartbeat extends the lease.", figure=["Lease", "Confirmations"])
    view.step(0.15)
    cluster.faults.isolate_sync("n1")
    view.caption("n1 serves a read without any message, even while it is cut off.", figure="Lease")  # thumbnail
    assert cluster.ask_sync("n1", "read", timeout_s=0.01) == 1
    view.caption("The others keep their promise until the lease has ended.", figure="Lease")
    view.caption("Only then do they elect a leader, and overwrite the value.", figure="Lease", skip=True)
    cluster.ask_sync("n2", "write", 2)
    view.caption("n1 still takes itself for the leader, but its lease has ended.", figure=["Lease", "log"])
    view.caption("So its next read must wait for a majority, which never answers.", figure=["Lease", "log"], skip=True)
    with suppress(gs.GoStoreError):
        assert cluster.ask_sync("n1", "read", timeout_s=0.1) != 1
    view.caption("Leases are safe only while the clocks run at about the same rate.", figure="Lease")
    view.caption("n1 has not served its stale value.", figure="log")
