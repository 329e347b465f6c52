"""Raft with reads by index

A read adds no entry to any log. The leader only confirms its term, which a deposed leader cannot do.
"""

from contextlib import suppress
from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, majority, raft


def figure(node: Any) -> Any:
    yield from raft.figure(node)
    if node.is_leader and node.round:
        size = len(node.me.nodes())
        confirming = [name for name, latest in node.confirmations.items() if latest >= node.round]
        yield gs.figures.Tally("Confirmations of the leader", confirming, majority(size), among=size)


picture = raft.picture | {"figure": figure}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, leader="n1"), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("In Raft, a read should be cheaper than a write, and yet never return a stale value.")
    view.caption(
        "n1 is elected. A write becomes an entry of its log, which every server saves.", figure="log", skip=True
    )
    cluster.ask_sync("n1", "write", 1)
    view.step(0.1)
    saves = cluster.totals_sync()["saves"]
    view.caption("For a read, the leader only asks a majority to confirm that it still leads.")  # thumbnail
    assert cluster.ask_sync("n1", "read") == 1
    view.caption(
        "It answers from its state, once it has executed all that was committed, also by earlier leaders.", figure="log"
    )
    view.caption(
        "No log grows, and no disk is written. A follower passes its reads to the leader.", figure="log", skip=True
    )
    assert cluster.ask_sync("n2", "read") == 1
    assert cluster.totals_sync()["saves"] == saves
    cluster.faults.isolate_sync("n1")
    view.caption("n1 is cut off. The others elect a new leader, and overwrite the value.", figure="log", skip=True)
    cluster.ask_sync("n2", "write", 2)
    view.caption("n1 lacks that write, but may still take itself for the leader.", figure="log")
    view.caption("It gets a read, and asks for confirmations in vain.", figure="log", skip=True)
    with suppress(gs.GoStoreError):
        assert cluster.ask_sync("n1", "read", timeout_s=0.3) != 1
    view.caption("n1 has got no confirmation, so it has not served its stale value.", figure="log")
