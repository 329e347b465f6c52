"""Graphs that follow a cluster."""

import math
import re
import threading
from contextlib import ExitStack, closing
from itertools import combinations, pairwise
from types import SimpleNamespace

import networkx as nx
import pytest
import traitlets

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError, NotSupported
from gostore.viz.cluster.store_graphs import KINDS
from gostore.viz.live.control import simulation_clock
from gostore.viz.live.sources import panes
from gostore.viz.palette import GONE, OKABE_ITO, VIRIDIS
from tests.support.apps import Registrant
from tests.support.view_gallery import Echo


@pytest.fixture
def cluster():
    with gs.simulate(4, seed=1, db={"shards": 2}) as cluster:
        yield cluster


@pytest.fixture
def store(kind):
    """A cluster that has something to draw in a graph of this kind."""
    apps = {"worker": gs.role(Registrant, 2)} if kind == "apps" else None
    with gs.simulate(4, seed=1, db={"shards": 2}, apps=apps) as cluster:
        if apps:
            cluster.sleep_sync(1)
        yield cluster


@pytest.fixture
def show():
    """Open views whose updates the test makes itself, by calling ``update``."""

    def open_view(cluster, graph, **options):
        view = views.enter_context(closing(cluster.view(graph, **options)))
        view._controller.refresher.ticks.stop()
        view._controller.refresher.snapshots.stop()
        return view

    with ExitStack() as views:
        yield open_view


def update(view):
    """Do what the view's two threads do, once it has rested."""
    view._controller.source._rested_s = -math.inf
    view._controller.source.tick()
    view._controller.source.refresh()


def places_of(view):
    return {node["id"]: (node["x"], node["y"]) for node in view.picture["nodes"]}


@pytest.mark.parametrize("kind", KINDS)
def test_a_stores_graph_follows_it_and_its_vertices_stay(store, show, kind):
    cluster = store
    cluster.fs.write_sync("/b", bytes(20_000))
    view = show(cluster, kind, layout="auto")
    before = places_of(view)
    cluster.fs.write_sync("/a", bytes(30_000))
    cluster.add_node_sync(**({"role": "worker"} if kind == "apps" else {}))
    cluster.wait_settled_sync()
    update(view)
    assert isinstance(view, gs.GraphView)
    assert set(view.graph.edges) == set(cluster.graph(kind).edges)
    staying = {name: place for name, place in before.items() if name not in (*cluster.nodes, "folded shards")}
    assert staying.items() < places_of(view).items()
    assert len(set(dict(view.graph.nodes(data="pos")).values())) == len(view.graph)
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


def test_a_graph_with_few_edges_stays_on_a_circle(cluster, show):
    graph = nx.empty_graph(12)
    graph.add_edge(0, 4)
    view = show(cluster, lambda _: graph)
    graph.add_edges_from([(0, 12), (4, 12)])
    view.refresh()
    assert [math.hypot(*place) for place in places_of(view).values()] == pytest.approx([1] * 13, abs=0.01)


def test_an_exception_is_shown_until_an_update_succeeds(cluster, show):
    graphs = {}
    view = show(cluster, lambda _: graphs["mine"])
    assert "KeyError in line" in view.picture["error"]
    graphs["mine"] = nx.Graph([(1, 2)], legend={"<b>": "red"})
    view.refresh()
    assert (view.error, view.picture.get("error"), view.picture["legend"][0]) == (None, None, ["<b>", "red", "dot"])
    assert "<b>" not in view.svg()
    for graphs["mine"], words in ((None, "return a networkx graph"), (nx.empty_graph(5001), "subgraph")):
        view.refresh()
        assert words in view.picture["error"]
        assert len(view.graph) == len(view.picture["nodes"]) == 2


def test_nothing_is_read_at_rest_while_hidden_or_after_the_end(cluster, show):
    calls = []
    view = show(cluster, lambda cluster: calls.append(cluster.time_s) or nx.Graph())
    update(view)
    view.receive({"type": "sight", "view": "page", "seen": False})
    view._controller.refresher.cells.running = True
    cluster.faults.kill_sync("n2")
    cluster.sleep_sync(1)
    assert not cluster.runner.observers
    update(view)
    assert (len(calls), view.picture["status"]) == (1, "paused while out of sight")
    view.receive({"type": "sight", "view": "page", "seen": True})
    update(view)
    assert (len(calls), view.picture["status"]) == (2, "paused")
    cluster.stop_sync()
    update(view)
    assert (len(calls), view.live) == (2, False)


