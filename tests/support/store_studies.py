"""Scripted experiments on the store, as users write them. :mod:`tests.support.experiment_laws` checks them."""

import asyncio
import random
import statistics
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from gostore.sim.machines.loop import Processor


@dataclass(frozen=True)
class Study:
    """Measures some figures for each value of a variable."""

    values: Sequence
    measure: Callable
    """``await measure(cluster, value)`` returns the figures by name."""
    inject: Callable | None = None
    """``await inject(cluster, value)`` injects the value as a fault."""
    at_launch: Callable | None = None
    """Returns the arguments of ``gs.simulate`` that have the same effect as that fault."""
    setting: Callable | None = None
    """Returns the arguments of ``gs.simulate`` for a value that cannot change while a cluster runs."""
    by_load: Callable | None = None
    """Measures the same figures with ``cluster.load``."""
    theory: Mapping[str, Callable] = field(default_factory=dict)
    """The closed form of a figure, as a function of the value."""
    options: Mapping = field(default_factory=dict)
    nodes: int = 5


# Faults


async def delay(cluster, seconds):
    await cluster.faults.delay(seconds)


async def loss(cluster, share):
    await cluster.faults.loss(share)


async def slow_disks(cluster, seconds):
    for name in cluster.nodes:
        await cluster.faults.slow_disk(name, seconds)


async def slow_follower(cluster, seconds):
    shard, *_ = await cluster.db.shards()
    await cluster.faults.slow_disk(next(name for name in shard["replicas"] if name != shard["primary"]), seconds)


# Measurements


async def find_leader(cluster):
    """Return the first shard's leader, or one of its replicas if the policy has none."""
    for _ in range(1000):  # A sudden delay may cause an election.
        if leader := (await cluster.db.shards())[0]["primary"]:
            return leader
        await asyncio.sleep(0.05)
    raise TimeoutError("the first shard has no leader")


async def time_calls(cluster, call, count, summary=statistics.mean):
    durations_s = []
    for number in range(count):
        began_s = cluster.time_s
        await call(number)
        durations_s.append(cluster.time_s - began_s)
    return summary(durations_s)


async def latency(cluster, value, summary=statistics.median):
    return {
        "write_s": await time_calls(cluster, lambda n: cluster.db.set("t", f"k{n}", n), 15, summary),
        "read_s": await time_calls(cluster, lambda n: cluster.db.get("t", f"k{n}"), 15, summary),
    }


async def leaderless_latency(cluster, value):
    """The client takes the nodes in turn, and two of five must forward. A median would jump between the two times."""
    return await latency(cluster, value, statistics.mean)


async def latency_by_load(cluster, value):
    writes = await cluster.load(None, lambda number: ("db.set", "t", f"k{number}", 1), clients=1, count=15)
    reads = await cluster.load(None, lambda number: ("db.get", "t", f"k{number % 15}"), clients=1, count=15)
    return {"write_s": writes.latency_ms.median() / 1000, "read_s": reads.latency_ms.median() / 1000}


async def mean_latency(cluster, value):
    return {"write_s": await time_calls(cluster, lambda n: cluster.db.set("t", f"k{n}", n), 100)}


async def mean_latency_by_load(cluster, value):
    table = await cluster.load(None, lambda number: ("db.set", "t", f"k{number}", 1), clients=1, count=100)
    return {"write_s": table.latency_ms.mean() / 1000}


async def closed_loop(cluster, clients):
    def client(number):
        return time_calls(cluster, lambda n: cluster.db.set("t", f"c{number}", n), 8)

    began_s = cluster.time_s
    latency_s = statistics.mean(await asyncio.gather(*map(client, range(clients))))
    per_s = 8 * clients / (cluster.time_s - began_s)
    return {"per_s": per_s, "in_flight": per_s * latency_s}


async def closed_load(cluster, clients):
    table = await cluster.load(
        None, lambda client: ("db.set", "t", f"c{client}", 1), clients=clients, count=8 * clients, timeout_s=30
    )
    per_s = table.attrs["throughput"]
    return {"per_s": per_s, "in_flight": per_s * table.latency_ms.mean() / 1000}


