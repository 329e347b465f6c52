"""Paxos, the replicated logs, and the leaderless registers."""

import gostore as gs
from gostore.algorithms.mistakes import (
    abd,
    chain_replication,
    dynamo,
    epaxos,
    multi_paxos,
    nakamoto,
    paxos,
    pbft,
    raft,
    streamlet,
    viewstamped_replication,
)
from tests.algorithms import entry_checks as checks
from tests.algorithms import epaxos_bugs
from tests.algorithms import replication_bugs as bugs
from tests.algorithms.entry import TWINS, Cost, Entry, sent
from tests.algorithms.fault_schedules import (
    failovers,
    partitions,
    short_faults,
)

TITLE = "Consensus and replication"

DELAY_S = 0.002
LOG = "a linearizable state machine"
BYZANTINE_LOG = "one order of commands, with f < n/3 Byzantine nodes"
IMPATIENT = {"timeout_s": 3.0, "retry": 0.4}
"""Clients that retry early, so that many requests enter the log twice."""


def draw_without_adapting(rng, spec):
    """Stand for ``Register.adapt``, whose workload a trial replaces anyway, with draws that never change."""
    requests = [request for planned in spec.ask.values() for request in planned]
    if rng.random() < 0.7 and len({request[0] for request in rng.sample(requests, len(requests))}) <= 3:
        rng.random()
    return spec


FIXED_DRAWS = {"adapt": draw_without_adapting}
"""For an entry with a bug that only few seeds catch. A further draw of its problem would give each seed another run."""


def cost_of(cluster, node, *request):
    """Return the messages that one request causes in a cluster that is otherwise silent."""
    before = sent(cluster)
    cluster.ask_sync(node, *request)
    cluster.sleep_sync(0.1)
    return sent(cluster) - before


def measure_paxos():
    for n in (3, 4, 7):
        with gs.simulate(gs.algorithms.Paxos, n, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "propose", 1), 5 * (n - 1), f"messages, n = {n}")


def measure_leader(name):
    def measure():
        for n in (3, 4, 7):
            with gs.simulate(gs.role(getattr(gs.algorithms, name), timeout_s=100), n, latency=DELAY_S) as cluster:
                cluster.ask_sync("n1", "write", 0, timeout_s=1000)
                cluster.sleep_sync(1)  # the next heartbeat is still 19 s away
                leader = cluster.instances()["n1"].leader
                follower = next(node for node in cluster.nodes if node != leader)
                measured = cost_of(cluster, leader, "write", 1)
                yield Cost(measured, 2 * (n - 1), f"messages, request at the leader, n = {n}")
                measured = cost_of(cluster, follower, "write", 2)
                yield Cost(measured, 2 * (n - 1) + 2, f"messages, request at a follower, n = {n}")

    return measure


def measure_epaxos():
    for n in (3, 5, 7):
        with gs.simulate(gs.role(gs.algorithms.EPaxos, timeout_s=100), n, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "write", 1), 3 * (n - 1), f"messages on the fast path, n = {n}")
            cluster.faults.isolate_sync("n2")
            cost_of(cluster, "n1", "write", 2)  # n2 misses this write, so the others add it to its next command
            cluster.faults.heal_sync()
            before = sent(cluster)
            cluster.load_sync("n2", ("write", 3), clients=1, count=1, timeout_s=1)
            yield Cost(sent(cluster) - before, 5 * (n - 1), f"messages on the slow path, n = {n}")


def measure_chain():
    for n in (2, 3, 7):
        protocol = gs.role(gs.algorithms.ChainReplication, detector=gs.algorithms.PerfectDetector)
        with gs.simulate(protocol, n, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "write", 1), 2 * n - 1, f"messages per update, n = {n}")
            yield Cost(cost_of(cluster, "n1", "read"), 2, f"messages per query, n = {n}")


def measure_chain_with_master():
    for n in (2, 3, 7):
        protocol = gs.role(gs.algorithms.ChainWithMaster, detector=gs.algorithms.PerfectDetector, timeout_s=100)
        with gs.simulate(protocol, n, latency=DELAY_S) as cluster:
            cluster.sleep_sync(1)
            yield Cost(cost_of(cluster, "n1", "write", 1), 2 * n - 1, f"messages per update, n = {n}")
            yield Cost(cost_of(cluster, "n1", "read"), 2 * n - 1, f"messages per query, n = {n}")


