"""The board: several graphs of one cluster in one view."""

import asyncio
import base64
import random
import re
from contextlib import ExitStack, closing
from itertools import permutations

import networkx as nx
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, NotSupported
from gostore.viz.cluster.store_graphs import KINDS
from gostore.viz.film.frames import Frame
from gostore.viz.graphs.replica_rows import ReplicaRows
from gostore.viz.graphs.ring import RingPicture
from gostore.viz.live.recorded_view import LATER, _Output
from gostore.viz.palette import MARKER
from tests.support.sketch_reader import Reading
from tests.support.view_gallery import Echo

LAYOUTS = ("row", "pair", "narrow", "wide")


@pytest.fixture
def cluster():
    with gs.simulate(5, seed=1, db={"shards": 2}) as cluster:
        for path in ("/essay", "/map", "/song"):
            cluster.fs.write_sync(path, path * 8000)
        cluster.wait_settled_sync()
        yield cluster


@pytest.fixture
def show():
    """Open views that change only when the test refreshes them, or the simulation pauses for a fault."""

    def open_view(cluster, graphs=KINDS):
        view = views.enter_context(closing(cluster.view(graphs, update_s=3600)))
        view._controller.refresher.ticks.stop()
        view._controller.refresher.snapshots.stop()
        return view

    with ExitStack() as views:
        yield open_view


def pick(view, name, kind="node", **more):
    view.receive({"type": "pick", "kind": kind, "name": name, **more})


def press(view, what):
    assert what in view.picture["can"]
    names = view.picture["chosen"]["names"] if view.picture["chosen"] else []
    view.receive({"type": "act", "what": what, "nodes": names})


def words(view, layout="row"):
    return Reading(view, layout).words


def place_of(view, word):
    (text,) = [text for text in Reading(view, "row").texts if text.words == word]
    return text.x, text.y


def chain(cluster):
    return nx.path_graph(name for name in cluster.nodes if cluster.process_state(name).alive)


def test_a_crash_is_told_once_and_each_pane_has_its_graph_of_that_moment(cluster, show):
    view = show(cluster, list(KINDS))
    cluster.faults.kill_sync("n4")
    cluster.wait_settled_sync()
    view.refresh()
    assert isinstance(view, gs.GraphView)
    assert view.picture["story"]["head"] == "n4 is down."
    assert not any("n4 is down" in text for text in words(view))
    assert re.search(r'aria-label="[^"]*n4 is down[^"]* ring: [^"]* replicas: [^"]* gossip: ', view.svg())
    assert list(view.graphs) == list(KINDS)
    assert view.graph is view.graphs["ring"]
    for kind, graph in view.graphs.items():
        assert set(graph.edges) == set(cluster.graph(kind).edges)
    assert len({graph.graph["time_s"] for graph in view.graphs.values()}) == 1
    assert view.walkthrough == {}
    assert {name: Reading(view, name).illegible() for name in LAYOUTS} == {name: [] for name in LAYOUTS}


def test_a_board_asks_the_nodes_no_more_than_one_graph_does(cluster, show, monkeypatch):
    board = show(cluster, [*KINDS, lambda cluster: cluster.graph("ring")])
    single = show(cluster, "replicas")
    asked = []
    look = cluster._look
    monkeypatch.setattr(cluster, "_look", lambda *args, **options: asked.append(1) or look(*args, **options))
    counts = []
    for view in (single, board):
        cluster.sleep_sync(0.001)
        asked.clear()
        view.refresh()
        counts.append(len(asked))
    assert counts[0] == counts[1] > 0


def test_panes_stand_in_the_order_of_the_list(cluster, show):
    for order in permutations(["ring", "gossip", chain]):
        view = show(cluster, order)
        titles = ["chain" if one is chain else one for one in order]
        assert sorted(titles, key=lambda title: place_of(view, title)) == titles == list(view.graphs)


def test_functions_without_a_name_of_their_own_are_numbered(cluster, show):
    def ring(cluster):
        return chain(cluster)

    view = show(cluster, [ring, "ring", chain, chain, lambda _: nx.Graph()])
    assert list(view.graphs) == ["graph 1", "ring", "chain", "graph 4", "graph 5"]