async def throughput(cluster, value):
    return await closed_loop(cluster, 200)


async def throughput_by_load(cluster, value):
    return await closed_load(cluster, 200)


async def failover(cluster, value, idle_s=0.0):
    """Measure the time from the leader's crash to the next write. The writes before it end ``idle_s`` earlier."""
    began_s = cluster.time_s
    while cluster.time_s < began_s + 2:
        await cluster.db.set("t", "k", 0)
        await asyncio.sleep(0.1)
    victim = await find_leader(cluster)
    await asyncio.sleep(idle_s)
    await cluster.faults.kill(victim)
    return {"gap_s": await time_calls(cluster, lambda n: cluster.db.set("t", "k", 1), 1)}


async def idle_failover(cluster, value):
    return await failover(cluster, value, idle_s=1.0)


async def writes_after_crash(cluster, value):
    """Without a leader, the client takes the nodes in turn, and only some are replicas. So time two whole rounds."""
    await cluster.faults.kill(await find_leader(cluster))
    return {"write_s": await time_calls(cluster, lambda n: cluster.db.set("t", "k", n), 8)}


async def kill_non_master(cluster):
    master = await cluster.cls.master()
    victim = next(name for name in reversed(list(cluster.nodes)) if name != master)
    await cluster.faults.kill(victim)
    return victim


async def detection(cluster, value):
    await asyncio.sleep(3)
    async with cluster.cls.watch() as changes:
        victim = await kill_non_master(cluster)
        killed_s = cluster.time_s
        async for change in changes:
            if (change.member, change.state) == (victim, "offline"):
                return {"detect_s": change.time_s - killed_s}
    raise AssertionError("the watch has ended")


async def false_suspicions(cluster, value):
    before = (await cluster.totals())["cls"]
    await asyncio.sleep(15)
    after = (await cluster.totals())["cls"]
    return {"share": (after["swim_failed"] - before["swim_failed"]) / (after["swim_probes"] - before["swim_probes"])}


def offline_times_s(cluster, since_s):
    times_s = cluster.events.table("member").query("state == 'offline'").cluster_time_s
    return times_s[times_s >= since_s]


async def rumour(cluster, value):
    began_s = cluster.time_s
    await cluster.wait_state(await kill_non_master(cluster), "offline", 120)
    seen_s = offline_times_s(cluster, began_s)
    return {"spread_s": (seen_s - seen_s.min()).mean()}


async def repair(cluster, size_bytes):
    await cluster.fs.write("/data", random.Random(1).randbytes(size_bytes))
    await cluster.wait_settled()
    killed_s = cluster.time_s
    await cluster.faults.kill("n5")
    await cluster.wait_settled(300)
    detected_s = offline_times_s(cluster, killed_s).min()
    copies = cluster.events.table("chunk_copied")
    copies = copies[copies.cluster_time_s >= detected_s]
    await cluster.fs.delete("/data")
    return {"repair_s": copies.cluster_time_s.max() - detected_s, "bytes": copies.bytes.sum()}


async def join(cluster, value):
    await cluster.fs.write("/data", random.Random(1).randbytes(50 * 4096))
    newcomer = await cluster.add_node("newcomer")
    await cluster.wait_settled()
    moved = (await newcomer.statistics())["blobs"]["blobs"]
    await cluster.remove_node("newcomer")
    return {"chunks": moved}


async def outage(cluster, seconds):
    """Measure the time without service while the leader is cut off, and just afterwards."""
    load = await cluster.start_load(None, ("db.set", "t", "k", 1), clients=1, think_s=0.05, seconds=seconds + 3)
    await asyncio.sleep(1)
    await cluster.faults.isolate(await find_leader(cluster))
    await asyncio.sleep(seconds)
    await cluster.faults.heal()
    waits_s = (await load.wait()).latency_ms.fillna(10_000) / 1000
    return {"outage_s": waits_s[waits_s > 0.1].sum()}