def measure_pbft():
    for n in (4, 5, 7):
        with gs.simulate(gs.role(gs.algorithms.PBFT, checkpoint_interval=2), n, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "write", 1), 2 * (n + 1) * (n - 1), f"messages per request, n = {n}")
            measured = cost_of(cluster, "n2", "write", 2)
            formula = 2 * (n + 1) * (n - 1) + n * (n - 1)
            yield Cost(measured, formula, f"messages per request with a checkpoint, n = {n}")


def measure_abd():
    for n in (3, 4, 7):
        with gs.simulate(gs.algorithms.ABD, n, latency=DELAY_S) as cluster:
            yield Cost(cost_of(cluster, "n1", "write", 1), 4 * (n - 1), f"messages per write, n = {n}")
            yield Cost(cost_of(cluster, "n2", "read"), 4 * (n - 1), f"messages per read, n = {n}")


def measure_dynamo():
    for n in (3, 5):
        with gs.simulate(gs.role(gs.algorithms.Dynamo, n=n), 7, latency=DELAY_S) as cluster:
            owner = cluster.instances()["n1"].preference_list(repr("x"))[0]
            yield Cost(cost_of(cluster, owner, "write", "x", 1), 4 * (n - 1), f"messages per write, n = {n}")
            yield Cost(cost_of(cluster, owner, "read", "x"), 2 * (n - 1), f"messages per read, n = {n}")


def measure_streamlet():
    for n in (4, 7):
        with gs.simulate(gs.algorithms.Streamlet, n, latency=DELAY_S) as cluster:
            messages = cost_of(cluster, "n2", "write", 1)
            blocks = cluster.instances()["n1"].height
            formula = (n - 1) + blocks * (2 * n + 1) * (n - 1)
            yield Cost(messages, formula, f"messages for a request and {blocks} blocks, n = {n}")


def measure_nakamoto():
    for n in (2, 5):
        with gs.simulate(gs.algorithms.Nakamoto, n, latency=1e-6) as cluster:
            cluster.ask_sync("n1", "write", 1)
            blocks = len(cluster.instances()["n1"].blocks) - 1
            measured = sent(cluster)
            yield Cost(measured, (n - 1) + blocks * (n - 1), f"messages for a request and {blocks} blocks, n = {n}")


