"""A chain with a master

The tail is cut off, and the others suspect it although it runs. The master removes it, so the chain does not split, and
later appends it again. The messages of the failure detector and of the master are hidden.
"""

from contextlib import suppress
from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, chain_replication


def place(node: Any) -> Any:
    return chain_replication.place(node) if node.me.name in node.chain else "removed"


def content(envelope: Any) -> str:
    return f"{envelope.epoch}: {type(envelope.message).__name__}"


picture = {
    **chain_replication.picture,
    "color": place,
    "label": "epoch",
    "hide": [gs.algorithms.HeartbeatDetector, gs.algorithms.MultiPaxos],
    "fields": {"InEpoch": content},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.04)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("A chain of replicas keeps one log, although a running node may be taken for crashed.")
    view.caption("A master, which the nodes replicate by consensus, decides who is in the chain.", figure="The chain")
    view.caption("A write enters at the head, passes down the chain, and is committed at the tail.", figure="log")
    cluster.ask_sync("n1", "write", 1)
    cluster.faults.isolate_sync("n3")
    view.caption("The tail n3 is cut off. The master removes it, and the next write ends at n2.")  # thumbnail
    cluster.ask_sync("n1", "write", 2)
    view.caption("Each change begins an epoch, and nodes ignore messages of other epochs.", figure="The chain")
    view.caption("n3 still takes itself for the tail.", figure="The chain")
    view.caption("But reads pass down the chain too, so n3 cannot answer one.", figure="The chain")
    with suppress(gs.GoStoreError):
        cluster.ask_sync("n3", "read", timeout_s=0.3)
    cluster.faults.heal_sync()
    view.caption("The network heals. n3 learns of its removal from the master.", figure="The chain", skip=True)
    cluster.eventually_sync(lambda nodes: nodes["n3"].decided.epoch >= 1, within_s=20)
    view.caption("n3 asks the master to append it to the chain.", figure="The chain")
    view.caption(
        "It fetches what it has missed from its predecessor, before the master relies on it.", figure="The chain"
    )
    cluster.eventually_sync(lambda nodes: nodes["n3"].decided.epoch == 2 and nodes["n3"].is_synchronized, within_s=20)
    view.caption("A read at n3 now passes down the whole chain.", figure="log")
    assert cluster.ask_sync("n3", "read") == 2
    view.caption("n3 is the tail again, and has never returned a stale value.", figure="log")
