"""Gossip, membership and hash tables, whose results are compared with arithmetic and with networkx."""

import math
from random import Random

import gostore as gs
from tests.algorithms import entry_checks as checks
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import crash_any, joining, random_faults, restart_crashed
from tests.algorithms.networks import connected, size_of

TITLE = "Overlays"

AFTER_JOINING = (joining, random_faults)
ALL_HAVE_JOINED = {"needs_contact": False}


def sent_in_periods(protocol, nodes, period_s, *labels, after=0, periods=10):
    """Return the messages of some whole periods."""
    with gs.simulate(protocol, nodes) as cluster:
        cluster.sleep_sync((after + 0.5) * period_s)
        before = sent(cluster, *labels)
        cluster.sleep_sync(periods * period_s)
        return sent(cluster, *labels) - before


def push_sum_costs():
    for size in (2, 20):
        measured = sent_in_periods(gs.algorithms.PushSum, connected(Random(size), size), 0.1)
        yield Cost(measured, 10 * size, f"messages in 10 periods, n = {size}")


def swim_costs():
    for size in (2, 30):
        yield Cost(sent_in_periods(gs.algorithms.SWIM, size, 0.3), 10 * 2 * size, f"messages in 10 periods, n = {size}")


def cyclon_costs():
    for size in (10, 50):
        measured = sent_in_periods(gs.algorithms.Cyclon, size, 0.2, after=2)
        yield Cost(measured, 10 * 2 * size, f"messages in 10 periods, n = {size}")


def hyparview_costs():
    protocol = gs.algorithms.HyParView
    measured = sent_in_periods(protocol, 40, 0.5, "KeepAlive", after=10)
    yield Cost(measured, 10 * 40 * 5, "keep-alives in 10 periods, n = 40", is_bound=True)
    measured = sent_in_periods(protocol, 40, 0.5, "Shuffle", "ShuffleReply", after=10)
    yield Cost(measured, 10 * 40 * 7, "shuffle messages in 10 periods, n = 40", is_bound=True)


def plumtree_costs():
    for size in (5, 40):
        graph = connected(Random(size), size)
        with gs.simulate(gs.algorithms.Plumtree, graph) as cluster:
            cluster.ask_sync(0, "broadcast", "builds the tree")
            cluster.wait_settled_sync()
            before = sent(cluster, "Gossip")
            cluster.ask_sync(1, "broadcast", "uses it")
            cluster.wait_settled_sync()
            yield Cost(sent(cluster, "Gossip") - before, size - 1, f"messages with the value, {size_of(graph)}")
            yield Cost(sent(cluster, "IHave"), 2 * (graph.size() - size + 1), f"announcements, {size_of(graph)}")


def messages_per_lookup(protocol, size, label):
    with gs.simulate(protocol, size) as cluster:
        for key in range(100):
            cluster.ask_sync(f"n{1 + key % size}", "lookup", key)
        return sent(cluster, label) / 100


def chord_costs():
    protocol = gs.role(gs.algorithms.Chord, is_joined=True, successors=1, period_s=1000)
    for size in (16, 128):
        measured = messages_per_lookup(protocol, size, "FindSuccessor")
        yield Cost(measured, math.log2(size) / 2 + 1, f"hops, mean of 100 lookups, n = {size}", is_bound=True)


def kademlia_costs():
    protocol = gs.role(gs.algorithms.Kademlia, is_joined=True, k=1, alpha=1, period_s=1000)
    for size in (16, 128):
        measured = messages_per_lookup(protocol, size, "Find")
        yield Cost(measured, math.log2(size), f"steps, mean of 100 lookups, n = {size}", is_bound=True)


ENTRIES = [
    Entry(
        name="PushSum",
        guarantee="every estimate converges to the average",
        cost="n messages per period",
        measure=push_sum_costs,
        network=connected,
        checks=checks.additions_change_the_average,
    ),
    Entry(
        name="SWIM",
        guarantee="an eventually perfect failure detector",
        cost="2n messages per period",
        measure=swim_costs,
        sizes=(6,),
        later_faults=(crash_any, restart_crashed),
    ),
    Entry(
        name="Cyclon",
        guarantee="random partial views that stay connected",
        cost="2n messages per period",
        measure=cyclon_costs,
        sizes=(12,),
        faults=AFTER_JOINING,
        problem=ALL_HAVE_JOINED,
        checks=checks.views_fill_before_the_faults,
    ),
    Entry(
        name="HyParView",
        guarantee="a symmetric overlay that repairs itself",
        cost="at most 5 keep-alives and 7 shuffle messages per node and period",
        measure=hyparview_costs,
        sizes=(12,),
        faults=AFTER_JOINING,
        problem=ALL_HAVE_JOINED,
        checks=checks.overlay_forms_before_the_faults,
    ),
    Entry(
        name="Plumtree",
        guarantee="every running node delivers each broadcast once",
        cost="n - 1 messages with the value",
        measure=plumtree_costs,
        sizes=(6,),
        requests=12,
        think_s=3.0,
    ),
    Entry(
        name="Chord",
        guarantee="a lookup finds the successor of its key",
        cost="at most (log n) / 2 + 1 hops on average",
        measure=chord_costs,
        parameters={"timeout_s": 3.0, "is_joined": False, "successors": 8},
        sizes=(9,),
        requests=10,
        faults=AFTER_JOINING,
        problem=ALL_HAVE_JOINED,
        checks=checks.ring_is_linked_both_ways,
    ),
    Entry(
        name="Kademlia",
        guarantee="a lookup finds the closest nodes to its key",
        cost="at most log n steps on average",
        measure=kademlia_costs,
        parameters={"k": 4, "is_joined": False, "timeout_s": 3.0},
        sizes=(10,),
        requests=12,
        faults=AFTER_JOINING,
        problem=ALL_HAVE_JOINED,
        checks=checks.values_survive_the_faults,
    ),
]