def test_views_share_one_poll(cluster, show, monkeypatch):
    views = [show(cluster, graph) for graph in (*KINDS, lambda cluster: cluster.graph("gossip").reverse())]
    cluster.sleep_sync(1)
    polls = []
    snapshot = cluster.snapshot_sync
    monkeypatch.setattr(cluster, "snapshot_sync", lambda: polls.append(1) or snapshot())
    for view in views:
        update(view)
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
                    update(view)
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
    is_polling = threading.Event()
    is_polling.set()
    got_poll = []

    def read(cluster):
        has_begun.set()
        assert is_polling.wait(60)
        got_poll.append(cluster.observing.acquire(timeout=20))  # as cluster.graph("ring") does, but with a limit
        cluster.observing.release()
        return nx.Graph()

    with gs.launch(1) as cluster:
        view = show(cluster, read)
        update = threading.Thread(target=view.refresh)
        has_begun.clear()
        is_polling.clear()
        update.start()
        assert has_begun.wait(60)
        with cluster.observing:  # as while the observers of a picture run
            is_polling.set()
            view.refresh()
        update.join()
        assert got_poll == [True, True]


def marked(view, parts, change):
    found = (part for part in view.picture[parts] if part.get("change") == change)
    return {part["id"] if parts == "nodes" else (part["a"], part["b"]) for part in found}


def held(graph):
    return {(a, b) for a, b, state in graph.edges(data="state") if state == "held"}


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 6))])
def test_the_marks_and_sentences_of_a_repair_and_a_join_agree_with_the_graphs(show, seed):
    with gs.simulate(4, seed=seed, db={"shards": 6}) as cluster:
        for name in "abc":
            cluster.fs.write_sync(f"/{name}", name * 20_000)
        cluster.wait_settled_sync()
        ring, replicas = show(cluster, "ring", layout="auto"), show(cluster, "replicas", layout="auto")
        assert "folded shards" in places_of(replicas)
        assert len(replicas.graph) == len(cluster.graph("replicas"))
        events = [
            ("n2", lambda: cluster.faults.kill_sync("n2"), "n2 is down."),
            ("n5", cluster.add_node_sync, "n5 has joined."),
        ]
        for node, act, head in events:
            before, tokens = held(cluster.graph("replicas")), dict(cluster.graph("ring").nodes.items())
            act()
            cluster.wait_settled_sync()
            ring.refresh()
            replicas.refresh()
            tokens |= ring.graph.nodes
            moved = {token for token, data in tokens.items() if data["node"] == node}
            assert marked(ring, "nodes", "new") | marked(ring, "nodes", "gone") == moved
            copies = held(replicas.graph) - before
            drawn = places_of(replicas)
            assert {name for name in replicas.graph if name not in drawn} == {
                name for name in replicas.graph if name.startswith("shard") and not replicas.graph.pred[name]
            }
            assert marked(replicas, "links", "new") == {pair for pair in copies if pair[0] in drawn}
            assert marked(replicas, "links", "gone") == {
                pair for pair in before - held(replicas.graph) if pair[1] != "n2" and pair[0] in drawn
            }
            chunks = len({name for name, _ in copies if name.startswith("chunk")})
            share = sum(tokens[token]["share"] for token in moved)
            for view in (ring, replicas):
                assert view.picture["story"]["head"] == head
                assert f"{100 * share:.0f} % of the ring" in view.picture["story"]["more"]
                assert (f"{chunks} chunk" in view.picture["story"]["more"]) == (chunks > 0)
                assert head in view.svg()
        column = [places_of(replicas)[name][1] for name in cluster.nodes]
        assert [b - a for a, b in pairwise(column)] == pytest.approx([0.4] * 4)
        healths = [
            dict(node["facts"]).get("health") for frame in replicas._past_frames() for node in frame.picture["nodes"]
        ]
        assert "under-replicated" in healths, "the time bar has the moments between the crash and its repair"


