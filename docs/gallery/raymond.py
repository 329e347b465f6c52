"""Raymond's tree lock

Three leaves of a tree want the token. Each arrow points in the direction of the token, and turns round when the token
passes.
"""

import asyncio

import networkx as nx

import gostore as gs


async def visit(node):
    await cluster.ask(node, "enter", timeout_s=30)
    await cluster.sleep(1)
    await cluster.ask(node, "leave")


async def compete():
    await asyncio.gather(visit(3), visit(4), visit(6))


with gs.simulate(gs.algorithms.Raymond, nx.balanced_tree(2, 2), latency=1) as cluster:
    view = cluster.view(edges="holder", label="queue")
    view.caption("n0 has the token, and all arrows lead to it.")
    cluster.wait_settled_sync()
    view.caption("n3, n4 and n6 ask for it. n1 asks once for both of its children.")
    cluster.run(compete())
    view.caption("The token follows the queues, and turns the arrows round.", time_s=5)  # thumbnail
    assert gs.check(cluster.history, "lock")
    view.save("raymond.html")
