"""Which replica is handed the leadership of a shard."""

import asyncio

import pytest

import gostore as gs
from gostore.services.db.leader_choice import FLAPPING_S, STEADY_S


async def leaders(cluster):
    return [shard["primary"] for shard in await cluster.db.shards()]


@pytest.mark.parametrize(("nodes", "fault", "remedy"), [(3, "pause", "resume"), (5, "kill", "restart")])
def test_a_node_leads_again_at_once_after_one_failure_but_not_after_several(nodes, fault, remedy):
    async def scenario(cluster):
        await cluster.wait_settled()
        (first,) = await leaders(cluster)
        leads_again = []
        for _ in range(4):
            await getattr(cluster.faults, fault)(first)
            await asyncio.sleep(4)
            await getattr(cluster.faults, remedy)(first)
            await asyncio.sleep(5)
            leads_again.append(await leaders(cluster) == [first])
        assert leads_again == [True, False, False, False]
        await asyncio.sleep(FLAPPING_S + STEADY_S)
        assert await leaders(cluster) == [first]

    with gs.simulate(nodes, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.run(scenario(cluster))
