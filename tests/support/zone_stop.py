"""Stops or kills the leaders' zone under load: ``python -m tests.support.zone_stop`` prints the manual's figures."""

from __future__ import annotations

import asyncio
from typing import Any, NamedTuple

import gostore as gs

CLIENTS = 8


class Disturbance(NamedTuple):
    calls: int
    failed: list[str]
    slowest_s: float
    slow: int
    """The calls that took over 0.3 s."""


def disturb(fault: str, seed: int, nodes: int = 6, seconds: float = 8.0, **options: Any) -> Disturbance:
    """Strike the zone after one second, and go on until its nodes are offline and their replicas have moved."""
    took_s: list[float] = []
    failed: list[str] = []

    async def transfer(t: Any, key: str) -> None:
        t.set("t", key, await t.get("t", key, default=0) + 1)
        t.add("t", f"{key} other", 1)

    async def client(name: int, until_s: float) -> None:
        number = 0
        while cluster.sim.now < until_s:
            number += 1
            key = f"{name} {number % 20}"
            calls = [cluster.db.set("t", key, number), cluster.db.get("t", key)]
            if name == 0:
                calls += [cluster.db.transact(lambda t, key=key: transfer(t, key)), cluster.db.scan("t", "0 1")]
            if name == 1:
                calls += [cluster.fs.write(f"/{key}", key * 5000), cluster.fs.read(f"/{key}")]
            for call in calls:
                began_s = cluster.sim.now
                try:
                    await call
                except gs.GoStoreError as error:
                    failed.append(error.message)
                took_s.append(cluster.sim.now - began_s)
            await asyncio.sleep(0.05)

    async def strike() -> None:
        await asyncio.sleep(1)
        await getattr(cluster.faults, fault)(cluster.nodes_in("z1"))

    async def scenario() -> None:
        await asyncio.gather(strike(), *(client(name, cluster.sim.now + seconds) for name in range(CLIENTS)))

    with gs.simulate(nodes, zones=3, seed=seed, db={"leader_zone": "z1"}, **options) as cluster:
        cluster.db.create_container_sync("t")
        cluster.wait_settled_sync()
        assert {cluster.zones[shard["primary"]] for shard in cluster.db.shards_sync()} == {"z1"}
        cluster.run(scenario())
    return Disturbance(len(took_s), failed, max(took_s), sum(one > 0.3 for one in took_s))


if __name__ == "__main__":
    for fault in ("kill", "stop"):
        for seed in range(1, 4):
            print(fault, seed, disturb(fault, seed, routing="connect"))
