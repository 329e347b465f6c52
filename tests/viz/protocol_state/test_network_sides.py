"""The sides of a protocol's partition, compared with networkx's connected components."""

import random

import networkx as nx
import pytest

import gostore as gs
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from tests.support.view_controls import Copy, viewed


@pytest.mark.parametrize("seed", range(40))
def test_the_sides_are_the_components_without_the_cut_links(seed):
    rng, names = random.Random(seed), [f"n{number}" for number in range(1, 10)]
    graph = nx.complete_graph(names)
    if seed % 2:
        graph.remove_edges_from(rng.sample(list(graph.edges), 22))
    with gs.simulate(Copy, graph if seed % 2 else 9) as cluster:
        faults = [
            lambda: cluster.faults.partition_sync(names[:4], names[4:]),
            lambda: cluster.faults.isolate_sync(names[0]),
            lambda: cluster.faults.loss_sync(1.0, source=names[:3], target=names[2:7]),
            lambda: cluster.faults.loss_sync(rng.choice([0.5, 1.0])),
        ]
        for fault in rng.choices(faults, k=2):
            rng.shuffle(names)
            fault()
        cluster.faults.kill_sync("n5")
        graph.remove_node("n5")
        before = nx.number_connected_components(graph)
        graph.remove_edges_from(link for link, effect in cluster.faults.links().items() if effect.drop == 1)
        expected = sorted(map(sorted, nx.connected_components(graph)))
        assert ProtocolWatch(cluster).snapshot()["partition"] == (expected if len(expected) > before else [])


def test_a_partition_with_too_many_links_to_list_is_shown():
    cluster = gs.simulate(Copy, 400)
    with viewed(cluster) as view:
        names = list(cluster.nodes)
        cluster.faults.partition_sync(names[::3], names[1::3] + names[2::3])
        view.pause()
        assert [node["id"] for node in view.picture["nodes"] if node["state"] == "cut off"] == names[::3]