async def write_four_keys(cluster, number):
    async with cluster.db.transaction() as t:
        for key in "abcd":
            t.set("t", f"{key}{number}", number)


async def transaction(cluster, value):
    return {"commit_s": await time_calls(cluster, lambda n: write_four_keys(cluster, n), 9)}


async def transaction_by_load(cluster, value):
    async def request(number):
        await write_four_keys(cluster, number)

    return {"commit_s": (await cluster.load(None, request, clients=1, count=9)).latency_ms.mean() / 1000}


async def aborts(cluster, skew):
    async def increment(key):
        async with cluster.db.transaction() as t:
            t.set("t", str(key), await t.get("t", str(key), default=0) + 1)

    table = await cluster.load(None, increment, clients=8, count=200, keys=100, skew=skew)
    return {"share": (table.outcome == "conflict").mean()}


async def files(cluster, value):
    rng = random.Random(cluster.time_s)
    return {
        "small_s": await time_calls(cluster, lambda n: cluster.fs.write(f"/s{n}", b"small"), 3),
        "write_s": await time_calls(cluster, lambda n: cluster.fs.write(f"/f{n}", rng.randbytes(400_000)), 3),
        "read_s": await time_calls(cluster, lambda n: cluster.fs.read(f"/f{n}"), 3),
    }


# Closed forms


def round_trip_s(delay_s):
    return 2 * delay_s + 0.001


def first_election_s(timeout_s):
    """Return the mean of the earlier of two followers' timeouts, each between one and two times ``timeout_s``."""
    return 4 / 3 * timeout_s


def detection_s(period_s, suspicion_s):
    """Return the time until the first probe has failed, plus the suspicion, plus the master's final probe."""
    return 2.1 * period_s + suspicion_s + 2 * period_s


def false_share(lost, helpers):
    return (1 - (1 - lost) ** 2) * (1 - (1 - lost) ** 4) ** helpers


def abort_share(skew):
    weights = [rank ** -float(skew) for rank in range(1, 101)]
    return 1 - sum(1 - (1 - weight / sum(weights)) ** 8 for weight in weights) / 8


def vary(section, name):
    return lambda value: {section: {name: value}}


def with_latency(seconds):
    return {"latency": seconds}


DELAYS_S = (0.005, 0.05, 0.25)
SYNCS_S = (0.005, 0.05, 0.4)
LOSSES = (0.01, 0.1, 0.3)
TIMEOUTS_S = (0.5, 2, 8)
FOUR_SHARDS = {"db": {"shards": 4}}
CHUNKS = {"fs": {"chunk_size_bytes": 50_000}}
DISTANT = {"latency": 0.01}
REGIONS = {"latency": {"eu": {"eu": 0.001, "us": 0.04}, "us": {"us": 0.001}}}
PRIMARY_BACKUP = {"db": {"replication": "primary_backup"}}
QUORUM = {"db": {"replication": "quorum"}}
ELECTION_TIMEOUT = vary("raft", "election_timeout_s")

