"""The apps in the default view, on a board and as a graph."""

import asyncio

import networkx as nx
import pytest

import gostore as gs
from gostore.viz.live.journal_film import film_of_journal
from tests.support.apps import TTL_S, Holder, Registrant
from tests.support.sketch_reader import Reading

SMALL = {"db": {"shards": 1}}
BOARD = ["ring", "replicas", "gossip"]


@pytest.fixture
def cluster():
    with gs.simulate(3, apps={"holder": gs.role(Holder, 1), "worker": Registrant}, **SMALL) as cluster:
        cluster.sleep_sync(1)
        cluster.add_node_sync(role="holder")
        cluster.sleep_sync(1)
        yield cluster


def cards(view):
    view.still()
    return {row["name"]: (row["state"], row["holdings"]) for row in view.picture["apps"]["rows"]}


def test_the_default_view_shows_the_apps_apart_and_its_buttons_reach_them(cluster):
    view = cluster.view()
    assert cards(view) == {
        "holder1": ("running", "holds the lock printer"),
        "worker": ("running", "lease of 2 s on alive/worker"),
        "holder2": ("running", "awaits the lock printer"),
    }
    view.receive({"type": "act", "what": "pause", "node": "holder1"})
    view.receive({"type": "act", "what": "kill", "node": "worker"})
    cluster.faults.isolate_sync("holder2")
    assert cards(view)["holder1"] == ("paused", "holds the lock printer")
    assert [node["id"] for node in view.picture["nodes"]] == ["n1", "n2", "n3"]
    assert "all healthy" in view.picture["story"]["head"]
    assert "holder1 is paused, worker was killed, holder2 is cut off." in view.picture["story"]["more"]
    assert "holder1: paused; holds the lock printer" in view.still()._svg
    cluster.faults.heal_sync()
    cluster.sleep_sync(3 * TTL_S)
    assert cards(view) == {
        "holder1": ("paused", ""),
        "worker": ("killed", ""),
        "holder2": ("running", "holds the lock printer"),
    }
    view.receive({"type": "act", "what": "resume", "node": "holder1"})
    view.receive({"type": "act", "what": "restart", "node": "worker"})
    assert {state for state, _ in cards(view).values()} == {"running"}
    view.close()


def test_a_board_gains_a_pane_whose_apps_can_be_selected_for_its_buttons(cluster):
    board = cluster.view(BOARD)
    board.refresh()
    assert list(board.graphs) == [*BOARD, "apps"]
    assert ["node", "holder1"] in [target[:2] for target in board.picture["sketches"]["row"]["targets"]]
    board.receive({"type": "choose", "nodes": ["holder1"], "id": 1})
    for button, state, offered in [("pause", "paused", "resume"), ("kill", "killed", "restart")]:
        board.receive({"type": "act", "what": button, "nodes": ["holder1"]})
        assert (board.picture["chosen"]["state"], board.error) == (state, None)
        assert offered in board.picture["can"]
    reading = Reading(board)
    assert {"killed", "holds the lock printer", "awaits the lock printer"} <= set(reading.words)
    assert "holder1 was killed." in reading.story
    assert "the graph 'apps': 2 running, 1 killed" in repr(board.still())
    board.receive({"type": "drawing", "vertices": True})
    assert board.error is None
    board.close()


def test_nothing_is_claimed_about_leases_that_cannot_be_read(cluster):
    cluster.faults.kill_sync(["n1", "n2", "n3"])
    view = cluster.view()
    assert cards(view)["worker"][1] == "leases unknown"
    assert not cluster.graph("apps").graph["complete"]
    view.close()


@pytest.mark.parametrize("count", [0, 1, 5, 10, 11, pytest.param(150, marks=pytest.mark.slow)])
def test_the_picture_is_legible_and_keeps_an_app_in_trouble_in_sight(count):
    apps = {"a_role_with_a_long_name": gs.role(Holder, count, name="a lock whose name is long " * 4, ttl_s=60)}
    with gs.simulate(1, apps=apps, **SMALL) as cluster:
        cluster.sleep_sync(1)
        last = list(cluster.apps)[-1:]
        if last:
            cluster.faults.kill_sync(last)
        for view, layouts in ((cluster.view("apps"), ["wide", "narrow"]), (cluster.view(["apps", *BOARD]), ["row"])):
            view.refresh()
            assert view.error is None
            for layout in layouts:
                assert Reading(view, layout).illegible() == []
                assert set(last) <= {target[1] for target in view.picture["sketches"][layout]["targets"]}
            view.close()


@gs.service("philosopher")
class Philosopher:
    async def on_start(self):
        self.node.start(self.dine())

    async def dine(self):
        first, second = ["left", "right"][:: 1 if self.node.name == "guest1" else -1]
        async with self.node.db.lock(first):
            await asyncio.sleep(1)
            async with self.node.db.lock(second):
                pass


def test_a_deadlock_is_a_cycle_of_the_graph(cluster, tmp_path):
    graph = cluster.graph("apps")
    (lease,) = (name for name, kind in graph.nodes(data="kind") if kind == "lease")
    assert set(graph.edges) == {("lock printer", "holder1"), ("holder2", "lock printer"), (lease, "worker")}
    assert graph.nodes[lease]["keys"] == ["alive/worker"]
    nx.write_graphml(cluster.graph("apps", plain=True), tmp_path / "apps.graphml")
    with gs.simulate(1, apps={"guest": gs.role(Philosopher, 2)}, **SMALL) as dinner:
        dinner.sleep_sync(3)
        assert {name for name, _ in nx.find_cycle(dinner.graph("apps"))} == {
            "guest1",
            "guest2",
            "lock left",
            "lock right",
        }


def test_the_film_of_a_journal_takes_no_app_for_a_node(cluster):
    picture = film_of_journal(list(cluster.events)).frames[-1].picture
    assert [node["id"] for node in picture["nodes"]] == ["n1", "n2", "n3"]
    assert "app" in {line["topic"] for line in picture["ticker"]}


def test_the_replay_of_a_search_shows_the_paused_app():
    async def rest(cluster):
        await cluster.sleep(1)

    schedule = [gs.faults.Step(0.5, 5, "pause", {"node": "holder"})]
    view = gs.search_faults(1, rest, apps={"holder": Holder}, schedule=schedule, seeds=1, **SMALL).view()
    view.step(3)
    assert cards(view)["holder"][0] == "paused"
    assert "holder, apps.py" in view.picture["caption"]
    view.close()
