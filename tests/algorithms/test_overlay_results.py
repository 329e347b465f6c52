"""Each overlay reproduces a result of its paper, starts at random phases, and serves requests from its start."""

import asyncio
import math
import statistics
from random import Random

import networkx as nx
import pytest

import gostore as gs
from gostore import algorithms as library
from gostore.algorithms.overlays import IDENTIFIERS, identifier_of
from gostore.protocol.assumptions import AssumptionWarning
from tests.algorithms.entry import sent
from tests.algorithms.fault_schedules import running_nodes

beyond_a_minority = pytest.mark.filterwarnings("ignore:.* assumes at most .* faulty nodes")


def kill_share(cluster, share):
    for node in Random(0).sample(list(cluster.nodes), round(share * len(cluster.nodes))):
        cluster.faults.kill_sync(node)
    return running_nodes(cluster)


def ask_at_once(cluster, nodes, kind, count):
    """Return the replies to requests for the keys 0, 1, ..., which the nodes get in turn."""

    async def ask_all():
        asked = (cluster.ask(nodes[key % len(nodes)], kind, key, timeout_s=60) for key in range(count))
        return await asyncio.gather(*asked)

    return cluster.run(ask_all())


def ring_owner(nodes, key):
    return min(nodes, key=lambda node: (identifier_of(node) - identifier_of(key)) % IDENTIFIERS)


def by_xor_distance(nodes, key):
    return sorted(nodes, key=lambda node: identifier_of(node) ^ identifier_of(key))


@pytest.mark.slow_except("30")
@pytest.mark.parametrize("size", [30, 300])
def test_push_sum_at_least_halves_its_squared_error_in_each_period(size):
    # Kempe, Dobra and Gehrke prove that their potential function halves in each round, for any number of nodes.
    periods = 20
    with gs.simulate(library.PushSum, size, seed=1) as cluster:
        cluster.ask_sync("n1", "add", size)
        cluster.sleep_sync(periods * 0.1)
        error = statistics.fmean((node.total - node.weight) ** 2 for node in cluster.instances().values())
    assert 0.3 < (error / (size - 1)) ** (1 / periods) <= 0.5


@pytest.mark.slow
def test_swim_first_probes_a_crashed_member_in_the_period_that_its_paper_predicts():
    periods = []
    for seed in range(12):
        with gs.simulate(gs.role(library.SWIM, period_s=1, helpers=0), 150, seed=seed) as cluster:
            cluster.sleep_sync(1)
            unnoticed = set(cluster.nodes) - set(kill_share(cluster, 0.1))
            cluster.sleep_sync(1)  # A probe ends in a suspicion one period after it has begun.
            for period in range(1, 20):
                cluster.sleep_sync(1)
                noticed = {member for node in cluster.instances().values() for member in node.statuses} & unnoticed
                periods += [period] * len(noticed)
                unnoticed -= noticed
                if not unnoticed:
                    break
    assert len(periods) == 180
    assert statistics.fmean(periods) == pytest.approx(1 / (1 - math.exp(-0.9)), abs=0.2)  # 1.58 if all others run


def test_swim_probes_each_member_of_a_large_group_once_in_a_round():
    with gs.simulate(gs.role(library.SWIM, period_s=1000), 150) as cluster:
        node = cluster.instances()["n1"]
        portions = [node.next_portion() for _ in range(3)]
    assert max(map(len, portions)) <= 64
    assert sorted(member for portion in portions for member in portion) == sorted(node.me.peers)


@pytest.mark.slow
@beyond_a_minority
@pytest.mark.parametrize("share", [0.4, 0.7])
def test_hyparview_recovers_from_a_mass_failure_within_two_periods_of_noticing_it(share):
    with gs.simulate(library.HyParView, 200, seed=1) as cluster:
        cluster.sleep_sync(12 * 0.5)
        running = kill_share(cluster, share)
        cluster.sleep_sync((4 + 2) * 0.5)
        overlay = nx.Graph({name: list(node.active) for name, node in cluster.instances().items()})
    assert nx.is_connected(overlay.subgraph(running))
    assert len(overlay) - len(running) <= 0.05 * len(running), "hardly any crashed node is a neighbour"


def test_plumtree_sends_no_redundant_value_once_its_tree_has_formed():
    # The paper's relative message redundancy, m / (n - 1) - 1, falls to 0 after the first broadcast.
    size = 100
    redundancies = []
    with gs.simulate(library.Plumtree, nx.random_regular_graph(5, size, seed=1), seed=1) as cluster:
        for origin in range(4):
            before = sent(cluster, "Gossip")
            cluster.ask_sync(origin, "broadcast", origin)
            cluster.wait_settled_sync()
            redundancies.append((sent(cluster, "Gossip") - before) / (size - 1) - 1)
        assert len(cluster.deliveries) == 4 * size
    assert redundancies[0] > 2
    assert redundancies[1:] == [0, 0, 0]


