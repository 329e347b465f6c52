"""Random networks for the entries' trials, and a run without faults for their costs."""

from contextlib import contextmanager

import networkx as nx

import gostore as gs


def connected(rng, size):
    """A connected graph with weights, some of which are equal."""
    graph = tree(rng, size)
    graph.add_edges_from(rng.sample(range(size), 2) for _ in range(rng.randint(0, 2 * size)))
    nx.set_edge_attributes(graph, {edge: rng.randint(1, 9) for edge in graph.edges}, "weight")
    return graph


def tree(rng, size):
    graph = nx.empty_graph(rng.sample(range(size), size))
    graph.add_edges_from((node, rng.randrange(node)) for node in range(1, size))
    return graph


def ring(rng, size):
    graph = nx.empty_graph(size)
    nx.add_cycle(graph, rng.sample(range(size), size))
    return graph


def directed_ring(rng, size):
    graph = nx.empty_graph(size, nx.DiGraph)
    nx.add_cycle(graph, rng.sample(range(size), size))
    return graph


def size_of(graph):
    return f"n = {len(graph)}, m = {graph.size()}"


@contextmanager
def settled(protocol, nodes, **options):
    """Yield a simulation that has run until nothing is left to do."""
    with gs.simulate(protocol, nodes, **options) as cluster:
        cluster.wait_settled_sync()
        yield cluster
