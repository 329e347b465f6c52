"""Damage in the last batch of a log, after Ganesan et al. (FAST 2017).

``python -m tests.support.damaged_logs SEEDS`` counts the lost writes and the refusals to start.
"""

import asyncio
import random
import sys
from typing import NamedTuple

import gostore as gs
from gostore.sim.machines.disk import SECTOR_SIZE_BYTES

LOG = "wal/0000000001.wal"
DAMAGES = ("bit", "garbage", "zeros")


class Outcome(NamedTuple):
    is_lost: bool
    refusal: str
    """The error with which the damaged node has refused to start, or "" if it has started."""
    health: str


def damage(content, offset, kind, rng, sector_size=SECTOR_SIZE_BYTES):
    """Return the content with a flipped bit at ``offset``, or with garbage or zeros in that whole sector."""
    content = bytearray(content)
    if kind == "bit":
        content[offset] ^= 1 << rng.randrange(8)
    else:
        start = offset - offset % sector_size
        size = min(sector_size, len(content) - start)
        content[start : start + size] = rng.randbytes(size) if kind == "garbage" else bytes(size)
    return bytes(content)


async def damage_an_acknowledged_write(cluster, value, kind, rng):
    """Let two replicas acknowledge a write and fail, and damage it in one. Return the three nodes by role."""
    await cluster.db.create_container("table")
    await cluster.db.set("table", "key", "old")
    await cluster.wait_settled()
    (shard,) = await cluster.db.shards()
    behind = rng.choice([name for name in cluster.nodes if name != shard["primary"]])
    damaged, intact = rng.sample([name for name in cluster.nodes if name != behind], 2)
    await asyncio.sleep(1)  # The logs become idle, so that the write is all that follows.
    await cluster.faults.kill(behind)
    disk = cluster.sim.node(damaged).disk
    start = len(disk.read_bytes(LOG))
    await cluster.db.set("table", "key", value)
    await asyncio.sleep(rng.choice([0, rng.uniform(0, 0.1)]))
    await rng.choice([cluster.faults.kill, cluster.faults.power_cut])([damaged, intact])
    content = disk.read_bytes(LOG)
    end = content.index(value, start) + len(value)
    # Most runs hit the write itself, and the others anything from there on, such as its seal.
    disk.install(LOG, damage(content, rng.randrange(start, rng.choice([end, end, len(content)])), kind, rng))
    return damaged, behind, intact


async def restart_in_the_worst_order(cluster, value, damaged, behind, intact):
    """Let the nodes without the write elect a leader if they can, and erase the damaged disk if that node refuses."""
    refusal = ""
    try:
        await cluster.faults.restart(damaged)
    except gs.ConfigError as error:
        refusal = str(error)
    await cluster.faults.restart(behind)
    await asyncio.sleep(3)
    await cluster.faults.restart(intact)
    is_lost = await cluster.db.get("table", "key") != value
    if refusal:
        await cluster.faults.lose_disk(damaged)
        await cluster.faults.restart(damaged)
    await cluster.wait_settled()
    is_lost |= await cluster.db.get("table", "key") != value
    return Outcome(is_lost, refusal, (await cluster.snapshot())["health"]["state"])


def run(seed):
    rng = random.Random(seed)
    value = rng.randbytes(rng.choice([10, 150, 3000, 40_000]))
    with gs.simulate(3, seed=seed, hashed=False, db={"shards": 1}) as cluster:
        roles = cluster.run(damage_an_acknowledged_write(cluster, value, DAMAGES[seed % len(DAMAGES)], rng))
        return cluster.run(restart_in_the_worst_order(cluster, value, *roles))


if __name__ == "__main__":
    outcomes = [run(seed) for seed in range(int(sys.argv[1]))]
    lost = sum(outcome.is_lost for outcome in outcomes)
    refused = sum(bool(outcome.refusal) for outcome in outcomes)
    print(f"{lost} lost, {refused} refused to start, of {len(outcomes)}")
