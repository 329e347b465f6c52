"""``gs.demo``, ``gs.run`` and ``gs.find_bugs`` have one shape, and all entry points answer the usual mistakes alike."""

import networkx as nx
import pytest

import gostore as gs
from gostore.core.errors import BadRequest, ConfigError
from gostore.explore.bugs.instances import Instances

Echo = gs.algorithms.Echo


class Mute(Echo):
    def on_message(self, sender, message):
        pass


def names_in(film):
    return sorted(node["id"] for node in film.picture["nodes"])


def find_bugs(*arguments, **keywords):
    return gs.find_bugs(*arguments, **{"runs": 5, "jobs": 1, **keywords})


THREE_CALLS = pytest.mark.parametrize(("call", "cls"), [(gs.demo, Echo), (gs.run, Echo), (find_bugs, Mute)])


@THREE_CALLS
@pytest.mark.parametrize(
    ("nodes", "names"), [(2, ["n1", "n2"]), (["x", "y"], ["x", "y"]), (nx.path_graph("abc"), ["a", "b", "c"])]
)
def test_the_film_and_the_diagram_have_the_given_nodes(call, cls, nodes, names):
    result = call(cls, nodes=nodes)
    assert names_in(result.film()) == names
    assert result.message_diagram().messages[0].sender == names[0]


@THREE_CALLS
def test_a_network_that_the_class_does_not_assume_is_refused(call, cls):
    with pytest.raises(ConfigError, match="several components"):
        call(cls, nodes=nx.empty_graph(3))
    with pytest.raises(ConfigError, match=r"nx.Graph\(edges\)"):
        call(cls, nodes=[(1, 2), (2, 3)])


def test_the_parameter_of_a_class_wins_over_the_keyword_of_a_run():
    class Counting(Echo):
        def __init__(self, me, nodes):
            super().__init__(me)
            assert nodes == 9

    run = gs.run(Counting, 3, nodes=9)
    assert run
    assert len(run.cluster.nodes) == 3
    with pytest.raises(ConfigError, match="given twice"):
        gs.run(Echo, 3, nodes=9)


def test_the_keyword_of_a_run_leaves_out_no_check():
    entry = gs.algorithms.TwoPhaseCommit
    assert repr(gs.run(entry, nodes=3)) == repr(gs.run(entry, 3))


def test_a_script_plays_if_it_fits_the_nodes_and_otherwise_the_workload_does():
    def script(cluster, view):
        view.caption("The script")
        cluster.ask_sync("n3", "ping")

    @gs.shows(script=script, requests=["ping"])
    class Pinged:
        def on_request(self, request):
            return "pong"

    @gs.shows(simulation=lambda cls: gs.simulate(cls, 3))
    class OnThree(Pinged):
        pass

    for cls, nodes, fits in [(Pinged, 4, True), (Pinged, 2, False), (OnThree, 3, True), (OnThree, 4, False)]:
        played = gs.demo(cls, nodes)
        assert len(names_in(played)) == nodes
        assert ("The script" if fits else "A client sends ping() to n1.") in played.headlines


def test_a_stored_mistake_takes_no_other_nodes():
    with pytest.raises(BadRequest, match="leave nodes= out"):
        gs.demo(gs.algorithms.Paxos, "NeverSaves", nodes=5)


@pytest.mark.parametrize("attributes", [{}, {"weight": 700}])
def test_a_search_keeps_the_graph_and_draws_only_the_inputs_that_it_lacks(attributes):
    graph = nx.Graph()
    nx.add_path(graph, "abc", **attributes)
    instances = Instances(gs.algorithms.BellmanFord, 0, graph)
    drawn = [list(instances.drawn(0, number).names.edges()) for number in range(20)]
    assert all([edge[:2] for edge in edges] == list(graph.edges) for edges in drawn)
    weights = {data.get("weight") for edges in drawn for *_, data in edges}
    assert weights == {700} if attributes else len(weights) > 3
    assert graph.edges["a", "b"] == attributes


@pytest.mark.parametrize("cls", [Echo, Mute])
def test_a_search_states_its_time_limit(cls):
    assert "Time limit: 600 s (limit_s)." in str(find_bugs(cls, 600, nodes=2))
    with pytest.raises(ConfigError, match="nodes="):
        find_bugs(cls, nx.path_graph(3))
