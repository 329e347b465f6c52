"""Algorithms that run on the rounds, the tree or the overlay of another, and layers that cannot serve their owner."""

import gc
import random
from contextlib import closing

import networkx as nx
import pytest

import gostore as gs
from gostore import algorithms
from gostore.algorithms import GHS, AlphaSynchronizer, Cyclon, Echo, HyParView, Luby, Plumtree, PushSum, Raymond, over
from gostore.lab.sandbox.client import RemoteProgram, SandboxProcess
from gostore.lab.submissions import extract_class_source
from gostore.problems.scenarios import first_view, specification_for
from tests.support.network_users import Caller, Chatter, LinkLog, Misdeclared, Switch


def random_graph(seed, nodes=7):
    graph = nx.connected_watts_strogatz_graph(nodes, 4, 0.5, seed=seed)
    weights = random.Random(seed).sample(range(100), len(graph.edges))
    nx.set_edge_attributes(graph, dict(zip(graph.edges, weights, strict=True)), "weight")
    return graph


def deliveries(protocol, graph, **options):
    with gs.simulate(protocol, graph, **options) as cluster:
        cluster.wait_settled_sync()
        return {node: cluster.delivered(node) for node in graph}


@pytest.mark.slow_for("Chatter-graph0", "Luby-graph4", "PhaseKing-graph7")
@pytest.mark.parametrize(
    ("upper", "graph"),
    [
        *((Chatter, random_graph(seed)) for seed in range(3)),
        (Chatter, nx.path_graph(1)),
        (Luby, random_graph(3)),
        (algorithms.BreadthFirstSearch, random_graph(4)),
        (algorithms.FloodSet, nx.complete_graph(4)),
        (algorithms.PhaseKing, nx.complete_graph(5)),
    ],
)
def test_the_rounds_of_a_synchronizer_equal_those_of_synchronous_channels(upper, graph):
    expected = deliveries(upper, graph, channels="synchronous", seed=1)
    assert all(expected.values())
    assert deliveries(over(upper, AlphaSynchronizer), graph, latency=[0.001, 0.01, 0.1], seed=1) == expected


@pytest.mark.parametrize("lower", [GHS, Echo])
@pytest.mark.parametrize("seed", range(2))
def test_raymond_runs_on_a_tree_that_is_built_first(lower, seed):
    graph = random_graph(seed)
    with gs.simulate(over(Raymond, lower), graph, seed=seed) as cluster:
        table = cluster.load_sync(None, ["enter", "leave"], clients=4, count=12)
        tree = cluster.graph(edges=lambda node: node.upper.me.peers).to_undirected()
    assert set(table.outcome) == {"ok"}
    assert gs.check(cluster.history, "lock")
    assert nx.is_tree(tree)
    assert all(graph.has_edge(*edge) for edge in tree.edges)
    if lower is GHS:
        assert nx.utils.edges_equal(tree.edges, nx.minimum_spanning_tree(graph).edges)


@pytest.mark.slow
@pytest.mark.parametrize("lower", [gs.role(Cyclon, view_size=4), gs.role(HyParView, active_size=4)])
def test_gossip_runs_on_an_overlay(lower):
    with gs.simulate(over(PushSum, lower), 12, seed=1) as cluster:
        cluster.ask_sync("n3", "add", 24)
        cluster.sleep_sync(6)
        nodes = cluster.instances().values()
        assert [node.upper.estimate for node in nodes] == pytest.approx([2] * 12, rel=0.01)
        assert {len(node.upper.me.peers) for node in nodes} <= {1, 2, 3, 4}
    with gs.simulate(over(Plumtree, lower), 12, seed=1) as cluster:
        cluster.sleep_sync(3)
        for value in "abc":
            cluster.ask_sync("n2", "broadcast", value)
            cluster.sleep_sync(1.5)
        assert len(cluster.deliveries) == 3 * 12


@pytest.mark.slow
def test_stacks_nest_on_real_processes_and_in_their_replay():
    stack = over(over(Luby, AlphaSynchronizer), GHS)
    with gs.launch(stack, nx.complete_graph(3)) as cluster:
        cluster.eventually_sync(lambda nodes: len(cluster.deliveries) == 3)
        decisions = [cluster.delivered(node) for node in range(3)]
        recording = cluster.recording_sync()
    assert decisions in ([[True], [False], [False]], [[False], [True], [True]])  # the tree is a star around node 0
    assert gs.replay(recording, stack).reproduced


def test_a_stack_has_the_problem_the_parameters_and_the_attributes_of_its_upper_layer():
    graph = random_graph(0)
    independent = gs.run(over(Luby, AlphaSynchronizer), graph)
    assert nx.is_dominating_set(graph, independent.result)
    assert independent.cost.formulas == ()
    paths = gs.run(over(algorithms.BreadthFirstSearch, AlphaSynchronizer), graph, root=3)
    assert paths.result.distances == nx.single_source_shortest_path_length(graph, 3)
    tree = gs.run(over(gs.role(Echo, root=2), GHS), graph).result
    assert nx.utils.edges_equal(tree.to_undirected().edges, nx.minimum_spanning_tree(graph).edges)
    assert gs.run(over(Raymond, GHS), graph)
    assert gs.run(over(Plumtree, HyParView), 8)