def test_a_pane_that_lacks_room_is_folded_until_it_is_clicked(cluster, show):
    view = show(cluster, [*KINDS, chain])
    heights = [view.picture["sketches"][name]["height"] for name in LAYOUTS]
    assert {"▸ chain", "gossip", "5 vertices, 4 edges."} <= set(words(view))
    assert {"▸ replicas", "▸ gossip", "▸ chain", "ring"} <= set(words(view, "narrow"))
    assert {*KINDS, "chain"} <= set(words(view, "wide"))
    pick(view, "chain", "pane")
    assert {"chain", "▸ gossip"} <= set(words(view))
    assert {"chain", "▸ ring"} <= set(words(view, "narrow"))
    assert [view.picture["sketches"][name]["height"] for name in LAYOUTS] == heights


async def asynchronous(cluster):
    return nx.Graph()


@pytest.mark.parametrize(
    ("graphs", "options", "remedy"),
    [
        ([], {}, "expected 1 to 24"),
        ([chain] * 25, {}, "expected 1 to 24"),
        (["ring", "rings"], {}, "'rings': expected a function"),
        (["ring", ["gossip"]], {}, "expected a function"),
        (["ring", nx.Graph()], {}, "gs.GraphView draws a fixed graph"),
        ({"ring", "gossip"}, {}, "or a list of these"),
        (["ring", "ring"], {}, "'ring' twice"),
        ([asynchronous], {}, "async function"),
        (["ring"], {"layout": "spring"}, "takes no layout="),
        (["ring"], {"color": "x"}, "does not take color="),
    ],
)
def test_a_bad_list_is_refused_with_a_remedy(graphs, options, remedy):
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster, pytest.raises(BadRequest, match=remedy):
        cluster.view(graphs, **options)


def test_what_a_board_cannot_show_is_refused(cluster, show):
    view = show(cluster, [chain])
    for call in (lambda: view.follow("/map"), view.follow_rumour, lambda: view.pulse("n1", "n2")):
        with pytest.raises(NotSupported):
            call()
    with pytest.raises(BadRequest, match="add a function"):
        view.graph = nx.Graph()


def test_only_the_buttons_that_apply_are_offered_and_each_has_its_effect(cluster, show):
    view = show(cluster)
    assert view.picture["can"] == ["add"]
    pick(view, "n2")
    running = {"kill", "stop", "pause", "cut", "add"}
    for button, state, offered in [
        ("pause", "paused", {"kill", "resume", "cut", "add"}),
        ("resume", "online", running),
        ("cut", "cut off", {"kill", "stop", "pause", "heal", "add"}),
        ("heal", "online", running),
        ("kill", "down", {"restart", "add"}),
    ]:
        press(view, button)
        assert (view.picture["chosen"]["state"], set(view.picture["can"])) == (state, offered)
    press(view, "restart")
    cluster.wait_settled_sync()
    view.refresh()  # Otherwise the return of n2 may still be news.
    press(view, "add")
    cluster.wait_settled_sync()
    view.refresh()
    assert set(cluster.cls.members_sync().values()) == {"online"}
    assert view.picture["story"]["head"] == "n6 has joined."


@pytest.mark.parametrize(("labels", "shown"), [([0, 1, 2], "n2"), (["Bonn", "Le Mans", "San José"], "San José")])
def test_the_buttons_work_for_a_protocol_on_a_graph(labels, shown, show):
    with gs.simulate(Echo, nx.path_graph(labels), seed=1) as cluster:
        view = show(cluster, [lambda cluster: cluster.graph()])
        targets = [name for _, name, *_ in view.picture["sketches"]["row"]["targets"]]
        assert targets == list(cluster.nodes)
        pick(view, targets[2])
        press(view, "cut")
        assert (view.picture["chosen"]["label"], view.picture["chosen"]["state"]) == (shown, "cut off")
        assert view.picture["story"]["head"].endswith(f"| {shown}.")
        press(view, "heal")
        cluster.fail_link_sync(*labels[:2])
        view.refresh()
        press(view, "heal")
        assert cluster.graph().has_edge(*labels[:2])
        assert view.picture["can"] == ["kill", "pause", "cut"]


def test_several_selected_nodes_are_isolated_as_one_side(cluster, show):
    view = show(cluster)
    view.receive({"type": "choose", "nodes": ["n5", "n2"], "id": 1})
    assert set(view.picture["can"]) == {"cut", "add"}
    press(view, "cut")
    (fault,) = cluster.faults.active
    assert fault.arguments["groups"] == [["n2", "n5"], ["n1", "n3", "n4"]]
    pick(view, "n1")
    assert view.picture["chosen"]["names"] == ["n1"]


def test_a_selection_changes_the_panes_but_never_hides_a_fault_or_a_later_join(cluster, show):
    plain = show(cluster)
    view = show(cluster)
    view.follow("n2")
    assert words(view) != words(plain)
    for change in (cluster.add_node_sync, lambda: cluster.faults.kill_sync("n4")):
        change()
        cluster.wait_settled_sync()
        plain.refresh()
        view.refresh()
        assert words(view) == words(plain)
    view.follow("n1")
    assert words(view) == words(plain)