def test_a_users_graph_is_compared_with_the_one_before_a_quiet_time(cluster, show):
    graph = nx.path_graph("abc")
    view = show(cluster, lambda _: graph)
    graph.add_edge("a", "c")
    view.refresh()
    graph.remove_edge("a", "b")
    graph.nodes["b"]["color"] = "leader"
    view.refresh()
    assert view.picture["story"]["head"] == "a–c is new; b has changed; a–b is gone."
    assert ("a", "b") not in view.graph.edges
    cluster.sleep_sync(11)
    view.refresh()
    assert marked(view, "links", "gone") == {("a", "b")}
    graph.add_edge("c", "d")
    view.refresh()
    assert view.picture["story"]["head"] == "d and c–d are new."


def test_the_time_out_of_sight_does_not_count_as_quiet(cluster, show):
    graph = nx.path_graph("abc")
    view = show(cluster, lambda _: graph)
    graph.add_edge("a", "c")
    view.refresh()
    view.receive({"type": "sight", "view": "page", "seen": False})
    update(view)
    graph.remove_edge("a", "b")
    cluster.sleep_sync(11)
    view.receive({"type": "sight", "view": "page", "seen": True})
    update(view)
    assert view.picture["story"]["head"] == "a–c is new; a–b is gone."


def test_a_graph_that_never_rests_has_its_latest_change_marked(cluster, show):
    graph = nx.cycle_graph("abc")
    nx.set_node_attributes(graph, {name: name == "a" for name in graph}, "color")
    view = show(cluster, lambda _: graph)
    for giver, holder in pairwise("abcab"):
        nx.set_node_attributes(graph, {giver: False, holder: True}, "color")
        view.refresh()
        assert marked(view, "nodes", "changed") == {giver, holder}


def test_a_chunk_that_was_on_a_restarted_nodes_disk_does_not_move(cluster, show):
    cluster.fs.write_sync("/a", bytes(20_000))
    cluster.wait_settled_sync()
    holder = cluster.locate_file_sync("/a")["chunks"][0]["held"][0]
    view = show(cluster, "replicas", layout="auto")
    for act, has_moved in ((cluster.faults.kill_sync, True), (cluster.faults.restart_sync, False)):
        act(holder)
        cluster.wait_settled_sync()
        view.refresh()
        assert ("1 chunk" in view.picture["story"]["more"]) == has_moved


def test_a_protocols_view_starts_at_the_speed_auto_after_a_graph_too(show):
    with gs.simulate(Echo, 3) as cluster:
        show(cluster, lambda _: nx.Graph())
        with closing(cluster.view()) as view:
            assert view.picture["clock"]["speed"] == "auto"


def test_the_gossip_plays_each_new_rumour_and_draws_only_wrong_beliefs(cluster, show):
    def unusual():
        links = [link for link in view.picture["links"] if not (link.get("usual") or link.get("is_news"))]
        return {(link["a"], link["b"]) for link in links}

    view = show(cluster, "gossip", layout="auto")
    assert unusual() == set()
    cluster.faults.kill_sync("n2")
    view.refresh()
    assert (view.walkthrough, unusual()) == ({}, {("n1", "n2"), ("n3", "n2"), ("n4", "n2")})
    cluster.wait_settled_sync()
    view.refresh()
    assert unusual() == set()
    arrivals = cluster.follow_rumour("n2", "offline").arrivals
    assert [step["informed"] for step in view.walkthrough["steps"]] == [arrival.node for arrival in arrivals]
    played = view.walkthrough["id"]
    cluster.add_node_sync()
    cluster.wait_settled_sync()
    view.refresh()
    assert view.walkthrough["id"] != played
    assert "n5 is online" in view.walkthrough["title"]


def test_the_ring_shows_what_it_or_the_stores_view_follows(cluster, show):
    def pointed_at():
        ring.refresh()
        return [ring.graph.nodes[link["b"]]["owners"] for link in ring.picture["links"] if link["a"] not in ring.graph]

    cluster.fs.write_sync("/film", bytes(20_000))
    cluster.db.create_container_sync("bank")
    cluster.db.set_sync("bank", "bob", 1)
    ring = show(cluster, "ring", layout="auto")
    with closing(cluster.view()) as store:
        store.follow("bob")
        assert pointed_at() == [list(cluster.locate_sync("bob", container="bank")["planned"])]
        ring.follow("/film")
        assert pointed_at() == [list(cluster.locate_file_sync("/film")["chunks"][0]["owners"])]
        assert "/film is on" in ring.svg()
    ring.show_key("any")
    assert pointed_at() == [list(cluster.locate_sync("any")["owners"])]
    ring.show_nothing()
    assert pointed_at() == []
    gossip = show(cluster, "gossip", layout="auto")
    elsewhere = [lambda: ring.follow("n1"), lambda: gossip.follow("bob"), lambda: gossip.show_file("/film")]
    for refused in (ring.follow_rumour, ring.follow_write, ring.follow_repair, *elsewhere):
        with pytest.raises(NotSupported):
            refused()


