"""Transfers on a store of real processes, checked for strict serializability."""

import asyncio

import gostore as gs

ACCOUNTS = ["ann", "bob", "cyd"]
attempts = 0


async def main():
    async with gs.launch(3, db={"shards": 2}) as cluster:
        await cluster.db.create_container("bank")
        await cluster.db.set_many("bank", dict.fromkeys(ACCOUNTS, 10))

        async def transfer(rng):
            global attempts
            attempts += 1
            source, target = rng.sample(ACCOUNTS, 2)
            async with cluster.db.transaction() as t:
                t.set("bank", source, await t.get("bank", source) - 1)
                t.set("bank", target, await t.get("bank", target) + 1)

        await cluster.load(None, transfer, clients=3, count=30, record=True)
        verdict = gs.check(cluster.history, "transactions")
        assert verdict.outcome == "holds", verdict
        assert sum((await cluster.db.get_many("bank", ACCOUNTS)).values()) == 30


asyncio.run(main())
