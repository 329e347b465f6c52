"""Gossip, membership and hash tables, whose results are compared with arithmetic and with networkx."""

import hashlib
import math
from functools import cache
from itertools import chain
from random import Random

import networkx as nx
import pytest

import gostore as gs
from gostore.algorithms import push_sum
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.networks import connected, size_of

TITLE = "Overlays"


def sent_in_periods(protocol, nodes, period_s, *labels, after=0, periods=10):
    """Return the messages of some whole periods."""
    with gs.simulate(protocol, nodes) as cluster:
        cluster.sleep_sync((after + 0.5) * period_s)
        before = sent(cluster, *labels)
        cluster.sleep_sync(periods * period_s)
        return sent(cluster, *labels) - before


async def eventually(trial, predicate):
    await trial.cluster.eventually(predicate, within_s=120)


async def push_sum_trial(trial):
    amounts = [trial.rng.randrange(100) for _ in trial.names]
    for name, amount in zip(trial.names, amounts, strict=True):
        await trial.cluster.ask(name, "add", amount)
    await trial.under_faults()
    average = pytest.approx(sum(amounts) / len(amounts), abs=0.01)
    await eventually(trial, lambda nodes: all(node.total / node.weight == average for node in nodes.values()))
    assert await trial.cluster.ask(trial.names[0], "estimate") == average


def push_sum_costs():
    for size in (2, 20):
        measured = sent_in_periods(gs.algorithms.PushSum, connected(Random(size), size), 0.1)
        yield Cost(measured, 10 * size, f"messages in 10 periods, n = {size}")


class KeepsItsWeight(gs.algorithms.PushSum):
    """A node sends half of its weight, but keeps all of it."""

    def split(self):
        self.total /= 2
        return push_sum.Share(self.total, self.weight / 2)


async def swim_trial(trial):
    await trial.under_faults()
    victim = trial.rng.choice(trial.names)
    await trial.cluster.faults.kill(victim)
    await eventually(trial, lambda nodes: all(node.suspected == {victim} for node in nodes.values()))
    await trial.cluster.faults.restart(victim)
    await eventually(trial, lambda nodes: not any(node.suspected for node in nodes.values()))


def swim_costs():
    for size in (2, 30):
        yield Cost(sent_in_periods(gs.algorithms.SWIM, size, 0.3), 10 * 2 * size, f"messages in 10 periods, n = {size}")


class NeverRefutes(gs.algorithms.SWIM):
    """A member believes that it is a suspect, instead of refuting it."""

    def refutation_of(self, status):
        return status


def overlay_of(nodes, view):
    return nx.DiGraph({name: list(getattr(node, view)) for name, node in nodes.items()})


async def cyclon_trial(trial):
    await eventually(trial, lambda nodes: all(len(node.view) >= min(5, len(nodes) - 1) for node in nodes.values()))
    await trial.under_faults()

    def has_recovered(nodes):
        overlay = overlay_of(nodes, "view")
        return set(overlay) == set(nodes) and nx.is_strongly_connected(overlay)

    await eventually(trial, has_recovered)


def cyclon_costs():
    for size in (10, 50):
        measured = sent_in_periods(gs.algorithms.Cyclon, size, 0.2, after=2)
        yield Cost(measured, 10 * 2 * size, f"messages in 10 periods, n = {size}")


class KnowsItself(gs.algorithms.Cyclon):
    """A node keeps an entry that names itself."""

    def accepts(self, node):
        return node not in self.view


def is_healthy(nodes, view="active"):
    overlay = overlay_of(nodes, view)
    is_symmetric = all(overlay.has_edge(other, one) for one, other in overlay.edges)
    return set(overlay) == set(nodes) and is_symmetric and nx.is_strongly_connected(overlay)


async def hyparview_trial(trial):
    await eventually(trial, lambda nodes: all(len(node.active) >= 2 for node in nodes.values()) and is_healthy(nodes))
    await trial.think(4.0)
    await trial.under_faults()
    await eventually(trial, is_healthy)


def hyparview_costs():
    protocol = gs.algorithms.HyParView
    measured = sent_in_periods(protocol, 40, 0.5, "KeepAlive", after=10)
    yield Cost(measured, 10 * 40 * 5, "keep-alives in 10 periods, n = 40", is_bound=True)
    measured = sent_in_periods(protocol, 40, 0.5, "Shuffle", "ShuffleReply", after=10)
    yield Cost(measured, 10 * 40 * 7, "shuffle messages in 10 periods, n = 40", is_bound=True)


class EvictsSilently(gs.algorithms.HyParView):
    """A node drops a neighbour without telling it."""

    def evict(self, node):
        self.remove_active(node)


async def plumtree_trial(trial):
    broadcasts = []

    async def workload():
        for number in range(12):
            await trial.think(1.0)
            origin = trial.rng.choice(trial.running)
            broadcasts.append((origin, number))
            await trial.try_ask(origin, "broadcast", number)

    await trial.under_faults(workload())
    wanted = {broadcast for broadcast in broadcasts if broadcast[0] in trial.running}
    await trial.until(lambda: all(wanted <= set(trial.cluster.delivered(node)) for node in trial.running))
    for node in trial.names:
        delivered = trial.cluster.delivered(node)
        assert len(set(delivered)) == len(delivered)
        assert set(delivered) <= set(broadcasts)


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