@pytest.mark.parametrize("arguments", [(3,), (Echo, 3)])
def test_the_views_of_a_simulation_share_one_clock(show, monkeypatch, arguments):
    now = SimpleNamespace(monotonic=lambda: now.time_s, time_s=0.0)
    monkeypatch.setattr(simulation_clock, "time", now)
    with gs.simulate(*arguments, seed=1) as cluster, gs.simulate(3, seed=1) as other, closing(cluster.view()) as main:
        main._controller.refresher.ticks.stop()
        views = [main, *(show(cluster, lambda _: nx.Graph()) for _ in range(3))]
        elsewhere = show(other, "ring")
        views[1].receive({"type": "sight", "view": "page", "seen": False})
        begun_s = cluster.sim.now
        views[2].play(2)
        for view in [*views, elsewhere] * 2:
            now.time_s += 0.02
            view._controller.source.tick()
        assert cluster.sim.now - begun_s == pytest.approx(2 * 0.18)
        assert not elsewhere.picture["clock"]["playing"]
        main.pause()
        views[3]._controller.source.tick()
        assert views[3].picture["status"] == "paused"


def test_a_protocols_graph_gets_the_moments_within_one_call(show):
    with gs.simulate(Echo, nx.path_graph(4), seed=1, latency=1) as cluster:
        times = []
        show(cluster, lambda cluster: times.append(round(cluster.sim.now)) or nx.Graph())
        cluster.sleep_sync(20)
        assert {1, 2, 3} <= set(times)


def test_a_slow_function_gets_a_bounded_share_of_the_time(cluster, show, monkeypatch):
    calls = []
    monkeypatch.setattr(panes, "_cpu_time", lambda: 1000.0 * len(calls))
    view = show(cluster, lambda _: calls.append(1) or nx.Graph())
    cluster.faults.kill_sync("n2")
    cluster.wait_settled_sync()
    view._controller.source.refresh()
    assert len(calls) == 1
    view.refresh()
    assert len(calls) == 2


@pytest.mark.slow
@pytest.mark.processes
def test_a_function_that_blocks_does_not_delay_the_stores_view(show):
    has_begun, may_end = threading.Event(), threading.Event()

    def read(cluster):
        graph = cluster.graph("ring")
        has_begun.set()
        assert may_end.wait(60)
        return graph

    with gs.launch(1) as cluster, closing(cluster.view()) as store:
        may_end.set()
        view = show(cluster, read)
        has_begun.clear()
        may_end.clear()
        update = threading.Thread(target=view.refresh)
        update.start()
        assert has_begun.wait(60)
        store.follow("n1")
        may_end.set()
        update.join()
        assert view.error is None


def test_a_value_keeps_its_colour_and_can_be_saved(cluster, show, tmp_path):
    graph = nx.path_graph(2)
    view = show(cluster, lambda _: graph)
    colors = {}
    for values in [(1, 1), (False, True), ("leader", 0), (2.5, ("a", 1)), (-1, "follower"), ("leader", "Red")]:
        nx.set_node_attributes(graph, dict(enumerate(values)), "color")
        view.refresh()
        for value, node in zip(values, view.picture["nodes"], strict=True):
            assert colors.setdefault(value, node["color"]) == node["color"]
    assert len(set(colors.values())) == len(colors)
    assert colors["Red"] == "Red"
    view.save(tmp_path / "colours.png")


@pytest.mark.parametrize("kind", KINDS)
def test_a_users_attributes_win_and_the_legend_stays_true(store, show, kind):
    def restyled(cluster):
        graph = cluster.graph(kind)
        for data in graph.nodes.values():
            data.update(color="teal", state="mine")
        for data in graph.edges.values():
            data.update(width=5, **({} if kind == "ring" else {"color": "teal"}))
        return graph

    picture = show(store, restyled).picture
    assert {(link["color"], link["width"]) for link in picture["links"]} == {("teal", 5)}
    assert all("mine" in node["state"] + node.get("tag", {}).get("text", "") for node in picture["nodes"])
    assert [words for words, *_ in picture.get("legend", ())] == (["copy"] if kind == "replicas" else [])


