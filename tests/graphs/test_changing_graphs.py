"""Nodes and links come and go, in small clusters and in those that are too large to tell every node."""

import cProfile
import random

import networkx as nx
import pytest

import gostore as gs
from gostore.sim.protocol import input_logs, intervention_log


class Reporter:
    def on_start(self):
        self.linked = {*self.me.peers, *self.me.predecessors}

    def on_link(self, peer, is_up):
        self.linked = {*self.me.peers, *self.me.predecessors}

    def on_request(self, request):
        return self.me.nodes(), set(self.me.peers), set(self.me.predecessors), self.linked


def change_both(cluster, graph, rng):
    source, target = rng.sample(list(graph), 2)
    if (draw := rng.random()) < 0.2:
        graph.add_node(cluster.add_node_sync().name)
    elif draw < 0.4 and len(graph) > 3:
        cluster.remove_node_sync(source)
        graph.remove_node(source)
    elif graph.has_edge(source, target):
        cluster.fail_link_sync(source, target)
        graph.remove_edge(source, target)
    else:
        cluster.add_link_sync(source, target)
        graph.add_edge(source, target)


@pytest.mark.slow_except("False-2", "True-100")
@pytest.mark.parametrize("large_from", [2, 6, 100])
@pytest.mark.parametrize("directed", [False, True])
def test_nodes_see_the_same_changes_as_networkx(monkeypatch, directed, large_from):
    monkeypatch.setattr(input_logs, "NOTED_NODES_MAX", large_from)
    graph = nx.relabel_nodes(nx.gnp_random_graph(7, 0.6, seed=1, directed=directed), "v{}".format)
    rng = random.Random(large_from)
    with gs.simulate(Reporter, graph) as cluster:
        for _ in range(40):
            before, wire = cluster.topology, cluster.topology.to_wire()
            change_both(cluster, graph, rng)
            assert before.to_wire() == wire
            assert cluster.topology == cluster.topology.with_nodes(graph)
            for node in graph:
                peers, senders = set(graph[node]), {other for other in graph if node in graph[other]}
                assert cluster.ask_sync(node, "report") == (tuple(graph), peers, senders, peers | senders)


def calls_for_a_replacement(count):
    with gs.simulate(Reporter, nx.cycle_graph(count)) as cluster:
        cluster.remove_node_sync(0)
        cluster.wait_settled_sync()  # the first change gives every node the shared table
        with cProfile.Profile() as profile:
            cluster.remove_node_sync(5)
            cluster.add_link_sync(cluster.add_node_sync().name, 4)
            cluster.fail_link_sync(8, 9)
    return sum(entry.callcount for entry in profile.getstats())


@pytest.mark.slow
def test_a_change_in_a_large_graph_visits_only_the_neighbours(monkeypatch):
    monkeypatch.setattr(intervention_log, "NODES_MAX", 100)
    calls_for_a_replacement(10)  # imports would hide the growth
    assert calls_for_a_replacement(800) < 1.1 * calls_for_a_replacement(200)
