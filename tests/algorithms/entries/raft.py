"""The extensions of Raft."""

import gostore as gs
from tests.algorithms.entries.replication import DELAY_S, IMPATIENT, cost_of, measure_leader
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import failovers, short_faults

TITLE = "Extensions of Raft"

SAMPLING = {"seed": 1, "max_states": 150_000}

TRIAL = {
    "latency_s": 0.04,
    "requests": 60,
    "think_s": 0.8,
    "sizes": (3, 3, 5),
    "faults": (failovers, short_faults),
    "client": IMPATIENT,
}


def quiet_cluster(cls, n):
    """Return a cluster in which n1 leads, and whose next heartbeat is 20 s away."""
    return gs.simulate(gs.role(cls, timeout_s=100, leader="n1"), n, latency=DELAY_S)


def measure_pre_vote():
    for n in (3, 4, 7):
        with quiet_cluster(gs.algorithms.PreVoteRaft, n) as cluster:
            cluster.sleep_sync(1)
            yield Cost(sent(cluster, "RequestPreVote", "PreVote"), 2 * (n - 1), f"pre-vote messages, n = {n}")


def measure_read_index():
    for n in (3, 4, 7):
        with quiet_cluster(gs.algorithms.ReadIndexRaft, n) as cluster:
            cluster.sleep_sync(1)
            yield Cost(cost_of(cluster, "n1", "read"), 2 * (n - 1), f"messages, read at the leader, n = {n}")


def measure_lease():
    for n in (3, 7):
        with quiet_cluster(gs.algorithms.LeaseRaft, n) as cluster:
            cluster.sleep_sync(1)
            yield Cost(cost_of(cluster, "n1", "read"), 0, f"messages, read at the leader, n = {n}")
            yield Cost(cost_of(cluster, "n2", "read"), 2, f"messages, read at a follower, n = {n}")


def measure_snapshots():
    with gs.simulate(gs.role(gs.algorithms.SnapshotRaft, snapshot_interval=10), 3, latency=DELAY_S) as cluster:
        for value in range(99):
            cluster.ask_sync("n1", "write", value)
        kept = max(len(node.log.entries) for node in cluster.instances().values())
        yield Cost(kept, 2 * 10, "entries kept after 99 writes, interval 10", is_bound=True)


def measure_membership():
    for n in (3, 4, 7):
        with quiet_cluster(gs.algorithms.ReconfigurableRaft, n) as cluster:
            cluster.sleep_sync(1)
            rounds = 1 + n % 2  # With an odd number, the leader first asks which members are running.
            messages = cost_of(cluster, "n1", "remove_server", "n2")
            yield Cost(messages, rounds * 2 * (n - 1), f"messages per removal, n = {n}")


ENTRIES = [
    Entry(
        name="PreVoteRaft",
        guarantee="Raft whose leader a returning server does not depose",
        cost="2(n - 1) more messages per election",
        measure=measure_pre_vote,
        **TRIAL,
    ),
    Entry(
        name="ReadIndexRaft",
        guarantee="Raft with reads that write nothing",
        cost="2(n - 1) messages per round of reads",
        measure=measure_read_index,
        **TRIAL,
    ),
    Entry(
        name="LeaseRaft",
        guarantee="Raft with local reads at the leader, if clocks are good",
        cost="no message per read",
        measure=measure_lease,
        sampling=SAMPLING,
        **TRIAL,
    ),
    Entry(
        name="SnapshotRaft",
        guarantee="Raft with bounded memory and disk",
        cost="two intervals of entries and one snapshot",
        measure=measure_snapshots,
        parameters={"snapshot_interval": 3},
        sampling=SAMPLING,
        **TRIAL,
    ),
    Entry(
        name="ReconfigurableRaft",
        guarantee="Raft whose servers join and leave",
        cost="2(n - 1) messages per change; twice that for a removal if n is odd",
        measure=measure_membership,
        sampling=SAMPLING,
        **TRIAL,
    ),
    Entry(
        name="DeployedRaft",
        guarantee="Raft with all five extensions",
        cost="2(n - 1) messages per write",
        measure=measure_leader("DeployedRaft"),
        parameters={"snapshot_interval": 3},
        sampling=SAMPLING,
        **TRIAL,
    ),
]