def test_a_layout_may_be_a_function_of_networkx_or_its_result(cluster, show):
    graph = nx.path_graph(3)
    view = show(cluster, lambda _: graph, layout=nx.spring_layout)
    before = places_of(view)
    view.refresh()
    assert places_of(view) == before
    placed = places_of(show(cluster, lambda _: graph, layout={0: (0, 5), 1: (0, -5)}))
    assert (placed["0"], placed["1"], len(set(placed.values()))) == ((0, -1), (0, 1), 3)


@pytest.mark.parametrize("graph", [None, "ring"])
def test_an_interval_for_which_no_thread_can_wait_is_refused(cluster, graph):
    for update_s in (0, -1, math.inf, math.nan, 1e300, "1"):
        with pytest.raises(ConfigError, match="update_s"):
            cluster.view(graph, update_s=update_s)


def test_a_page_can_draw_the_state_with_which_the_widget_opens(cluster, show, monkeypatch):
    states = []
    monkeypatch.setattr(gs.GraphView, "open", lambda view: states.append((view.picture, view.ring)))
    show(cluster, "ring")
    assert [(picture["title"], "arcs" in ring) for picture, ring in states] == [("ring", True)]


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


@pytest.mark.parametrize("loads", [[0.1, 0.3, 0.5, 0.9], [0, 0.3, 0.5, 1], [0.5] * 4])
def test_a_drifting_float_hardly_changes_its_colour_and_is_not_marked(cluster, show, loads):
    graph = nx.cycle_graph(4)
    view = None
    channels = []
    for drift in (0, 0.001):
        for data, load in zip([*graph.nodes.values(), *graph.edges.values()], 2 * loads, strict=True):
            data["color"] = load + drift
        view = view or show(cluster, lambda _: graph)
        view.refresh()
        parts = view.picture["nodes"] + view.picture["links"]
        channels.append(bytes.fromhex("".join(part["color"][1:] for part in parts)))
    assert max(abs(a - b) for a, b in zip(*channels, strict=True)) <= 2
    assert len({part["color"] for part in parts}) == len(set(loads))
    assert not any("change" in part for part in parts)
    assert [shape for _, _, shape in view.picture["legend"]] == ["ramp", "ramp"]


def test_a_float_that_the_legend_names_is_a_category(cluster, show, tmp_path):
    graph = nx.Graph(legend={"idle": -1.0})
    graph.add_nodes_from((n, {"color": value}) for n, value in enumerate([-1.0, 2.0, 4.0, math.nan, math.inf, True]))
    view = show(cluster, lambda _: graph)
    idle, low, high, *unknown, flag = (node["color"] for node in view.picture["nodes"])
    assert view.picture["legend"] == [["idle", idle, "dot"], ["vertices: 2 to 4", ",".join(VIRIDIS), "ramp"]]
    assert (low, high, unknown) == (VIRIDIS[0], VIRIDIS[-1], [GONE, GONE])
    assert {idle, flag} <= set(OKABE_ITO)
    assert "vertices: 2 to 4" in view.save(tmp_path / "scale.svg").read_text(encoding="utf-8")


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_a_graph_of_two_clusters_follows_the_second_too(cluster, show, start):
    with start(1, db={"shards": 1}) as second:
        view = show(cluster, lambda first: nx.union(first.graph("replicas"), second.graph("replicas"), rename="ab"))
        for path in ("/one", "/two", "/three"):
            second.fs.write_sync(path, "hello")
            update(view)
            assert f"b{path}" in view.graph


def test_a_long_interval_draws_a_simulated_fault_but_not_its_repair(cluster, show):
    calls = []
    show(cluster, lambda cluster: calls.append(1) or cluster.graph("ring"), update_s=3600)
    calls.clear()
    cluster.faults.kill_sync("n2")
    cluster.wait_settled_sync()
    assert calls == [1]


def test_a_dense_ring_names_its_nodes_only_in_the_legend(cluster, show):
    assert re.findall(r">(n\d)( owns)?[^<]*</text>", show(cluster, "ring", layout="auto").svg()) == [
        (n, " owns") for n in cluster.nodes
    ]


def test_a_store_without_files_shows_its_shards(cluster, show):
    assert places_of(show(cluster, "replicas", layout="auto")).keys() == {"shard 0", "shard 1", *cluster.nodes}