ENTRIES = [
    Entry(
        name="Paxos",
        guarantee="consensus, if a minority crashes",
        cost="5(n - 1) messages",
        measure=measure_paxos,
        latency_s=0.2,
        planted_bugs=(paxos.IgnoresPromises, paxos.NeverSaves),
        sizes=(3, 3, 5),
        think_s=3.0,
        faults=(failovers, short_faults),
        checks=checks.all_reply_the_decision("propose", 0),
    ),
    Entry(
        name="Raft",
        guarantee=LOG,
        cost="2(n - 1) messages per request",
        measure=measure_leader("Raft"),
        latency_s=0.04,
        planted_bugs=(
            raft.VotesForAnyLog,
            raft.ForgetsVote,
            bugs.RaftForgetsLog,
            raft.ChecksOnlyLength,
            bugs.RaftExecutesDuplicates,
        ),
        requests=150,
        think_s=0.4,
        sizes=(3, 3, 5),
        faults=(failovers, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="MultiPaxos",
        guarantee=f"{LOG}, with flexible quorums",
        cost="2(n - 1) messages per request",
        measure=measure_leader("MultiPaxos"),
        latency_s=0.04,
        planted_bugs=(
            multi_paxos.IgnoresPromises,
            multi_paxos.ForgetsVotes,
            multi_paxos.DisjointQuorums,
            bugs.MultiPaxosLearnsStaleVotes,
        ),
        requests=150,
        think_s=0.4,
        sizes=(3, 3, 5),
        faults=(failovers, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="ViewstampedReplication",
        problem=FIXED_DRAWS,
        guarantee=LOG,
        cost="2(n - 1) messages per request",
        measure=measure_leader("ViewstampedReplication"),
        latency_s=0.04,
        planted_bugs=(
            viewstamped_replication.KeepsOwnLog,
            viewstamped_replication.TakesLongestLog,
            bugs.ReplicaForgetsView,
            viewstamped_replication.ForgetsLog,
        ),
        requests=150,
        think_s=0.4,
        sizes=(3, 3, 5),
        faults=(failovers, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="EPaxos",
        guarantee=f"{LOG} without a leader",
        cost="3(n - 1) messages per request on the fast path",
        measure=measure_epaxos,
        latency_s=0.04,
        planted_bugs=(
            epaxos.AddsNoDependencies,
            epaxos.ExecutesOnCommit,
            epaxos_bugs.EPaxosForgetsOpenInstances,
        ),
        requests=100,
        think_s=0.4,
        sizes=(3, 5, 5),
        faults=(failovers, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="ChainReplication",
        problem=FIXED_DRAWS,
        guarantee=f"{LOG}, while any node runs",
        cost="2n - 1 messages per update",
        measure=measure_chain,
        latency_s=0.04,
        planted_bugs=(chain_replication.ReadsAtHead, chain_replication.NeverResends, chain_replication.RepliesAtHead),
        requests=150,
        think_s=0.1,
        sizes=(5,),
        faults=(short_faults,),
        client=IMPATIENT,
    ),
    Entry(
        name="ChainWithMaster",
        guarantee=f"{LOG}, also after false suspicions",
        cost="2n - 1 messages per request",
        measure=measure_chain_with_master,
        latency_s=0.04,
        planted_bugs=(bugs.RemovedNodeKeepsItsLog,),
        requests=150,
        think_s=0.4,
        sizes=(3, 5),
        faults=(partitions, short_faults),
        client=IMPATIENT,
    ),
    Entry(
        name="ABD",
        problem=FIXED_DRAWS,
        guarantee="a linearizable register without a leader",
        cost="4(n - 1) messages per request",
        measure=measure_abd,
        latency_s=0.1,
        planted_bugs=(abd.SkipsWriteBack, abd.StoresAnyVersion),
        requests=200,
        think_s=0.1,
        sizes=(3, 3, 5),
        faults=(failovers, short_faults),
        client={"timeout_s": 1.0},
    ),
    Entry(
        name="Dynamo",
        guarantee="no overwritten value is read, if r + w > n",
        cost="2(n - 1) messages per read, for n replicas",
        measure=measure_dynamo,
        latency_s=0.1,
        planted_bugs=(dynamo.ReadsOneReplica, dynamo.IgnoresContext),
        requests=150,
        think_s=0.2,
        sizes=(5,),
        faults=(failovers, short_faults),
        client={"timeout_s": 1.0},
    ),
    Entry(
        name="PBFT",
        problem=FIXED_DRAWS,
        guarantee=BYZANTINE_LOG,
        cost="2(n + 1)(n - 1) messages per request",
        measure=measure_pbft,
        real_nodes=4,
        latency_s=0.1,
        parameters={"checkpoint_interval": 4, "timeout_s": 0.25},
        planted_bugs=(pbft.SmallQuorums, bugs.PBFTExecutesDuplicates, pbft.ForgetsPrepared),
        requests=60,
        think_s=1.0,
        sizes=(4,),
        byzantine=TWINS,
        faults=(partitions, short_faults),
        client={"timeout_s": 3.0},
    ),
    Entry(
        name="Streamlet",
        guarantee=BYZANTINE_LOG,
        cost="(2n + 1)(n - 1) messages per block",
        measure=measure_streamlet,
        real_nodes=4,
        latency_s=0.04,
        planted_bugs=(streamlet.SmallQuorums,),
        sampling={"seed": 1, "max_states": 2_000},
        requests=30,
        think_s=0.3,
        sizes=(4,),
        byzantine=TWINS,
        faults=(partitions, short_faults),
        client={"timeout_s": 10.0},
    ),
    Entry(
        name="Nakamoto",
        guarantee="one order of commands, with high probability",
        cost="n - 1 messages per block",
        measure=measure_nakamoto,
        latency_s=0.04,
        planted_bugs=(nakamoto.TrustsOneBlock, bugs.NakamotoPrefersOwnChain, bugs.NakamotoNeverFetches),
        requests=15,
        think_s=0.3,
        sizes=(5,),
        faults=(short_faults, short_faults),
        client={"timeout_s": 10.0, "retry": 0.4},
    ),
]