def test_the_panes_follow_a_file_and_the_headline_reports_a_missing_one(cluster, show):
    view = show(cluster, ["ring", "replicas"])
    view.follow("/map")
    answers = [text for text in Reading(view, "row").texts if text.y < 66 and "/map" in text.words]
    assert {text.x < 444 for text in answers} == {True, False}
    view.follow("/nothing")
    assert "Cannot follow /nothing" in view.picture["story"]["more"]


def test_a_chosen_rumour_is_shown_until_there_is_news(cluster, show):
    view = show(cluster, ["gossip"])
    for name, is_chosen in (("n4", False), ("n5", True)):
        cluster.faults.kill_sync(name)
        cluster.wait_settled_sync()
        if is_chosen:
            assert view.follow_rumour("n4", "offline").member == "n4"
    assert "“n4 is offline”" in " ".join(words(view))
    cluster.faults.restart_sync("n5")
    cluster.wait_settled_sync()
    view.refresh()
    assert "“n5 is online”" in " ".join(words(view))
    assert view.walkthrough == {}


def test_the_graph_button_draws_the_vertices_of_the_stores_graphs(cluster, show):
    view = show(cluster)
    view.receive({"type": "drawing", "vertices": True})
    assert "160 vertices, 160 edges." in words(view)
    assert {name: Reading(view, name).illegible() for name in LAYOUTS} == {name: [] for name in LAYOUTS}


def test_a_users_pane_has_colours_and_marks_and_keeps_its_places(cluster, show):
    graph = nx.cycle_graph(["a", "b", "c", "d"], nx.DiGraph)
    graph.edges["a", "b"].update(color="#aa0000", label="slow")
    view = show(cluster, [lambda _: graph.copy()])
    before = {name: place_of(view, name) for name in graph}
    assert 'stroke="#aa0000"' in view.svg()
    assert "slow" in words(view)
    assert MARKER not in view.svg()
    graph.remove_node("d")
    graph.add_edge("a", "c")
    view.refresh()
    assert {name: place_of(view, name) for name in before} == before
    assert "a→c is new; d, c→d and d→a are gone." in words(view)
    assert MARKER in view.svg()


@pytest.mark.parametrize(
    "graph",
    [
        nx.Graph(),
        nx.complete_graph(30),
        nx.MultiDiGraph([(1, 1), (1, 1), (1, 2), (2, 1)]),
        nx.star_graph(["<&>" * 40, 1]),
    ],
)
def test_any_users_graph_is_legible(graph, show):
    graph = graph.copy()
    graph.graph["legend"] = {f"a long text of the legend {number}": number for number in range(9)}
    nx.set_node_attributes(graph, "a state", "state")
    with gs.simulate(Echo, 3, seed=1) as cluster:
        view = show(cluster, [lambda _: graph, chain, chain])
        assert view.error is None
        assert {name: Reading(view, name).illegible() for name in LAYOUTS} == {name: [] for name in LAYOUTS}


def test_a_function_that_fails_spoils_only_its_pane(cluster, show):
    sizes = [3]
    view = show(cluster, [lambda _: nx.path_graph(sizes[0]), "gossip"])
    single = show(cluster, lambda _: nx.path_graph(sizes[0]))
    sizes[0] = 5_001
    cluster.faults.kill_sync("n4")
    cluster.wait_settled_sync()
    assert repr(view.still()) == "<Still of a graph: not updated; the graph 'gossip': 4 online, 1 offline>"
    assert isinstance(view.error, gs.TooLarge)
    assert len(view.graphs["graph 1"]) == 3
    for still in (view.still(), single.still()):
        assert "5,001 vertices exceed 5,000" in " ".join(re.findall(r">([^<]+)</text>", still._svg))
    sizes[0] = 4
    view.refresh()
    assert (view.error, len(view.graph)) == (None, 4)


@pytest.mark.parametrize("method", ["__init__", "draw"])
def test_a_picture_that_fails_spoils_only_its_pane_until_the_next_good_update(cluster, show, monkeypatch, method):
    view = show(cluster)
    with monkeypatch.context() as patch:
        patch.setattr(RingPicture, method, lambda *_: 1 / 0)
        cluster.faults.kill_sync("n4")
        pick(view, "n1")
        assert isinstance(view.error, ZeroDivisionError)
        assert (view.picture["status"], view.picture["story"]["head"]) == ("1 pane not updated", "n4 is down.")
        assert {"2 of 3", "Not updated."} <= set(words(view))
        assert view.picture["chosen"]["names"] == ["n1"]
    view.refresh()
    assert (view.error, view.picture["status"]) == (None, "paused")


