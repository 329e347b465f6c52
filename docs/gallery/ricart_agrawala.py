"""Ricart-Agrawala lock

Three nodes want the lock at the same time, and get it one after the other. An arrow points to each rival whose
permission a node defers.
"""

import asyncio

import gostore as gs


async def visit(node):
    await cluster.ask(node, "enter")
    await cluster.sleep(1)
    await cluster.ask(node, "leave")


async def compete():
    await asyncio.gather(visit("n1"), visit("n2"), visit("n4"))


with gs.simulate(gs.algorithms.RicartAgrawala, 5, latency=1) as cluster:
    view = cluster.view(edges="deferred", label=["claim", "missing"])
    view.caption("n1, n2 and n4 claim the lock with equal numbers, so their names decide.")
    cluster.run(compete())
    view.caption("n1 gets all permissions, and defers its own until it leaves.", time_s=1.5)  # thumbnail
    view.caption("A node that leaves sends the deferred permissions.", time_s=2.9)
    assert gs.check(cluster.history, "lock")
    view.save("ricart_agrawala.html")
