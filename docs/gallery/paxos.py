"""Paxos

Two proposers compete, and one value is chosen. The colour shows whose ballot an acceptor has promised.
"""

import asyncio

import gostore as gs


async def compete():
    return await asyncio.gather(cluster.ask("n1", "propose", "a"), cluster.ask("n4", "propose", "b"))


with gs.simulate(gs.algorithms.Paxos, 5, latency=0.1) as cluster:
    values = {
        "accepted": lambda node: node.accepted and node.accepted.value,
        "decided": lambda node: node.decision and node.decision.value,
    }
    view = cluster.view(color={"promised": lambda node: node.promised.proposer or None}, label=values)
    view.caption("Phase 1: n1 proposes a, and n4 proposes b with a higher ballot.")  # thumbnail
    assert cluster.run(compete()) == ["b", "b"]
    view.caption("Phase 2: the acceptors vote only for the ballot of n4.", time_s=0.19)
    view.caption("A majority has accepted b, so b is chosen.", time_s=0.39)
    cluster.wait_settled_sync()
    view.save("paxos.html")
