"""Graph algorithms, whose results are compared with those of networkx."""

import math
from collections import Counter
from random import Random

import networkx as nx

import gostore as gs
from gostore.algorithms import ghs
from gostore.algorithms.chandy_lamport import LocalSnapshot
from gostore.algorithms.safra import Terminated
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.networks import connected, directed_ring, settled, size_of

TITLE = "Graphs"

GRAPHS = [connected(Random(size), size) for size in (2, 9, 40)]


async def finished(trial):
    """Return the graph with the nodes' states, and the label of the first node, once nothing is left to do."""
    await trial.under_faults()
    await trial.settle()
    return await trial.graph(), next(iter(trial.network))


def tree_of(graph):
    return nx.from_edgelist((node, parent) for node, parent in graph.nodes(data="parent") if parent is not None)


async def echo_trial(trial):
    graph, root = await finished(trial)
    assert nx.is_tree(tree_of(graph))
    assert set(tree_of(graph)) == set(graph)
    assert [delivery.value for delivery in trial.cluster.deliveries] == trial.cluster.delivered(root) == [len(graph)]


def echo_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.Echo, graph) as cluster:
            yield Cost(sent(cluster), 2 * graph.size(), f"messages, {size_of(graph)}")


class EchoesEarly(gs.algorithms.Echo):
    """A node echoes after its first message."""

    def is_complete(self):
        return self.heard > 0


async def search_trial(trial):
    graph, root = await finished(trial)
    depths = nx.shortest_path_length(trial.network, root)
    assert dict(graph.nodes(data="depth")) == depths == nx.shortest_path_length(tree_of(graph), root)


def search_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.BreadthFirstSearch, graph) as cluster:
            yield Cost(sent(cluster), 2 * graph.size() - len(graph) + 1, f"messages, {size_of(graph)}")
            measured = cluster.totals_sync()["rounds"]
            formula = nx.eccentricity(graph, next(iter(graph))) + 1
            yield Cost(measured, formula, f"rounds, {size_of(graph)}", is_bound=True)


class TakesLatestOffer(gs.algorithms.BreadthFirstSearch):
    """A node that is in the tree accepts a later offer."""

    def accepts(self, offer):
        return not self.is_root


async def bellman_ford_trial(trial):
    graph, root = await finished(trial)
    distances = nx.shortest_path_length(trial.network, root, weight="weight")
    assert dict(graph.nodes(data="distance")) == distances
    tree = trial.network.edge_subgraph(tree_of(graph).edges)
    assert nx.shortest_path_length(tree, root, weight="weight") == distances


def bellman_ford_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.BellmanFord, graph, latency=0.01) as cluster:
            yield Cost(sent(cluster), 2 * graph.size() * (len(graph) - 1), f"messages, {size_of(graph)}", is_bound=True)


class TakesFirstOffer(gs.algorithms.BellmanFord):
    """The first path that a node learns is taken for the shortest."""

    def is_improvement(self, distance):
        return self.distance == math.inf


async def ghs_trial(trial):
    graph, _ = await finished(trial)
    tree = trial.network.edge_subgraph((node, peer) for node, peers in graph.nodes(data="branches") for peer in peers)
    assert nx.is_tree(tree)
    assert len(tree) == len(graph)
    assert tree.size("weight") == nx.minimum_spanning_tree(trial.network).size("weight")
    assert len(trial.cluster.deliveries) == 2


def ghs_costs():
    for graph in GRAPHS:
        with settled(gs.algorithms.GHS, graph) as cluster:
            measured = sent(cluster)
            formula = 5 * len(graph) * math.log2(len(graph)) + 2 * graph.size()
            yield Cost(measured, formula, f"messages, {size_of(graph)}", is_bound=True)


class AnswersTestAtOnce(gs.algorithms.GHS):
    """A node answers a test from a higher level."""

    def must_wait(self, sender, message):
        return not isinstance(message, ghs.Test) and super().must_wait(sender, message)


async def luby_trial(trial):
    graph, _ = await finished(trial)
    members = {node for node, is_member in graph.nodes(data="is_member") if is_member}
    assert trial.network.subgraph(members).size() == 0
    assert nx.is_dominating_set(trial.network, members)
    assert len(trial.cluster.deliveries) == len(graph)


def luby_costs():
    for size in (16, 256):
        with settled(gs.algorithms.Luby, connected(Random(size), size)) as cluster:
            measured = cluster.totals_sync()["rounds"]
            yield Cost(measured, 3 * 4 * math.log2(size), f"rounds against 12 log₂ n, n = {size}", is_bound=True)


class NoTieBreak(gs.algorithms.Luby):
    """Marked neighbours of equal degree both join."""

    def beats(self, rival, marked):
        return len(self.undecided) >= marked.degree


