"""Primary-backup with a view service, COPS and Spanner."""

import gostore as gs
from gostore.algorithms import COPS, PrimaryBackup, Spanner
from gostore.algorithms.cops import Committed
from gostore.algorithms.mistakes import cops, primary_backup, spanner
from gostore.algorithms.tablet import Tablet
from tests.algorithms.entries.replication import DELAY_S, IMPATIENT, LOG, cost_of
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import failovers, random_faults, short_faults

TITLE = "Systems"


class BackupKeepsOwnLog(PrimaryBackup):
    """A former primary keeps its uncommitted commands as a backup."""

    def on_view(self, view):
        self.begin_view()


class COPSAcceptsGreaterVersion(COPS):
    """A dependency check accepts any greater version of the key."""

    def on_dep_check(self, sender, version):
        latest = self.me.storage.get(("latest", version.key))
        if latest is not None and latest.version > version:
            self.me.send(sender, Committed(version))
        else:
            super().on_dep_check(sender, version)


class COPSForgetsOutbox(COPS):
    """A restarted node no longer replicates its earlier writes."""

    def recover(self):
        super().recover()
        self.outbox.clear()


class ForgetsRequests(Tablet):
    def decide(self, attempt, timestamp):
        if attempt.id not in self.decisions:
            self.commits.pop(attempt.request, None)
        return super().decide(attempt, timestamp)


class SpannerCommitsRetries(Spanner):
    """A retried transaction commits again."""

    tablet = ForgetsRequests


def measure_primary_backup():
    for n in (3, 5):
        with gs.simulate(gs.role(PrimaryBackup, timeout_s=100), n, latency=DELAY_S) as cluster:
            cluster.sleep_sync(1)
            yield Cost(cost_of(cluster, "n2", "write", 1), 2, f"messages, request at the primary, n = {n}")
            yield Cost(cost_of(cluster, "n1", "read"), 4, f"messages, request at another node, n = {n}")


def measure_cops():
    for count in (2, 3, 5):
        with gs.simulate(gs.role(COPS, datacentres=count), count, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "write", "x", 1), 2 * (count - 1), f"messages, first write, d = {count}")
            measured = cost_of(cluster, "n1", "write", "y", 2)
            yield Cost(measured, 4 * (count - 1), f"messages, write with one dependency, d = {count}")


def measure_spanner():
    def entries_of(steps):
        before = sent(cluster, "Accept")
        cluster.ask_sync("n1", "txn", steps)
        cluster.sleep_sync(0.1)
        return (sent(cluster, "Accept") - before) / 2  # an entry goes to two followers

    with gs.simulate(gs.role(Spanner, shards=3, timeout_s=100), 9, latency=DELAY_S) as cluster:
        keys = list({cluster.instances()["n1"].shards.shard_of(key): key for key in range(20)}.values())
        cluster.ask_sync("n1", "txn", [["r", key, None] for key in keys], timeout_s=2000)
        cluster.sleep_sync(1)
        for k in (1, 2, 3):
            yield Cost(entries_of([["w", key, 1] for key in keys[:k]]), 2 * k + 1, f"log entries, read-write, k = {k}")
            yield Cost(entries_of([["r", key, None] for key in keys[:k]]), k, f"log entries, read-only, k = {k}")


async def skewed_clocks(cluster, rng):
    """Keep the clocks at the bound of their error for a while. Random faults shift only one at a time."""
    offsets_s = {node: rng.choice((-0.007, 0.007)) for node in cluster.nodes}
    for node, offset_s in offsets_s.items():
        await cluster.faults.skew(node, offset_s)
    await cluster.sleep(3)
    for node, offset_s in offsets_s.items():
        await cluster.faults.skew(node, -offset_s)


ENTRIES = [
    Entry(
        name="PrimaryBackup",
        guarantee=f"{LOG} on two servers, which a view service replaces",
        cost="2 messages per request",
        measure=measure_primary_backup,
        latency_s=0.04,
        planted_bugs=(primary_backup.PrimaryReadsAlone, primary_backup.PromotesEarly, BackupKeepsOwnLog),
        requests=150,
        think_s=0.4,
        sizes=(3, 4, 5),
        faults=(failovers, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="COPS",
        guarantee="causal consistency and convergence, with local replies",
        cost="2(d - 1)(1 + dependencies) messages per write, for d data centres",
        measure=measure_cops,
        latency_s=0.1,
        planted_bugs=(cops.SendsNoDependencies, cops.KeepsLastArrival, COPSForgetsOutbox),
        requests=150,
        think_s=0.3,
        sizes=(4, 5, 6),
        real_nodes=4,
        faults=(failovers, short_faults),
        client={"timeout_s": 1.0},
    ),
    Entry(
        name="Spanner",
        guarantee="strictly serializable transactions across shards",
        cost="2k + 1 log entries per transaction on k shards",
        measure=measure_spanner,
        latency_s=0.002,
        planted_bugs=(spanner.IgnoresLocks, spanner.ReadsBeforeSafeTime, SpannerCommitsRetries),
        sampling={"seed": 1, "max_states": 10_000},
        parameters={"timeout_s": 1.0},
        requests=48,
        think_s=1.5,
        sizes=(3, 6, 7),
        faults=(skewed_clocks, random_faults),
        client=IMPATIENT,
    ),
]
