"""The diagram in the text of lab 07."""

import asyncio

import gostore as gs


def draw(solution):
    """Draw two nodes, of which the second asks for the lock while the first holds it."""
    with gs.simulate(2, protocol=solution, seed=1) as cluster:

        async def visit(node, after_s):
            await cluster.sleep(after_s)
            await cluster.ask(node, "enter")
            await cluster.sleep(0.1)
            await cluster.ask(node, "leave")

        async def both():
            await asyncio.gather(visit("n1", 0.1), visit("n2", 0.15))

        cluster.run(both())
    return cluster.space_time(since_s=0.05, title="n1 defers its answer until it leaves")
