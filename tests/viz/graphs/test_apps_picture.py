"""The apps in the default view, on a board and as a graph."""

import asyncio
from contextlib import closing, suppress

import networkx as nx
import pytest

import gostore as gs
from gostore.viz.live.journal_film import film_of_journal
from tests.support.apps import TTL_S, Holder, Registrant, wait_for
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
    assert view.picture["story"]["head"] == "holder1 is paused, worker was killed, holder2 is cut off."
    assert "all healthy" in view.picture["story"]["more"]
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


def test_a_restarted_app_waits_behind_its_ended_process_and_is_in_no_cycle(cluster):
    cluster.faults.kill_sync(["holder1", "worker"])
    cluster.faults.restart_sync(["holder1", "worker"])
    cluster.sleep_sync(TTL_S / 4)
    with closing(cluster.view()) as view:
        assert cards(view)["holder1"][1] == "awaits the lock printer; its ended process still holds the lock printer"
    graph = cluster.graph("apps")
    assert nx.is_directed_acyclic_graph(graph)
    assert list(graph.successors("lock printer")) == ["ended process of holder1"]


@gs.service("fragile")
class Fragile:
    async def on_start(self):
        await self.node.db.create_container("runs")
        await self.node.db.add("runs", "count", 1)
        if await self.node.db.get("runs", "count") > 1:
            raise ValueError("no second start")


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_a_crashed_app_has_its_error_and_its_line_on_its_card(start):
    async def has_started(cluster):
        return await cluster.db.containers() and await cluster.db.get("runs", "count", default=0)

    with start(1, apps={"fragile": Fragile}, **SMALL) as cluster, closing(cluster.view()) as view:
        cluster.eventually_sync(has_started)
        cluster.faults.kill_sync("fragile")
        with suppress(gs.GoStoreError):
            cluster.faults.restart_sync("fragile")
        cluster.eventually_sync(lambda _: cluster.state_of("fragile") == "crashed")
        cluster.node_failures()
        view.still()
        (row,) = view.picture["apps"]["rows"]
        assert view.picture["story"]["head"] == "fragile has crashed."
        assert 'raise ValueError("no second start")' in row["details"]


@pytest.mark.slow
def test_the_last_picture_has_an_app_that_has_just_resumed():
    async def holds(cluster):
        return bool((await cluster.snapshot())["apps"][0]["locks"])

    with gs.launch(1, apps={"holder": Holder}, **SMALL) as cluster:
        board = cluster.view(["apps"])
        cluster.run(wait_for(cluster, holds, True))
        cluster.faults.pause_sync("holder")
        cluster.run(wait_for(cluster, holds, False))
        cluster.faults.resume_sync("holder")
    assert board.graph.nodes["holder"]["state"] == "running"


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
