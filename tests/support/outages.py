"""Outages of a simulated store's nodes, and the data that they cause to be copied.

``python -m tests.support.outages SEEDS`` prints the median times to repair a long outage. It uses only the public API,
so it also measures an earlier release.
"""

import asyncio
import random
import re
import statistics
import sys
from collections import Counter

import gostore as gs

POLICIES = ("raft", "primary_backup", "quorum", "own_log")
FAILURE_TIMEOUT_S = 4.0
CHUNK_SIZE_BYTES = 4096
OLD_VALUE = re.compile(rb"old value \d\d")
OWN_LOG = "log-0/saved"
"""The file of a protocol class that runs the shard. Its entries are compressed, so only the file counts."""


def simulate(policy, seed):
    """Return a cluster in which every shard and chunk has a node that could stand in for an owner."""
    settings = {"db": {"shards": 3, "replication": policy}}
    if policy == "own_log":
        settings = {"policies": {"replication": gs.algorithms.MultiPaxos}}
    rng = random.Random(seed)
    return gs.simulate(
        rng.choice([4, 5, 6]),
        seed=seed,
        latency=rng.choice([0.0005, 0.005, 0.02]),
        hashed=False,
        fs={"chunk_size_bytes": CHUNK_SIZE_BYTES},
        cls={"suspicion_s": FAILURE_TIMEOUT_S},
        **settings,
    )


async def fill(cluster):
    await cluster.db.create_container("table")
    for number in range(12):
        await cluster.db.set("table", f"key{number}", f"old value {number:02}")
    await cluster.fs.write("/old", random.Random("old").randbytes(12 * CHUNK_SIZE_BYTES))
    await cluster.wait_settled(applied=True)


def chunks_on_disks(cluster):
    """Return a pair (node, chunk) for each chunk file."""
    paths = [(name, path) for name in cluster.nodes for path in cluster.sim.node(name).disk.files()]
    return {(name, path.rpartition("/")[2]) for name, path in paths if path.startswith("blobs/")}


def values_in_logs(cluster):
    """Count how often each node's log holds each value of :func:`fill`. Every copy of a shard adds to the counts."""
    counts = Counter()
    for name in cluster.nodes:
        disk = cluster.sim.node(name).disk
        for path in disk.files():
            if path.endswith(".wal"):
                counts.update((name, value) for value in OLD_VALUE.findall(disk.read_bytes(path)))
            elif path == OWN_LOG:
                counts[name, path] = 1
    return counts


async def interrupt(cluster, name, rng):
    """Take a node away for 5 ms to half the failure timeout, and write a file meanwhile in some runs."""
    outage_s = rng.choice([0.005, rng.uniform(0.005, 0.3), rng.uniform(0.3, 2.0), FAILURE_TIMEOUT_S / 2])
    fault = rng.choice([cluster.faults.kill, cluster.faults.power_cut])
    await fault(name)
    work = [_restart_after(cluster, name, outage_s)]
    if rng.random() < 0.5:
        work.append(cluster.fs.write(f"/new {name}", rng.randbytes(3 * CHUNK_SIZE_BYTES)))
    await asyncio.gather(*work)


async def _restart_after(cluster, name, outage_s):
    await asyncio.sleep(outage_s)
    await cluster.faults.restart(name)


async def copies_after_short_outages(cluster, seed, *, is_rolling):
    """Interrupt one node, or all in turn. Return the copies that were made of older chunks, and of shards' values."""
    rng = random.Random(f"outages {seed}")
    await fill(cluster)
    chunks = chunks_on_disks(cluster)
    values = values_in_logs(cluster)
    assert len(chunks) == 3 * 12
    assert set(Counter(value for _, value in values).values()) == {3}
    names = list(cluster.nodes)
    for name in names if is_rolling else [rng.choice(names)]:
        await interrupt(cluster, name, rng)
        wait = rng.choice([None, cluster.wait_ready, cluster.wait_settled])  # Without one, returns overlap.
        if wait is not None:
            await wait()
    await cluster.wait_settled()
    assert chunks <= chunks_on_disks(cluster)
    old_chunks = {chunk for _, chunk in chunks}
    copied = [event.data["chunk"] for event in cluster.events.of_kind("chunk_copied")]
    return [chunk for chunk in copied if chunk in old_chunks], values_in_logs(cluster) - values


async def restart_during_repair(cluster, seed):
    """Kill a node for good, and restart another one at about the time of its repair.

    Return the seconds from the restart until the store has settled.
    """
    rng = random.Random(f"overlap {seed}")
    await fill(cluster)
    victim, other = rng.sample(list(cluster.nodes), 2)
    await cluster.faults.kill(victim)
    await cluster.wait_state(victim, "offline")
    await asyncio.sleep(rng.choice([0, 0.02, 0.1, 0.3]))
    await cluster.db.set("table", "before", seed)
    await cluster.faults.kill(other)
    await _restart_after(cluster, other, rng.choice([0.005, 0.3]))
    returned_s = cluster.time_s
    await cluster.wait_settled()
    settled_s = cluster.time_s
    copies = Counter(chunk for name, chunk in chunks_on_disks(cluster) if name != victim)
    assert sorted(copies.values()) == [3] * 12
    assert await cluster.fs.read("/old") == random.Random("old").randbytes(12 * CHUNK_SIZE_BYTES)
    assert await cluster.db.get("table", "before") == seed
    for number in range(12):
        assert await cluster.db.get("table", f"key{number}") == f"old value {number:02}"
    holders = Counter(value for name, value in values_in_logs(cluster) if name != victim)
    assert min(holders.values()) >= 3
    return settled_s - returned_s


def repair_times_s(policy, seed):
    """Return how long the store takes to settle once a node is declared offline, and once that node has returned."""
    with simulate(policy, seed) as cluster:
        cluster.run(fill(cluster))
        victim = random.Random(f"victim {seed}").choice(list(cluster.nodes))
        cluster.faults.kill_sync(victim)
        cluster.wait_state_sync(victim, "offline")
        declared_s = cluster.time_s
        cluster.wait_settled_sync()
        repaired_s = cluster.time_s
        copies = Counter(chunk for name, chunk in chunks_on_disks(cluster) if name != victim)
        assert set(copies.values()) == {3}
        cluster.faults.restart_sync(victim)
        cluster.wait_settled_sync()
        return repaired_s - declared_s, cluster.time_s - repaired_s


def usual_repair_times_s(seeds):
    """Return the median of the first of :func:`repair_times_s`, and the lower quartile and the mean of the second.

    In about half of the runs, a return takes one more round of gossip or of the census, so its median is unstable.
    """
    repairs_s, returns_s = zip(*(repair_times_s(POLICIES[seed % 3], seed) for seed in range(seeds)), strict=True)
    return statistics.median(repairs_s), statistics.quantiles(returns_s)[0], statistics.mean(returns_s)


if __name__ == "__main__":
    print(*usual_repair_times_s(int(sys.argv[1])))
