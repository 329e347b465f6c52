"""A fault search of a service. The service and the check read one catalogue, and the service counts its calls."""

from contextlib import suppress

import gostore as gs

PRICES = {"tea": 3, "milk": 2}


@gs.service("till")
class Till:
    stats = {"calls": 0, "container": "sales"}

    @gs.remote
    async def sell(self, receipt, item):
        Till.stats["calls"] += 1
        await self.node.db.set(self.stats["container"], receipt, PRICES[item])


async def setup(cluster):
    await cluster.db.create_container(Till.stats["container"])


async def workload(cluster):
    for item in PRICES:
        for _ in range(100):
            with suppress(gs.GoStoreError):
                await cluster.call("n1", "till", "sell", f"receipt of {item}", item)
                break
            await cluster.sleep(1)


async def check(cluster):
    sales = await cluster.db.scan(Till.stats["container"])
    print("calls:", Till.stats["calls"])
    assert sum(price for _, price in sales) == sum(PRICES.values())


result = gs.search_faults(3, workload, check, setup=setup, services=[Till], db={"shards": 1}, seeds=1, faults=["kill"])
assert result.outcome == "holds", result
