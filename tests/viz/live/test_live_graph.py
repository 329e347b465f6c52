"""Graphs that follow a cluster."""

import math
import threading
from contextlib import ExitStack, closing
from itertools import combinations

import networkx as nx
import pytest
import traitlets

import gostore as gs
from gostore.core.errors import BadRequest, NotSupported
from gostore.viz.cluster.store_graphs import KINDS
from tests.support.view_gallery import Echo


@pytest.fixture
def cluster():
    with gs.simulate(4, seed=1, db={"shards": 2}) as cluster:
        yield cluster


@pytest.fixture
def show():
    """Open views whose updates the test makes itself, by calling ``_tick``."""

    def open_view(cluster, graph, **options):
        view = views.enter_context(closing(cluster.view(graph, update_s=3600, **options)))
        view._pump.stop()
        return view

    with ExitStack() as views:
        yield open_view


def places_of(view):
    return {node["id"]: (node["x"], node["y"]) for node in view.picture["nodes"]}


@pytest.mark.parametrize("kind", KINDS)
def test_a_stores_graph_follows_it_and_its_vertices_stay(cluster, show, kind):
    cluster.fs.write_sync("/b", bytes(20_000))
    view = show(cluster, kind)
    before = places_of(view)
    cluster.fs.write_sync("/a", bytes(30_000))
    cluster.add_node_sync()
    cluster.wait_settled_sync()
    view._tick()
    assert isinstance(view, gs.GraphView)
    assert set(view.graph.edges) == set(cluster.graph(kind).edges)
    assert before.items() < places_of(view).items()
    assert len(set(places_of(view).values())) == len(view.graph)
    assert view.picture["legend"][0][0] in view.svg()


@pytest.mark.parametrize("layout", [None, "ring", "spring"])
def test_a_users_vertices_stay_and_return_to_their_places(cluster, show, layout):
    graph = nx.path_graph(10)
    view = show(cluster, lambda _: graph, layout=layout)
    before = places_of(view)
    graph.remove_node(3)
    graph.add_edges_from((0, (name, 1)) for name in "abcde")
    view.refresh()
    graph.add_edge(3, 9)
    view.refresh()
    assert before.items() < places_of(view).items()
    assert min(math.dist(*pair) for pair in combinations(places_of(view).values(), 2)) > 0.1


def test_an_exception_is_shown_until_an_update_succeeds(cluster, show):
    graphs = {}
    view = show(cluster, lambda _: graphs["mine"])
    assert "KeyError in line" in view.picture["error"]
    graphs["mine"] = nx.Graph([(1, 2)], legend={"<b>": "red"})
    view.refresh()
    assert (view.error, view.picture.get("error"), view.picture["legend"]) == (None, None, [["<b>", "red", "dot"]])
    assert "<b>" not in view.svg()
    for graphs["mine"], words in ((None, "return a networkx graph"), (nx.empty_graph(5001), "subgraph")):
        view.refresh()
        assert words in view.picture["error"]
        assert len(view.graph) == len(view.picture["nodes"]) == 2


def test_nothing_is_read_at_rest_while_hidden_or_after_the_end(cluster, show):
    calls = []
    view = show(cluster, lambda cluster: calls.append(cluster.time_s) or nx.Graph())
    view._tick()
    view._receive({"type": "sight", "view": "page", "seen": False})
    cluster.sleep_sync(1)
    view._tick()
    assert (len(calls), view.picture["status"]) == (1, "paused while out of sight")
    view._receive({"type": "sight", "view": "page", "seen": True})
    view._tick()
    assert (len(calls), view.picture["status"]) == (2, "live")
    cluster.stop_sync()
    view._tick()
    assert (len(calls), view._cluster) == (2, None)


def test_views_share_one_poll(cluster, show, monkeypatch):
    views = [show(cluster, graph) for graph in (*KINDS, lambda cluster: cluster.graph("gossip").reverse())]
    cluster.sleep_sync(1)
    polls = []
    snapshot = cluster.snapshot_sync
    monkeypatch.setattr(cluster, "snapshot_sync", lambda: polls.append(1) or snapshot())
    for view in views:
        view._tick()
        assert view.graph.graph["time_s"] == pytest.approx(cluster.time_s, abs=0.01)
    assert len(polls) == 1