class NeverGrafts(gs.algorithms.Plumtree):
    """A node ignores announcements, so a tree that was pruned too much stays broken."""

    def on_announcement(self, sender, missing):
        pass


@cache
def position_of(text):
    return int(hashlib.sha1(text.encode()).hexdigest(), 16)


def owner_of(key, names):
    return min(names, key=lambda name: (position_of(name) - position_of(key)) % 2**160)


def is_ideal_ring(nodes):
    ring = sorted(nodes, key=position_of)
    pairs = zip(ring, ring[1:] + ring[:1], strict=True)
    return all(nodes[one].successors[:1] == [other] and nodes[other].predecessor == one for one, other in pairs)


async def chord_trial(trial):
    await eventually(trial, is_ideal_ring)
    await eventually(trial, lambda nodes: all(len(node.successors) >= min(8, len(nodes)) for node in nodes.values()))
    await trial.under_faults()
    await eventually(trial, is_ideal_ring)
    for key in map(str, range(10)):
        assert await trial.cluster.ask(trial.rng.choice(trial.running), "lookup", key) == owner_of(key, trial.running)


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


class GivesAwayItsOwnKey(gs.algorithms.Chord):
    """The interval of the successor's keys is closed at its start."""

    def owns(self, successor, identifier):
        return identifier == self.identifier or super().owns(successor, identifier)


def has_fresh_buckets(nodes):
    """The invariant of the paper's proof: a bucket has a running node if one exists in the bucket's range."""

    def indices(name, others):
        return {(position_of(name) ^ position_of(other)).bit_length() for other in others if other in nodes}

    return all(
        indices(name, chain([name], *node.buckets.values())) == indices(name, nodes) for name, node in nodes.items()
    )


async def kademlia_trial(trial):
    await eventually(trial, has_fresh_buckets)
    holders = {key: await trial.cluster.ask(trial.rng.choice(trial.names), "put", key, key * 2) for key in "abcde"}
    await trial.under_faults()
    await eventually(trial, has_fresh_buckets)
    for key, stored_at in holders.items():
        closest = sorted(trial.running, key=lambda name: position_of(name) ^ position_of(key))[: len(stored_at)]
        assert (await trial.cluster.ask(trial.rng.choice(trial.running), "lookup", key))[0] == closest[0]
        if set(stored_at) & set(trial.running):
            assert await trial.cluster.ask(trial.rng.choice(trial.running), "get", key) == key * 2


def kademlia_costs():
    protocol = gs.role(gs.algorithms.Kademlia, is_joined=True, k=1, alpha=1, period_s=1000)
    for size in (16, 128):
        measured = messages_per_lookup(protocol, size, "Find")
        yield Cost(measured, math.log2(size), f"steps, mean of 100 lookups, n = {size}", is_bound=True)


class TrustsItsOwnTable(gs.algorithms.Kademlia):
    """A lookup ends with the closest nodes that the asking node knows itself."""

    def is_finished(self, lookup):
        return True


ENTRIES = [
    Entry(
        name="PushSum",
        guarantee="every estimate converges to the average",
        cost="n messages per period",
        measure=push_sum_costs,
        trial=push_sum_trial,
        mistakes=(KeepsItsWeight,),
        nodes=connected,
    ),
    Entry(
        name="SWIM",
        guarantee="an eventually perfect failure detector",
        cost="2n messages per period",
        measure=swim_costs,
        trial=swim_trial,
        mistakes=(NeverRefutes,),
        nodes=6,
    ),
    Entry(
        name="Cyclon",
        guarantee="random partial views that stay connected",
        cost="2n messages per period",
        measure=cyclon_costs,
        trial=cyclon_trial,
        mistakes=(KnowsItself,),
        nodes=12,
    ),
    Entry(
        name="HyParView",
        guarantee="a symmetric overlay that repairs itself",
        cost="at most 5 keep-alives and 7 shuffle messages per node and period",
        measure=hyparview_costs,
        trial=hyparview_trial,
        mistakes=(EvictsSilently,),
        nodes=12,
    ),
    Entry(
        name="Plumtree",
        guarantee="every running node delivers each broadcast once",
        cost="n - 1 messages with the value",
        measure=plumtree_costs,
        trial=plumtree_trial,
        mistakes=(NeverGrafts,),
        nodes=6,
    ),
    Entry(
        name="Chord",
        guarantee="a lookup finds the successor of its key",
        cost="at most (log n) / 2 + 1 hops on average",
        measure=chord_costs,
        trial=chord_trial,
        mistakes=(GivesAwayItsOwnKey,),
        nodes=9,
        parameters={"timeout_s": 3.0},
    ),
    Entry(
        name="Kademlia",
        guarantee="a lookup finds the closest nodes to its key",
        cost="at most log n steps on average",
        measure=kademlia_costs,
        trial=kademlia_trial,
        mistakes=(TrustsItsOwnTable,),
        nodes=10,
        parameters={"k": 4, "timeout_s": 3.0},
    ),
]
