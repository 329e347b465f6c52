"""Graph algorithms, whose results are compared with those of networkx."""

import math
from random import Random

import networkx as nx

import gostore as gs
from tests.algorithms import entry_checks as checks
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import (
    link_failures,
    link_failures_among_random_faults,
)
from tests.algorithms.networks import connected, directed_ring, settled, size_of

TITLE = "Graphs"

GRAPHS = [connected(Random(size), size) for size in (2, 9, 40)]


def echo_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.Echo, graph) as cluster:
            yield Cost(sent(cluster), 2 * graph.size(), f"messages, {size_of(graph)}")


def search_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.BreadthFirstSearch, graph) as cluster:
            yield Cost(sent(cluster), 2 * graph.size() - len(graph) + 1, f"messages, {size_of(graph)}")
            measured = cluster.totals_sync()["rounds"]
            formula = nx.eccentricity(graph, next(iter(graph))) + 1
            yield Cost(measured, formula, f"rounds, {size_of(graph)}", is_bound=True)


def bellman_ford_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.BellmanFord, graph, latency=0.01) as cluster:
            yield Cost(sent(cluster), 2 * graph.size() * (len(graph) - 1), f"messages, {size_of(graph)}", is_bound=True)


def ghs_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.GHS, graph) as cluster:
            measured = sent(cluster)
            formula = 5 * len(graph) * math.log2(len(graph)) + 2 * graph.size()
            yield Cost(measured, formula, f"messages, {size_of(graph)}", is_bound=True)


def luby_costs():
    for size in (16, 256):
        with settled(gs.algorithms.Luby, connected(Random(size), size)) as cluster:
            measured = cluster.totals_sync()["rounds"]
            yield Cost(measured, 3 * 4 * math.log2(size), f"rounds against 12 log₂ n, n = {size}", is_bound=True)


def colouring_costs():
    for size, shortenings in ((6, 0), (8, 1), (16, 2), (100, 3), (300, 4)):
        with settled(gs.algorithms.ColeVishkin, directed_ring(Random(size), size)) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], shortenings + 6, f"rounds, n = {size}")
            yield Cost(sent(cluster), size * (shortenings + 6), f"messages, n = {size}")


def link_reversal_costs():
    for bad in (1, 4, 7):
        with settled(gs.algorithms.LinkReversal, nx.path_graph(range(bad + 1, -1, -1))) as cluster:
            yield Cost(len(cluster.deliveries), bad * (bad + 1) // 2, f"reversals, b = {bad}")


def snapshot_costs():
    for graph in GRAPHS:
        with gs.simulate(gs.algorithms.ChandyLamport, graph) as cluster:
            cluster.ask_sync(1, "snapshot")
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), 2 * graph.size(), f"markers, {size_of(graph)}")


def termination_costs():
    for size in (2, 7):
        with gs.simulate(gs.algorithms.Safra, size) as cluster:
            for node in cluster.nodes:
                cluster.ask_sync(node, "idle")
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), size, f"messages in one round, n = {size}")


def stabilization_costs():
    with gs.simulate(gs.role(gs.algorithms.DijkstraRing, period_s=1), 6) as cluster:
        cluster.sleep_sync(10.5)
        yield Cost(sent(cluster), 10 * 6, "messages in 10 periods, n = 6")


ENTRIES = [
    Entry(
        name="Echo",
        guarantee="a spanning tree, and its size",
        cost="2m messages",
        measure=echo_costs,
        latency_s=2.0,
        network=connected,
    ),
    Entry(
        name="BreadthFirstSearch",
        guarantee="paths with the fewest hops",
        cost="2m - n + 1 messages",
        measure=search_costs,
        latency_s=2.0,
        network=connected,
        checks=checks.attribute_is_delivered("depth"),
    ),
    Entry(
        name="BellmanFord",
        guarantee="shortest weighted paths",
        cost="at most 2m(n - 1) messages with equal delays",
        measure=bellman_ford_costs,
        latency_s=2.0,
        network=connected,
        checks=checks.attribute_is_delivered("distance"),
    ),
    Entry(
        name="GHS",
        guarantee="the minimum spanning tree",
        cost="at most 5n log₂ n + 2m messages",
        measure=ghs_costs,
        latency_s=1.0,
        network=connected,
        checks=checks.two_nodes_announce_the_end,
    ),
    Entry(
        name="Luby",
        guarantee="a maximal independent set",
        cost="O(log n) rounds in expectation",
        measure=luby_costs,
        latency_s=0.5,
        network=connected,
        checks=checks.attribute_is_delivered("is_member"),
    ),
    Entry(
        name="ColeVishkin",
        guarantee="a colouring with three colours",
        cost="O(log* n) + 6 rounds of n messages",
        measure=colouring_costs,
        latency_s=1.0,
        network=directed_ring,
    ),
    Entry(
        name="LinkReversal",
        guarantee="loop-free routes while links change",
        cost="b(b + 1)/2 reversals for a chain of b nodes without a route",
        measure=link_reversal_costs,
        real_nodes=4,
        latency_s=0.5,
        network=connected,
        faults=(link_failures_among_random_faults,),
        later_faults=(link_failures,),
    ),
    Entry(
        name="ChandyLamport",
        guarantee="a consistent snapshot",
        cost="2m markers",
        measure=snapshot_costs,
        latency_s=1.0,
        network=connected,
        requests=25,
    ),
    Entry(
        name="Safra",
        guarantee="termination detection",
        cost="n messages per round of the token",
        measure=termination_costs,
        latency_s=0.5,
        requests=24,
        checks=checks.all_become_passive,
    ),
    Entry(
        name="DijkstraRing",
        guarantee="self-stabilizing mutual exclusion",
        cost="n messages per period",
        measure=stabilization_costs,
        think_s=4.0,
        network=directed_ring,
        requests=12,
        checks=checks.privilege_makes_full_laps,
    ),
]