def members(cluster):
    return nx.path_graph([*cluster.cls.members_sync(), *cluster.statistics_sync()])


@pytest.mark.parametrize(
    ("arguments", "graphs", "refused"),
    [
        ((3,), [*KINDS, members], lambda cluster: cluster.db.create_container_sync("c")),
        ((Echo, 3), [lambda cluster: cluster.graph()], lambda cluster: cluster.ask_sync("n1", "go")),
        ((Echo, nx.path_graph(3)), [lambda cluster: cluster.graph(edges="parent")], None),
    ],
)
def test_a_view_does_not_change_a_simulation(show, arguments, graphs, refused):
    def run(graphs):
        with gs.simulate(*arguments, seed=1) as cluster:
            views = [show(cluster, graph) for graph in graphs]
            if graphs and refused:
                assert isinstance(show(cluster, refused).error, NotSupported)
            cluster.faults.kill_sync("n2")
            for _ in range(3):
                cluster.sleep_sync(0.5)
                for view in views:
                    view._tick()
                    assert view.error is None
            return cluster.sim.trace.sha256

    assert run(graphs) == run([])


def test_a_function_cannot_advance_a_simulation(cluster, show):
    before_s = cluster.time_s
    assert "change the run" in show(cluster, lambda cluster: cluster.sleep_sync(1)).picture["error"]
    assert cluster.time_s == before_s


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_the_graph_of_a_protocol_updates_itself_and_can_be_linked(start):
    has_changed = threading.Event()
    with (
        start(Echo, nx.path_graph(3)) as cluster,
        closing(cluster.view(lambda cluster: cluster.graph(), update_s=0.05)) as view,
        closing(gs.GraphView(nx.Graph())) as copy,
    ):
        traitlets.dlink((view, "graph"), (copy, "graph"))
        copy.observe(lambda change: change.new.nodes[2]["alive"] or has_changed.set(), "graph")
        cluster.faults.kill_sync("n2")
        assert has_changed.wait(60)


@pytest.mark.slow
@pytest.mark.processes
def test_an_observer_of_the_stores_view_can_refresh_a_graph_that_waits_for_the_poll(show):
    has_begun = threading.Event()
    got_poll = []

    def read(cluster):
        has_begun.set()
        got_poll.append(cluster._observing.acquire(timeout=20))  # as cluster.graph("ring") does, but with a limit
        cluster._observing.release()
        return nx.Graph()

    with gs.launch(1) as cluster:
        view = show(cluster, read)
        update = threading.Thread(target=view.refresh)
        has_begun.clear()
        with cluster._observing:  # as while the observers of a picture run
            update.start()
            assert has_begun.wait(60)
            view.refresh()
        update.join()
    assert got_poll == [True, True]


def test_unusable_arguments_are_refused(cluster):
    for graph, options in [("rings", {}), (nx.Graph(), {}), (cluster.sleep, {}), ("ring", {"color": "x"})]:
        with pytest.raises(BadRequest):
            cluster.view(graph, **options)
    with pytest.raises(BadRequest, match="layout"):
        cluster.view("ring", layout="grid")
    with gs.simulate(Echo, 3) as protocol, pytest.raises(BadRequest, match="for the store"):
        protocol.view("ring")


def test_a_plot_says_that_it_omits_edges_and_its_figure_displays_itself(cluster, monkeypatch):
    monkeypatch.setattr("gostore.viz.cluster.view_model.NODE_EDGES_MAX", 4)
    cluster.wait_settled_sync()
    axes = cluster.plot("replicas")
    assert "the first 4 of 6 edges" in axes.get_title("left")
    assert axes.figure._repr_png_().startswith(b"\x89PNG")
    assert repr(axes.figure) == "<Figure size 500x500 with 1 Axes>"
