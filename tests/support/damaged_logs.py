"""One flipped bit in the last batch of a log, after Ganesan et al. (FAST 2017), and the cost of the protection.

``python -m tests.support.damaged_logs losses SEEDS`` counts the lost writes with and without
``storage.marker_before_ack``. With ``cost``, the command prints the syncs and the latency of a write instead.
"""

import asyncio
import random
import statistics
import sys
from typing import NamedTuple

import gostore as gs
from gostore.storage import wal_format

LOG = "wal/0000000001.wal"
NEW = "new" * 50


class Outcome(NamedTuple):
    is_lost: bool
    refusal: str
    """The error with which the damaged node has refused to start, or "" if it has started."""
    text_log: str
    health: str


def simulate(seed, *, is_protected):
    return gs.simulate(3, seed=seed, hashed=False, db={"shards": 1}, storage={"marker_before_ack": is_protected})


def end_of_last_batch(data):
    scan = wal_format.Scan(
        LOG, wal_format.decode_head(LOG, data), lambda offset, size: data[offset : offset + size], len(data), last=True
    )
    ends = [
        offset + wal_format.RECORD_SIZE_BYTES + len(record.payload)
        for offset, record in scan
        if record.type != wal_format.SYNCED
    ]
    return ends[-1]


async def damage_an_acknowledged_write(cluster, rng):
    """Let two replicas acknowledge a write and fail, and flip a bit of it in one. Return the three nodes by role."""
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
    await cluster.db.set("table", "key", NEW)
    end = end_of_last_batch(disk.read_bytes(LOG))
    assert NEW.encode() in disk.read_bytes(LOG)[start:end]
    await asyncio.sleep(rng.choice([0, rng.uniform(0, 0.1)]))
    await rng.choice([cluster.faults.kill, cluster.faults.power_cut])([damaged, intact])
    disk.corrupt(LOG, rng.randrange(start, end), rng.randrange(8))
    return damaged, behind, intact


async def restart_in_the_worst_order(cluster, damaged, behind, intact):
    """Let the nodes without the write elect a leader if they can, and erase the damaged disk if that node refuses."""
    refusal = ""
    try:
        await cluster.faults.restart(damaged)
    except gs.ConfigError as error:
        refusal = str(error)
    text_log = cluster.nodes[damaged].logs(200)
    await cluster.faults.restart(behind)
    await asyncio.sleep(3)
    await cluster.faults.restart(intact)
    is_lost = await cluster.db.get("table", "key") != NEW
    if refusal:
        await cluster.faults.lose_disk(damaged)
        await cluster.faults.restart(damaged)
    await cluster.wait_settled()
    is_lost |= await cluster.db.get("table", "key") != NEW
    return Outcome(is_lost, refusal, text_log, (await cluster.snapshot())["health"]["state"])


def flip_a_bit(seed, *, is_protected):
    with simulate(seed, is_protected=is_protected) as cluster:
        roles = cluster.run(damage_an_acknowledged_write(cluster, random.Random(seed)))
        return cluster.run(restart_in_the_worst_order(cluster, *roles))


def cost_of_a_write(*, is_protected, writes=200):
    """Return the syncs per node and the median virtual seconds of one client's writes."""

    def syncs():
        return statistics.mean(node.statistics_sync()["wal"]["syncs"] for node in cluster.nodes.values())

    with simulate(1, is_protected=is_protected) as cluster:
        cluster.db.create_container_sync("table")
        cluster.wait_settled_sync()
        (shard,) = cluster.db.shards_sync()
        before = syncs()
        durations_s = []
        for number in range(writes):
            began_s = cluster.time_s
            cluster.db.set_sync("table", "key", number, via=shard["primary"])
            durations_s.append(cluster.time_s - began_s)
        return (syncs() - before) / writes, statistics.median(durations_s)


if __name__ == "__main__":
    for setting in (False, True):
        if sys.argv[1] == "cost":
            syncs_per_write, latency_s = cost_of_a_write(is_protected=setting)
            print(f"marker_before_ack={setting}: {syncs_per_write:.2f} syncs per node, {1000 * latency_s:.2f} ms")
        else:
            outcomes = [flip_a_bit(seed, is_protected=setting) for seed in range(int(sys.argv[2]))]
            lost = sum(outcome.is_lost for outcome in outcomes)
            refused = sum(bool(outcome.refusal) for outcome in outcomes)
            print(f"marker_before_ack={setting}: {lost} lost, {refused} refused to start, of {len(outcomes)}")