def test_an_outage_is_drawn_without_figures_or_advice_that_do_not_apply(cluster, show):
    view = show(cluster)
    cluster.faults.kill_sync(list(cluster.nodes))
    view.refresh()
    assert view.error is None
    assert {"The ring is unknown.", "No node is running."} <= set(words(view))
    assert not re.search("its 0|placement", " ".join(words(view)))
    assert view.picture["ticker"][0]["mark"] == "kill n1, n2, n3 and 2 more"


def test_a_second_crash_brings_back_no_cross_for_a_copy_that_was_replaced(cluster, show):
    view = show(cluster)
    first, second, _ = cluster.locate_file_sync("/map")["chunks"][0]["held"]
    cluster.faults.kill_sync(first)
    cluster.wait_settled_sync()
    view.refresh()
    cluster.faults.kill_sync(second)
    for board in (view, show(cluster)):
        board.refresh()
        rows = ReplicaRows(board._controller.source.scene_of(board._controller.source.panes["replicas"])).files
        assert [row.nodes_with("down") for row in rows if row.name == "/map"] == [[second]]


def test_a_partition_brings_back_no_cross_for_a_copy_that_was_replaced(cluster, show):
    view = show(cluster)
    first, second, _ = cluster.locate_file_sync("/map")["chunks"][0]["held"]
    cluster.faults.kill_sync(first)
    cluster.wait_settled_sync()
    view.refresh()
    cluster.faults.isolate_sync(second)
    for _ in range(8):
        cluster.sleep_sync(1)
        view.refresh()
        rows = ReplicaRows(view._controller.source.scene_of(view._controller.source.panes["replicas"])).files
        assert [row.nodes_with("down") for row in rows if row.name == "/map"] == [[]]


def test_the_folded_line_leads_through_all_chunks_and_each_has_its_own_readers(show):
    with gs.simulate(5, seed=1, db={"shards": 1}, ring={"replicas": 1}, fs={"chunk_size_bytes": 8192}) as cluster:
        cluster.fs.write_sync("/table", random.Random(1).randbytes(35 * 8192))
        view = show(cluster, ["replicas"])
        cluster.faults.kill_sync(min({"n2", "n3"} - {cluster.locate_file_sync("/table")["leader"]}))
        cluster.sleep_sync(5)
        view.refresh()
        ends = {}
        for _ in range(10):
            reading = Reading(view, "narrow")
            ends |= {row.words: reading.take_line(row.y)[-1].words for row in reading.take_matching("/table chunk.*")}
            pick(view, next(name for kind, name, *_ in reading.layout["targets"] if kind == "rows"), "rows")
        chunks = enumerate(cluster.locate_file_sync("/table")["chunks"], 1)
        assert ends == {f"/table chunk {number}": "any node" if one["held"] else "no node" for number, one in chunks}


def test_a_node_that_bridges_a_partition_does_not_hide_it(cluster, show):
    view = show(cluster)
    cluster.faults.partition_sync(["n1", "n2", "n3"], ["n4", "n5"])
    cluster.add_node_sync()
    view.refresh()
    assert view.picture["story"]["head"] == "Partial network partition: n1, n2 and n3 | n4 and n5."


@pytest.mark.parametrize("read_quorum", [2, 3])
def test_the_headline_of_a_leaderless_store_tells_whether_reads_fail(show, read_quorum):
    with gs.simulate(3, seed=1, db={"shards": 2, "replication": "quorum", "read_quorum": read_quorum}) as cluster:
        view = show(cluster, ["ring"])
        cluster.faults.kill_sync("n2")
        cluster.wait_state_sync("n2", "offline")
        view.refresh()
        more = view.picture["story"]["more"]
        assert ("By default, reads of all shards fail" in more, "Failover" in more) == (read_quorum == 3, False)


def test_boards_of_two_clusters_keep_apart_even_if_a_pane_reads_the_other(cluster, show):
    with gs.simulate(3, seed=2, db={"shards": 1}) as other:
        first = show(cluster, ["replicas", lambda _: other.graph("replicas")])
        second = show(other)
        pick(second, "n2")
        press(second, "kill")
        first.refresh()
        assert (first.picture["story"]["head"], first.picture["chosen"]) == ("Five nodes, all healthy.", None)
        assert first.graphs["graph 2"].nodes["n2"]["look"] == "gone"
        assert second.picture["story"]["head"] == "n2 is down."
    first.refresh()
    assert first.picture["status"] != "stopped"


