"""Leader election and mutual exclusion."""

import math
from random import Random

import networkx as nx

import gostore as gs
from gostore.algorithms.demos import compete
from gostore.algorithms.mistakes import maekawa
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.fault_schedules import (
    crash_last,
)
from tests.algorithms.networks import connected, directed_ring, ring, settled, size_of, tree

TITLE = "Election and mutual exclusion"


def chang_roberts_costs():
    for size in (2, 5, 30):
        with settled(gs.algorithms.ChangRoberts, nx.cycle_graph(range(size, 0, -1), nx.DiGraph)) as cluster:
            yield Cost(sent(cluster), size * (size + 1) // 2 + size, f"messages, n = {size}, descending labels")
        with settled(gs.algorithms.ChangRoberts, nx.cycle_graph(size, nx.DiGraph)) as cluster:
            yield Cost(sent(cluster), 2 * size - 1 + size, f"messages, n = {size}, ascending labels")


def hirschberg_sinclair_costs():
    rings = [("ascending", nx.cycle_graph(3)), ("ascending", nx.cycle_graph(100)), ("random", ring(Random(0), 100))]
    for order, graph in rings:
        with settled(gs.algorithms.HirschbergSinclair, graph) as cluster:
            size = len(graph)
            case = f"n = {size}, {order} labels"
            measured = sent(cluster, "Probe", "Survived")
            formula = 8 * size * (1 + math.ceil(math.log2(size)))
            yield Cost(measured, formula, f"probes and replies, {case}", is_bound=True)
            yield Cost(sent(cluster, "Elected"), size, f"announcements, {case}")


def extinction_costs():
    for graph in (connected(Random(0), 20), nx.path_graph(10), nx.complete_graph(6)):
        with settled(gs.algorithms.EchoExtinction, graph) as cluster:
            bound = 2 * graph.size() * len(graph)
            yield Cost(sent(cluster, "Wave"), bound, f"messages of all waves, {size_of(graph)}", is_bound=True)
            yield Cost(sent(cluster, "Elected"), 2 * graph.size(), f"announcements, {size_of(graph)}")


def bully_costs():
    for size in (2, 6):
        with gs.simulate(gs.algorithms.Bully, size, latency=0.01) as cluster:
            cluster.sleep_sync(2)
            yield Cost(sent(cluster, "Election", "Alive", "Coordinator"), size**2 - 1, f"messages, n = {size}")


def messages_per_visit(cluster, node):
    before = sent(cluster)
    cluster.ask_sync(node, "enter")
    cluster.ask_sync(node, "leave")
    cluster.wait_settled_sync()
    return sent(cluster) - before


def ricart_agrawala_costs():
    for size in (1, 2, 7):
        with settled(gs.algorithms.RicartAgrawala, size) as cluster:
            yield Cost(messages_per_visit(cluster, "n1"), 2 * (size - 1), f"messages per entry, n = {size}")


def raymond_costs():
    graph = tree(Random(0), 20)
    with settled(gs.algorithms.Raymond, graph) as cluster:
        yield Cost(sent(cluster), len(graph) - 1, f"messages at the start, n = {len(graph)}")
        for holder, node in nx.utils.pairwise(graph):
            distance = nx.shortest_path_length(graph, holder, node)
            yield Cost(messages_per_visit(cluster, node), 2 * distance, f"messages per entry, d = {distance}")


def lamport_lock_costs():
    for size in (1, 2, 7):
        with settled(gs.algorithms.LamportLock, size) as cluster:
            yield Cost(messages_per_visit(cluster, "n1"), 3 * (size - 1), f"messages per entry, n = {size}")


def maekawa_costs():
    for size, quorum in ((3, 2), (7, 3), (13, 4), (21, 5)):  # the paper's figure 1
        with settled(gs.algorithms.Maekawa, size, latency=(0.01, 0.2)) as cluster:
            case = f"messages per entry, n = {size}, K = {quorum}"
            yield Cost(messages_per_visit(cluster, "n2"), 3 * (quorum - 1), case)
            before = sent(cluster)
            cluster.run(compete(cluster, *cluster.nodes))
            cluster.wait_settled_sync()
            yield Cost((sent(cluster) - before) / size, 5 * (quorum - 1), f"{case}, all compete", is_bound=True)


def suzuki_kasami_costs():
    for size in (2, 7):
        with settled(gs.algorithms.SuzukiKasami, size) as cluster:
            yield Cost(messages_per_visit(cluster, "n2"), size, f"messages per entry, n = {size}")
            yield Cost(messages_per_visit(cluster, "n2"), 0, f"messages per entry with the token, n = {size}")


ENTRIES = [
    Entry(
        name="ChangRoberts",
        guarantee="one leader",
        cost="3n - 1 to n(n + 3)/2 messages",
        measure=chang_roberts_costs,
        latency_s=1.0,
        network=directed_ring,
    ),
    Entry(
        name="HirschbergSinclair",
        guarantee="one leader",
        cost="at most 8n(1 + ⌈log₂ n⌉) + n messages",
        measure=hirschberg_sinclair_costs,
        latency_s=0.5,
        network=ring,
    ),
    Entry(
        name="EchoExtinction",
        guarantee="one leader, on any connected graph",
        cost="at most 2m(n + 1) messages",
        measure=extinction_costs,
        latency_s=0.5,
        network=connected,
    ),
    Entry(
        name="Bully",
        guarantee="the highest running node leads",
        cost="n² - 1 messages",
        measure=bully_costs,
        latency_s=0.05,
        later_faults=(crash_last,),
    ),
    Entry(
        name="RicartAgrawala",
        guarantee="mutual exclusion",
        cost="2(n - 1) messages per entry",
        measure=ricart_agrawala_costs,
        latency_s=0.2,
        requests=20,
    ),
    Entry(
        name="Raymond",
        guarantee="mutual exclusion",
        cost="2d messages at the distance d from the token",
        measure=raymond_costs,
        latency_s=0.2,
        network=tree,
        requests=48,
    ),
    Entry(
        name="LamportLock",
        guarantee="mutual exclusion, in the order of timestamps",
        cost="3(n - 1) messages per entry",
        measure=lamport_lock_costs,
        latency_s=0.2,
        requests=20,
    ),
    Entry(
        name="Maekawa",
        guarantee="mutual exclusion",
        cost="3(K - 1) messages per entry without contention, for quorums of K ≈ √n",
        measure=maekawa_costs,
        planted_bugs=(maekawa.OvertakesSilently,),
        sizes=(6, 7, 10, 13),
        latency_s=1.0,
        think_s=0.5,
        requests=24,
    ),
    Entry(
        name="SuzukiKasami",
        guarantee="mutual exclusion",
        cost="n messages per entry, or none with the token",
        measure=suzuki_kasami_costs,
        latency_s=0.5,
        requests=20,
    ),
]
