"""Links, failure detectors, broadcasts, clocks and a synchronizer."""

from random import Random

import gostore as gs
from tests.algorithms import entry_checks as checks
from tests.algorithms.entry import TWINS, Cost, Entry, sent
from tests.algorithms.fault_schedules import (
    crash_first,
)
from tests.algorithms.networks import connected, size_of

TITLE = "Layers"


def links_costs():
    with gs.simulate(gs.algorithms.PerfectLinks, 2) as cluster:
        for value in range(5):
            cluster.ask_sync("n1", "send", "n2", value)
        cluster.wait_settled_sync()
        yield Cost(sent(cluster), 2 * 5, "messages for 5 values")


def detector_costs(cls):
    with gs.simulate(cls, 4) as cluster:
        cluster.sleep_sync(0.95)
        yield Cost(sent(cluster), 10 * 4 * 3, "messages in 10 periods, n = 4")


def broadcast_costs(cls, formula):
    for size in (4, 7):
        with gs.simulate(cls, size) as cluster:
            cluster.ask_sync("n2", "broadcast", "a")
            cluster.sleep_sync(5)
            yield Cost(sent(cluster, "Data"), formula(size), f"values on the links, n = {size}")


def clock_costs(cls):
    with gs.simulate(cls, 2) as cluster:
        cluster.ask_sync("n1", "send", "n2", "a")
        cluster.wait_settled_sync()
        yield Cost(sent(cluster), 1, "messages for one value of the application")


def synchronizer_costs():
    graph = connected(Random(0), 10)
    with gs.simulate(gs.algorithms.AlphaSynchronizer, graph) as cluster:
        for node in graph:
            cluster.ask_sync(node, "round", {cluster.nodes[next(iter(graph[node]))].name: "a"})
        cluster.wait_settled_sync()
        yield Cost(sent(cluster, "Safe"), 2 * graph.size(), f"Safe messages in one round, {size_of(graph)}")
        yield Cost(sent(cluster, "Ack"), len(graph), f"acknowledgements for {len(graph)} values")


def to_all_pairs(size):
    return size * (size - 1)


ENTRIES = [
    Entry(
        name="PerfectLinks",
        guarantee="each message arrives exactly once",
        cost="2 messages per value",
        measure=links_costs,
        requests=20,
        think_s=3.0,
    ),
    Entry(
        name="HeartbeatDetector",
        guarantee="eventually perfect failure detection",
        cost="n(n - 1) messages per period",
        measure=lambda: detector_costs(gs.algorithms.HeartbeatDetector),
        later_faults=(crash_first,),
        sizes=(4,),
    ),
    Entry(
        name="EventualLeader",
        guarantee="eventually, one running leader",
        cost="that of its detector",
        measure=lambda: detector_costs(gs.algorithms.EventualLeader),
        later_faults=(crash_first,),
        sizes=(4,),
    ),
    Entry(
        name="BestEffortBroadcast",
        guarantee="delivery if the origin survives",
        cost="n - 1 values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.BestEffortBroadcast, lambda size: size - 1),
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="EagerReliableBroadcast",
        guarantee="all deliver what a surviving node delivers",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.EagerReliableBroadcast, to_all_pairs),
        latency_s=0.1,
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="UniformReliableBroadcast",
        guarantee="all deliver what any node delivers",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.UniformReliableBroadcast, to_all_pairs),
        latency_s=0.1,
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="FifoBroadcast",
        guarantee="FIFO order",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.FifoBroadcast, to_all_pairs),
        latency_s=0.1,
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="CausalBroadcast",
        guarantee="causal order",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.CausalBroadcast, to_all_pairs),
        latency_s=0.1,
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="TotalOrderBroadcast",
        guarantee="total order",
        cost="n(n - 1) values on the links, and one consensus per batch",
        measure=lambda: broadcast_costs(gs.algorithms.TotalOrderBroadcast, to_all_pairs),
        sizes=(3,),
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="BrachaBroadcast",
        guarantee="Byzantine reliable broadcast",
        cost="(n - 1)(2n + 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.BrachaBroadcast, lambda size: (size - 1) * (2 * size + 1)),
        real_nodes=4,
        byzantine=TWINS,
        sizes=(4,),
        requests=12,
        think_s=4.0,
    ),
    Entry(
        name="LamportClock",
        guarantee="numbers that respect causality",
        cost="no messages of its own",
        measure=lambda: clock_costs(gs.algorithms.LamportClock),
        requests=40,
        checks=checks.something_is_delivered,
    ),
    Entry(
        name="VectorClock",
        guarantee="timestamps that show causality and concurrency",
        cost="no messages of its own",
        measure=lambda: clock_costs(gs.algorithms.VectorClock),
        requests=30,
        checks=checks.something_is_delivered,
    ),
    Entry(
        name="HybridLogicalClock",
        guarantee="timestamps that respect causality",
        cost="no messages of its own",
        measure=lambda: clock_costs(gs.algorithms.HybridLogicalClock),
        requests=60,
        checks=checks.something_is_delivered,
    ),
    Entry(
        name="AlphaSynchronizer",
        guarantee="rounds on an asynchronous network",
        cost="2m messages per round, and one per value",
        measure=synchronizer_costs,
        latency_s=1.0,
        network=connected,
        requests=8,
    ),
]