def test_a_still_is_saved_and_a_printed_page_has_the_latest_board(cluster, show, tmp_path):
    view = show(cluster)
    earlier = view._shot().frame
    cluster.faults.kill_sync("n4")
    view.refresh()
    assert view.save(tmp_path / "board.pdf").read_bytes().startswith(b"%PDF")
    later = Frame(earlier.position, view.picture, view.ring)
    bundle = view._drawn_output(_Output([earlier], later=[earlier, later]))
    assert "<animate" not in bundle["image/svg+xml"]
    texts = re.findall(r">([^<]+)</text>", bundle["image/svg+xml"])
    assert texts.count("replicas") == 1
    assert texts[:2] == [LATER, "n4 is down."]
    assert "Five nodes, all healthy." not in bundle["image/svg+xml"]
    shown, film = (base64.b64decode(data).decode() for data in re.findall(r'base64,([^"]+)', bundle["text/html"]))
    assert "<animate" not in shown
    assert "n4 is down." in shown
    assert "Five nodes, all healthy." in film


def test_an_update_that_changes_no_pane_reuses_the_layouts(cluster, show):
    view = show(cluster)
    before = view._controller.source._laid_out[0]["sketches"]
    view.refresh()
    assert all(view._controller.source._laid_out[0]["sketches"][name] is before[name] for name in LAYOUTS)
    cluster.fs.write_sync("/new", "text")
    view.refresh()
    assert all("/new" in " ".join(words(view, name)) for name in LAYOUTS)


def test_a_board_keeps_its_last_picture_when_the_cluster_stops(show):
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        view = show(cluster)
        before = words(view)
    view._controller.source.refresh()
    assert (view.picture["status"], view.picture["can"], view.error) == ("stopped", [], None)
    assert words(view) == before


@pytest.mark.slow
@pytest.mark.processes
def test_a_connected_client_is_offered_only_network_faults(show):
    with gs.launch(3, db={"shards": 1}) as cluster, gs.connect(cluster.path) as client:
        owner = show(cluster)
        guest = show(client)
        for view in (owner, guest):
            pick(view, "n3")
        assert set(owner.picture["can"]) == {"kill", "stop", "pause", "cut", "add"}
        assert guest.picture["can"] == ["cut"]
        guest._controller.controls.inject("cut", ["n3"])
        guest.refresh()
        assert (guest.picture["can"], guest.error) == (["heal"], None)
        assert guest.picture["story"]["head"].startswith("Network partition")


def test_the_bold_headline_of_an_outage_says_who_must_return_and_why_a_join_waits(cluster, show):
    async def begin_join():
        join = asyncio.ensure_future(cluster.add_node())
        await asyncio.sleep(3)
        join.cancel()

    view = show(cluster)
    cluster.faults.kill_sync(["n1", "n2", "n3", "n4"])
    cluster.sleep_sync(3)
    view.refresh()
    remedy = "two of n1, n2, n3 and n4 must return."
    assert view.picture["story"]["head"].endswith(
        f"No file can be read. Without a majority, there is no master: {remedy}"
    )
    cluster.run(begin_join())
    assert f"there is no master, and n6 cannot join: {remedy}" in " ".join(
        frame.picture["story"]["head"] for frame in view._past_frames()
    )


def test_a_new_number_of_copies_is_the_latest_change(cluster, show):
    view = show(cluster)
    cluster.fs.write_sync("/map", "new" * 8000)
    view.refresh()
    cluster.fs.update_sync("/song", replicas=4)
    cluster.wait_settled_sync()
    view.refresh()
    assert "/song was just updated" in view.picture["pane_answers"][1]


def test_a_cut_off_side_is_shown_with_the_replaced_copy_that_serves_it(cluster, show):
    view = show(cluster)
    cluster.faults.isolate_sync(cluster.locate_file_sync("/map")["holders"][0])
    cluster.sleep_sync(15)
    view.refresh()
    assert not any(text.startswith("0 of") for text in words(view))


def test_a_new_headline_is_stored_at_once(cluster, show, monkeypatch):
    view = show(cluster)
    source, kept = view._controller.source, []
    source.refresh()
    monkeypatch.setattr(source.view, "front", source.view.front._replace(keep=lambda: kept.append(view.picture)))
    cluster.faults.pause_sync("n2")
    view.refresh()
    source.refresh()
    assert [picture["story"]["head"] for picture in kept] == ["n2 is paused."]
