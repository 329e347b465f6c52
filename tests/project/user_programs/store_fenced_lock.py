"""A fault search with expired leases of two workers that fence their writes."""

import asyncio
from contextlib import suppress

import gostore as gs

WORKERS = ["ann", "bob"]
entered = []


async def setup(cluster):
    await cluster.db.create_container("jobs")


async def work(cluster, name):
    with suppress(gs.GoStoreError):
        async with cluster.db.lock("report", ttl_s=3) as lock:
            entered.append(name)
            tokens = await cluster.db.get("jobs", "tokens", default=[])
            async with cluster.db.transaction() as t:
                await lock.check(t)
                t.set("jobs", "tokens", [*tokens, lock.token])


async def workload(cluster):
    await asyncio.gather(*(work(cluster, name) for name in WORKERS))


async def check(cluster):
    tokens = await cluster.db.get("jobs", "tokens", default=[])
    assert tokens == sorted(set(tokens)) and len(tokens) <= len(WORKERS)


result = gs.search_faults(3, workload, check, setup=setup, db={"shards": 1}, seeds=1, faults="none", expiry=True)
assert result.outcome == "holds", result