@pytest.mark.slow
@pytest.mark.parametrize("size", [32, 512])
def test_a_lookup_of_chord_takes_half_of_log_n_hops(size):
    with gs.simulate(gs.role(library.Chord, is_joined=True, successors=1, period_s=1000), size) as cluster:
        routes = ask_at_once(cluster, list(cluster.nodes), "route", 200)
        assert [route[-1] for route in routes] == [ring_owner(cluster.nodes, key) for key in range(200)]
    # The paper counts the hops to the key's predecessor.
    assert statistics.fmean(len(route) - 2 for route in routes) == pytest.approx(math.log2(size) / 2, abs=0.5)


@pytest.mark.slow
@beyond_a_minority
def test_chord_finds_every_owner_before_its_repair_when_half_of_the_nodes_have_failed():
    with gs.simulate(gs.role(library.Chord, is_joined=True, successors=20, period_s=1000), 200) as cluster:
        running = kill_share(cluster, 0.5)
        assert ask_at_once(cluster, running, "lookup", 200) == [ring_owner(running, key) for key in range(200)]


@pytest.mark.parametrize("size", [1, 2, 8, pytest.param(60, marks=pytest.mark.slow)])
def test_a_lookup_right_after_the_start_of_chord_finds_the_owner(size):
    with gs.simulate(library.Chord, size, seed=1) as cluster:
        nodes = list(cluster.nodes)
        assert ask_at_once(cluster, nodes, "lookup", 60) == [ring_owner(nodes, key) for key in range(60)]


def test_chord_with_a_long_period_answers_within_the_default_timeout():
    with gs.simulate(gs.role(library.Chord, period_s=5), 3, seed=1) as cluster:
        cluster.sleep_sync(16)
        assert not cluster.instances()["n2"].has_joined()
        assert cluster.ask_sync("n2", "lookup", "a") == ring_owner(cluster.nodes, "a")


@pytest.mark.parametrize("kind", ["lookup", "route"])
def test_chord_warns_if_a_lookup_misses_the_owner_while_the_ring_forms(kind):
    with gs.simulate(gs.role(library.Chord, period_s=100), 3, seed=1) as cluster:
        cluster.ask_sync("n1", kind, "n1")
        with pytest.warns(AssumptionWarning, match="n1 is still joining, and has found n1 in place of n2"):
            cluster.ask_sync("n1", kind, "n2")


@pytest.mark.parametrize("size", [1, 2, 5, 40])
def test_a_joined_chord_has_the_pointers_that_follow_from_all_nodes(size):
    with gs.simulate(gs.role(library.Chord, is_joined=True, successors=3), size) as cluster:
        for node in cluster.instances().values():
            pointers = (node.predecessor, node.successors, node.fingers)
            node.fingers = {}
            node.assume_ring(sorted(cluster.nodes, key=node.distance_to))
            assert pointers == (node.predecessor, node.successors, node.fingers)


@pytest.mark.slow_except("32")
@pytest.mark.parametrize("size", [32, 512])
def test_kademlia_finds_the_closest_node_in_at_most_log_n_steps(size):
    with gs.simulate(gs.role(library.Kademlia, is_joined=True, k=1, alpha=1, period_s=1000), size) as cluster:
        found = ask_at_once(cluster, list(cluster.nodes), "lookup", 200)
        assert found == [by_xor_distance(cluster.nodes, key)[:1] for key in range(200)]
        assert math.log2(size) / 4 < sent(cluster, "Find") / 200 <= math.log2(size)


def test_kademlia_finds_the_closest_nodes_right_after_its_start():
    with gs.simulate(gs.role(library.Kademlia, k=4), 12, seed=1) as cluster:
        found = ask_at_once(cluster, list(cluster.nodes), "lookup", 24)
        assert [nodes[0] for nodes in found] == [by_xor_distance(cluster.nodes, key)[0] for key in range(24)]


def test_the_buckets_of_a_joined_kademlia_are_full_and_name_the_closest_nodes():
    with gs.simulate(gs.role(library.Kademlia, is_joined=True, k=3), 40) as cluster:
        for node in cluster.instances().values():
            for peer in node.me.peers:
                bucket = node.bucket_of(peer)
                assert peer in bucket or len(set(bucket)) == 3
                assert all(node.bucket_of(other) is bucket for other in bucket)
            for key in (*range(5), node.me.name):
                near = node.nodes_near(identifier_of(key))
                assert by_xor_distance(near, key)[:3] == by_xor_distance(node.known_nodes(), key)[:3]


@pytest.mark.slow_for("Kademlia")
@pytest.mark.parametrize("name", ["PushSum", "SWIM", "Cyclon", "HyParView", "Chord", "Kademlia"])
def test_the_periods_of_an_overlay_have_random_phases(name):
    with gs.simulate(gs.role(getattr(library, name), period_s=10), 12, seed=1) as cluster:
        cluster.sleep_sync(10)
        counts = [sent(cluster)]
        for _ in range(10):
            cluster.sleep_sync(1)
            counts.append(sent(cluster))
    assert len(set(counts)) > 5, "the nodes send in most tenths of a period"