STUDIES = {
    "latency/delay": Study(
        DELAYS_S, latency, delay, with_latency, by_load=latency_by_load,
        theory={"write_s": round_trip_s, "read_s": round_trip_s},
    ),
    "latency/loss": Study(LOSSES, mean_latency, loss, by_load=mean_latency_by_load),
    "latency/disk": Study(SYNCS_S, latency, slow_disks, theory={"write_s": lambda sync_s: sync_s + 0.001}),
    "latency/follower": Study(SYNCS_S, latency, slow_follower),
    "latency/replicas": Study((1, 3, 5), latency, setting=vary("ring", "replicas"), options=DISTANT),
    "latency/regions": Study(DELAYS_S, latency, delay, by_load=latency_by_load, options=REGIONS),
    "latency/primary_backup": Study(DELAYS_S, latency, delay, with_latency, options=PRIMARY_BACKUP),
    "latency/quorum": Study(DELAYS_S, leaderless_latency, delay, with_latency, options=QUORUM),
    "transaction/delay": Study(
        DELAYS_S, transaction, delay, with_latency, by_load=transaction_by_load, options=FOUR_SHARDS
    ),
    "transaction/shards": Study((1, 2, 8), transaction, setting=vary("db", "shards"), options=DISTANT),
    "aborts/skew": Study((1, 1.25, 1.5), aborts, theory={"share": abort_share}, options=DISTANT),
    "files/delay": Study(DELAYS_S, files, delay, with_latency, options=CHUNKS),
    "throughput/clients": Study(  # The closed form is Little's law.
        (4, 32, 256), closed_loop, by_load=closed_load, theory={"in_flight": lambda clients: clients},
        options={"latency": 0.02, **FOUR_SHARDS},
    ),
    "throughput/processor": Study((4, 32, 256), closed_load, options={"processor": Processor(callback_s=1e-4)}),
    "throughput/delay": Study(DELAYS_S, throughput, delay, with_latency, by_load=throughput_by_load),
    "throughput/disk": Study((0.002, 0.05, 0.4), throughput, slow_disks),
    "failover/delay": Study(DELAYS_S, failover, delay, with_latency),
    "failover/disk": Study(SYNCS_S, failover, slow_disks),
    "failover/timeout": Study(  # A node without a replica would wait for the old leader for at least a second.
        TIMEOUTS_S, failover, setting=ELECTION_TIMEOUT, theory={"gap_s": first_election_s}, nodes=3
    ),
    "failover/idle": Study(  # The first suspicion starts the timers.
        TIMEOUTS_S, idle_failover, setting=ELECTION_TIMEOUT,
        theory={"gap_s": lambda timeout_s: 2.1 * 0.2 + first_election_s(timeout_s)},
    ),
    "failover/regions": Study(DELAYS_S, failover, delay, options=REGIONS),
    "failover/primary_backup": Study(DELAYS_S, failover, delay, options=PRIMARY_BACKUP),
    "failover/quorum": Study(DELAYS_S, writes_after_crash, delay, options=QUORUM),
    "detection/delay": Study(DELAYS_S, detection, delay, with_latency),
    "detection/loss": Study(LOSSES, detection, loss),
    "detection/disk": Study(SYNCS_S, detection, slow_disks),
    "detection/regions": Study(DELAYS_S, detection, delay, options=REGIONS),
    "detection/period": Study(
        (0.1, 0.2, 1.0), detection, setting=vary("cls", "probe_period_s"),
        theory={"detect_s": lambda period_s: detection_s(period_s, 5 * period_s)},
    ),
    "detection/suspicion": Study(
        (1, 2, 4), detection, setting=vary("cls", "suspicion_s"),
        theory={"detect_s": lambda suspicion_s: detection_s(0.2, suspicion_s)},
    ),
    "suspicions/loss": Study(
        (0.1, 0.15, 0.2), false_suspicions, loss, theory={"share": lambda lost: false_share(lost, 1)},
        options={"cls": {"indirect_probes": 1, "suspicion_s": 2}},
    ),
    "repair/data": Study((500_000, 1_000_000, 2_000_000), repair, options={"bandwidth": 1e6, **CHUNKS}),
    "repair/bandwidth": Study(
        (0.25e6, 1e6, 4e6), lambda cluster, value: repair(cluster, 1_000_000),
        setting=lambda bandwidth: {"bandwidth": bandwidth}, options=CHUNKS,
    ),
    "join/tokens": Study(
        (8, 32), join, setting=vary("ring", "tokens_per_node"), options={"fs": {"chunk_size_bytes": 4096}}, nodes=4
    ),
    "rumour/fanout": Study(
        (1, 2, 4), rumour, setting=vary("cls", "gossip_fanout"), options={"latency": 0.005}, nodes=9
    ),
    "outage/partition": Study((1.0, 4.0, 10.0), outage),
}  # fmt: skip