async def colouring_trial(trial):
    graph, _ = await finished(trial)
    colours = {node: trial.cluster.delivered(node)[0] for node in graph}
    assert set(colours.values()) <= {0, 1, 2}
    assert all(colours[node] != colours[successor] for node, successor in trial.network.edges)


def colouring_costs():
    for size, shortenings in ((6, 0), (8, 1), (16, 2), (100, 3), (300, 4)):
        with settled(gs.algorithms.ColeVishkin, directed_ring(Random(size), size)) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], shortenings + 6, f"rounds, n = {size}")
            yield Cost(sent(cluster), size * (shortenings + 6), f"messages, n = {size}")


class OmitsTheBit(gs.algorithms.ColeVishkin):
    """The new colour is the index of the bit, without its value."""

    def shorten(self, predecessor):
        return super().shorten(predecessor) // 2


async def link_reversal_trial(trial):
    remaining = trial.network.copy()

    async def fail_links():
        for _ in range(3):
            await trial.think()
            spare = [edge for edge in remaining.edges if not {edge, edge[::-1]} & set(nx.bridges(remaining))]
            for edge in trial.rng.sample(spare, min(1, len(spare))):
                remaining.remove_edge(*edge)
                await trial.cluster.fail_link(*edge)

    await trial.under_faults(fail_links())
    await trial.settle()
    hops = dict((await trial.graph()).nodes(data="next_hop"))
    assert hops.pop(next(iter(remaining))) is None
    assert all(remaining.has_edge(*hop) for hop in hops.items())
    assert nx.is_arborescence(nx.from_edgelist(hops.items(), nx.DiGraph).reverse())


def link_reversal_costs():
    for bad in (1, 4, 7):
        with settled(gs.algorithms.LinkReversal, nx.path_graph(range(bad + 1, -1, -1))) as cluster:
            yield Cost(len(cluster.deliveries), bad * (bad + 1) // 2, f"reversals, b = {bad}")


class RisesTooLittle(gs.algorithms.LinkReversal):
    """A node rises to its highest neighbour, and not above it."""

    def raised_height(self):
        return max(self.heights.values())

    def announce(self):
        if getattr(self, "announced", None) != self.height:
            self.announced = self.height
            super().announce()


async def snapshot_trial(trial):
    cluster, rng = trial.cluster, trial.rng
    names = {label: cluster.nodes[label].name for label in trial.network}

    async def send_payments():
        for number in range(20):
            await trial.think(0.5)
            sender, receiver = rng.sample(rng.choice(list(trial.network.edges)), 2)
            await cluster.ask(sender, "send", names[receiver], number)

    async def take_snapshots():
        for _ in range(3):
            await trial.think()
            await cluster.ask(rng.choice(trial.names), "snapshot")

    await trial.under_faults(send_payments(), take_snapshots())
    await trial.settle()
    parts = [delivery.value for delivery in cluster.deliveries if isinstance(delivery.value, LocalSnapshot)]
    assert set(Counter(part.number for part in parts).values()) == {len(names)}
    for number in {part.number for part in parts}:
        snapshot = [part for part in parts if part.number == number]
        in_flight = [value for part in snapshot for values in part.channels.values() for value in values]
        assert sum(part.state for part in snapshot) == len(in_flight) == len(set(in_flight))


def snapshot_costs():
    for graph in GRAPHS:
        with gs.simulate(gs.algorithms.ChandyLamport, graph) as cluster:
            cluster.ask_sync(1, "snapshot")
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), 2 * graph.size(), f"markers, {size_of(graph)}")


class IgnoresChannels(gs.algorithms.ChandyLamport):
    """Only the states of the nodes are recorded."""

    def record_in_flight(self, sender, value):
        pass


async def termination_trial(trial):
    cluster, rng = trial.cluster, trial.rng
    active = set(trial.names)
    in_flight = set()
    seen = 0

    def take_deliveries():
        """Follow the computation from outside, and return whether its termination is announced."""
        nonlocal seen
        for delivery in cluster.deliveries[seen:]:
            seen += 1
            if delivery.value == Terminated():
                assert not in_flight
                return True
            in_flight.remove(delivery.value[1])
            active.add(delivery.node)
        return False

    async def compute():
        for step in range(1000):
            await trial.think(0.5)
            await trial.until(lambda: active or cluster.deliveries[seen:])
            if take_deliveries():
                return
            if step < 20 and rng.random() < 0.6:
                in_flight.add(step)
                if not await cluster.ask(rng.choice(sorted(active)), "send", rng.choice(trial.names), step):
                    in_flight.remove(step)
            else:
                node = rng.choice(sorted(active))
                active.remove(node)
                await cluster.ask(node, "idle")
        raise AssertionError("the termination is not detected")

    await trial.under_faults(compute())
    assert not any(node.is_active for node in (await trial.states()).values())