def test_a_stack_that_does_not_solve_the_problem_on_its_graph_is_refuted():
    assert gs.run(over(algorithms.BellmanFord, GHS), nx.cycle_graph(5)).verdict.outcome == "violated"
    with pytest.raises(gs.GoStoreError, match="Chatter does not say which problem"):
        gs.run(over(Chatter, AlphaSynchronizer), 3)


@pytest.mark.parametrize("stack", [over(algorithms.FloodSet, AlphaSynchronizer), over(PushSum, Cyclon)], ids=repr)
def test_the_random_tests_of_a_stack_respect_the_model_of_its_upper_layer(stack):
    spec = specification_for(stack, 5, seed=0)
    assert (spec.crashes, first_view(spec).graph.size()) == (0, 10)


@pytest.mark.slow
def test_a_search_covers_stacks():
    visit = ["enter", "leave"]
    assert gs.explore(over(Raymond, Echo), 2, ask={"n1": visit, "n2": visit}, check="lock").outcome == "holds"
    gc.collect()  # This search begins again in the middle of a callback, whose new task must cause no warning.
    stack = over(algorithms.BreadthFirstSearch, AlphaSynchronizer)
    assert (
        gs.explore(stack, nx.path_graph(2), always=lambda nodes: nodes["n1"].upper.depth in (None, 1)).outcome
        == "holds"
    )
    found = gs.explore(stack, nx.path_graph(2), always=lambda nodes: nodes["n1"].upper.depth is None)
    assert found.outcome == "violated"


SUBMISSION = """
from gostore.algorithms import GHS, Raymond, over

class Lock:
    def __init__(self, me):
        self.stack = me.use(over(Raymond, GHS))

    def on_request(self, request):
        return self.stack.on_request(request)
"""


def test_a_stack_is_a_layer_in_the_sandbox():
    student = SandboxProcess(extract_class_source(SUBMISSION, "Lock"), protocol=True)
    with closing(student), gs.simulate(RemoteProgram(student), 3, channels="fifo") as cluster:
        assert set(cluster.load_sync(None, ["enter", "leave"], clients=2, count=4).outcome) == {"ok"}
    assert gs.check(cluster.history, "lock")


@pytest.mark.parametrize("byzantine", [None, {"n1": "twins"}])
def test_layers_learn_of_each_change_of_the_supplied_peers(byzantine):
    with gs.simulate(Switch, 3, byzantine=byzantine) as cluster:
        for peers in (["n3", "n1", "n2"], ["n3"]):
            for _ in range(2):  # twins take the requests in turn
                cluster.ask_sync("n1", "connect", peers)
        node = cluster.instances()["n1"]
        for switch in node.copies if byzantine else [node]:
            assert switch.log.changes == [("n2", True), ("n3", True), ("n2", False)]
            assert switch.log.below.me.peers == ("n3",)
            assert switch.me.peers == ("n2", "n3")


@pytest.mark.parametrize(
    ("protocol", "text"),
    [
        (gs.role(algorithms.TotalOrderBroadcast, consensus=algorithms.Raft), "consensus = Raft: this layer cannot"),
        (gs.role(algorithms.TotalOrderBroadcast, consensus=algorithms.BenOr), "consensus = BenOr"),
        (gs.role(Plumtree, overlay=gs.role(Cyclon, view_size=2)), "overlay = Cyclon"),
        (gs.role(algorithms.Bully, detector=algorithms.EventualLeader), "'failure detection'"),
        (gs.role(algorithms.FifoBroadcast, below=algorithms.PerfectLinks), "'broadcast'"),
        (over(algorithms.FloodSet, Cyclon), "runs in rounds"),
        (over(Caller, AlphaSynchronizer), "would bypass the rounds"),
        (gs.role(Switch, peers=["n9"]), "'n9' cannot be a peer"),
        (gs.role(Switch, peers="n2"), "not a collection"),
    ],
)
def test_a_stack_that_cannot_work_is_refused(protocol, text):
    with pytest.raises(gs.GoStoreError, match=text), gs.simulate(protocol, 3):
        pass


def test_a_lower_algorithm_must_supply_a_network():
    with pytest.raises(TypeError, match="supplies no network"):
        over(Raymond, over(Echo, GHS))
    for lower in (algorithms.Raft, LinkLog):
        with pytest.raises(TypeError, match=f"{lower.__name__} supplies no network"):
            over(Raymond, lower)


def test_a_layer_of_the_user_that_declares_another_problem_only_warns():
    protocol = gs.role(algorithms.FifoBroadcast, below=Misdeclared)
    with pytest.warns(RuntimeWarning, match="below = Misdeclared"), gs.simulate(protocol, 1) as cluster:
        cluster.ask_sync("n1", "broadcast", "a")
    assert cluster.delivered("n1") == [("n1", "a")]
