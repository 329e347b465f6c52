"""On random graphs, with and without rounds, the model checker reaches exactly the states of a naive explorer."""

import random

import networkx as nx
import pytest

import gostore as gs
from gostore.protocol import prepare
from tests.explore.differential.graph_automata import Awaiting, OnBoth, OnMessage, OnRound, Reference


def generate(rng):
    graph = nx.gnp_random_graph(rng.randint(2, 4), 0.7, seed=rng, directed=rng.random() < 0.5)
    graph = nx.relabel_nodes(graph, "abcd".__getitem__)
    for _, data in graph.nodes(data=True):
        data.update(salt=rng.randrange(1_000), fuel=rng.randint(1, 3), has_timer=rng.random() < 0.15)
    nx.set_edge_attributes(graph, {edge: rng.randrange(3) for edge in graph.edges}, "weight")
    asked = [name for name in graph if rng.random() < 0.15]
    if rng.random() < 0.5:
        channels = rng.choice(["reliable", "fifo", "lossy"])
        return Reference(graph, dict.fromkeys(graph, OnMessage), channels, 0, asked)
    classes = {name: rng.choice([OnMessage, OnRound, OnBoth, Awaiting]) for name in graph}
    return Reference(graph, classes, "synchronous", rng.randint(0, 2), asked)


def compare(reference, expected, programs, rng):
    graph, seen = reference.graph, set()

    def states(nodes):
        return tuple(nodes[name].state if name in nodes else None for name in graph)

    spec = gs.Specification(
        programs[OnMessage],
        graph,
        others={name: programs[cls] for name, cls in reference.classes.items()},
        channels=reference.channels,
        crashes=reference.crashes,
        timers=len(graph),
        ask={name: ["go"] for name in reference.asked},
    )
    result = gs.explore(spec, simulations=0, always=lambda nodes: seen.add(states(nodes)))
    assert result.complete
    required = expected
    if result.checked.bounds["duplicates"] == 1:  # The search with unlimited duplicates has seen some further states.
        reference.duplicates = 1
        required = reference.reachable(1_000_000)
    assert required <= seen <= expected
    if reference.channels == "synchronous":  # The reference search takes each delivery of a round as a step.
        by_steps = gs.explore(spec, simulations=0, reductions=False, always=lambda nodes: states(nodes) in seen)
        assert by_steps.complete
        assert result.states <= by_steps.states
    assert gs.explore(spec, always=lambda nodes: states(nodes) in expected).simulation is None
    target = rng.choice(sorted(required, key=repr))
    assert gs.explore(spec, simulations=0, always=lambda nodes: states(nodes) != target).replay().reproduced
    with gs.simulate(spec, seed=rng.randrange(1_000)) as cluster:
        cluster.always(lambda nodes: states(nodes) in expected)
        if reference.channels == "lossy":
            cluster.faults.loss_sync(0.2)
            cluster.faults.duplicate_sync(0.3)
        for name in reference.asked:
            cluster.ask_sync(name, "go")
        for name in rng.sample(list(graph), reference.crashes):
            cluster.wait_rounds_sync(rng.randrange(2))
            cluster.faults.kill_sync(name)
        cluster.wait_settled_sync()


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(12), pytest.param(range(12, 200), marks=pytest.mark.sweep)])
def test_the_search_and_the_simulator_agree_with_the_reference(seeds):
    programs, compared = {cls: prepare(cls) for cls in (OnMessage, OnRound, OnBoth, Awaiting)}, 0
    for seed in seeds:
        reference = generate(rng := random.Random(seed))
        if (expected := reference.reachable(1_500)) is not None:
            print("seed", seed)
            compare(reference, expected, programs, rng)
            compared += 1
    assert compared > len(seeds) * 2 / 3