def termination_costs():
    for size in (2, 7):
        with gs.simulate(gs.algorithms.Safra, size) as cluster:
            for node in cluster.nodes:
                cluster.ask_sync(node, "idle")
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), size, f"messages in one round, n = {size}")


class OnlyCounts(gs.algorithms.Safra):
    """Messages are counted, but no node turns black."""

    def blacken(self):
        pass


async def stabilization_trial(trial):
    cluster = trial.cluster
    labels = {cluster.nodes[label].name: label for label in trial.network}

    async def corrupt():
        for node in trial.names:
            await trial.think(1.0)
            await trial.try_ask(node, "corrupt", trial.rng.randrange(100))

    def moves_round_the_ring():
        """Return whether the latest moves were made one after the other along the ring, twice."""
        movers = [labels[delivery.node] for delivery in cluster.deliveries[start:]]
        latest = movers[-2 * len(trial.names) - 1 :]
        return len(movers) > 2 * len(trial.names) and all(map(trial.network.has_edge, latest, latest[1:]))

    await trial.under_faults(corrupt(), seconds=8)
    start = len(cluster.deliveries)
    await trial.until(moves_round_the_ring)
    await trial.think()
    assert moves_round_the_ring() or not trial.is_simulated


def stabilization_costs():
    with gs.simulate(gs.role(gs.algorithms.DijkstraRing, period_s=1), 6) as cluster:
        cluster.sleep_sync(10.5)
        yield Cost(sent(cluster), 10 * 6, "messages in 10 periods, n = 6")


class BottomNeverWaits(gs.algorithms.DijkstraRing):
    """The bottom node increments before its value has come round."""

    def is_privileged(self, predecessor):
        return self.is_bottom or super().is_privileged(predecessor)


ENTRIES = [
    Entry(
        name="Echo",
        guarantee="a spanning tree, and its size",
        cost="2m messages",
        measure=echo_costs,
        trial=echo_trial,
        mistakes=(EchoesEarly,),
        nodes=connected,
        latency_s=2.0,
    ),
    Entry(
        name="BreadthFirstSearch",
        guarantee="paths with the fewest hops",
        cost="2m - n + 1 messages",
        measure=search_costs,
        trial=search_trial,
        mistakes=(TakesLatestOffer,),
        nodes=connected,
        latency_s=2.0,
    ),
    Entry(
        name="BellmanFord",
        guarantee="shortest weighted paths",
        cost="at most 2m(n - 1) messages with equal delays",
        measure=bellman_ford_costs,
        trial=bellman_ford_trial,
        mistakes=(TakesFirstOffer,),
        nodes=connected,
        latency_s=2.0,
    ),
    Entry(
        name="GHS",
        guarantee="the minimum spanning tree",
        cost="at most 5n log₂ n + 2m messages",
        measure=ghs_costs,
        trial=ghs_trial,
        mistakes=(AnswersTestAtOnce,),
        nodes=connected,
        latency_s=1.0,
    ),
    Entry(
        name="Luby",
        guarantee="a maximal independent set",
        cost="O(log n) rounds in expectation",
        measure=luby_costs,
        trial=luby_trial,
        mistakes=(NoTieBreak,),
        nodes=connected,
        latency_s=0.5,
    ),
    Entry(
        name="ColeVishkin",
        guarantee="a colouring with three colours",
        cost="O(log* n) + 6 rounds of n messages",
        measure=colouring_costs,
        trial=colouring_trial,
        mistakes=(OmitsTheBit,),
        nodes=directed_ring,
        latency_s=1.0,
    ),
    Entry(
        name="LinkReversal",
        guarantee="loop-free routes while links change",
        cost="b(b + 1)/2 reversals for a chain of b nodes without a route",
        measure=link_reversal_costs,
        trial=link_reversal_trial,
        mistakes=(RisesTooLittle,),
        nodes=connected,
        real_nodes=4,
        latency_s=0.5,
    ),
    Entry(
        name="ChandyLamport",
        guarantee="a consistent snapshot",
        cost="2m markers",
        measure=snapshot_costs,
        trial=snapshot_trial,
        mistakes=(IgnoresChannels,),
        nodes=connected,
        latency_s=1.0,
    ),
    Entry(
        name="Safra",
        guarantee="termination detection",
        cost="n messages per round of the token",
        measure=termination_costs,
        trial=termination_trial,
        mistakes=(OnlyCounts,),
        latency_s=0.5,
    ),
    Entry(
        name="DijkstraRing",
        guarantee="self-stabilizing mutual exclusion",
        cost="n messages per period",
        measure=stabilization_costs,
        trial=stabilization_trial,
        mistakes=(BottomNeverWaits,),
        nodes=directed_ring,
    ),
]
