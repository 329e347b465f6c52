"""A fault search of two clients of the store, which count their retries in a global."""

import asyncio

import gostore as gs

ORDERS = {"ann": 2, "bob": 3}
retries = 0


async def setup(cluster):
    await cluster.db.create_container("shop")


async def order(cluster, name):
    global retries
    while True:
        try:
            return await cluster.db.set("shop", name, ORDERS[name])
        except gs.GoStoreError:
            retries += 1
            await cluster.sleep(1)


async def workload(cluster):
    await asyncio.gather(*(order(cluster, name) for name in ORDERS))


async def check(cluster):
    assert dict(await cluster.db.scan("shop")) == ORDERS, f"after {retries} retries"


result = gs.search_faults(3, workload, check, setup=setup, db={"shards": 1}, seeds=1)
assert result.outcome == "holds", result
