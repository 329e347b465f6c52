"""The main view, the board, the pictures and the drawing of vertices tell the same about nodes and zones."""

from contextlib import ExitStack, closing

import pytest

import gostore as gs
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.status.headline import story_of
from gostore.viz.status.node_names import brief_zones
from gostore.viz.status.state import moment_of
from gostore.viz.stills.svg import svg_of

KINDS = ("ring", "replicas", "gossip")


def moment(zones=(), **nodes):
    """Return a cluster of six nodes, of which the given ones have further fields."""
    entries = [{"name": f"n{number}", "state": "online"} for number in range(1, 7)]
    for number, entry in enumerate(entries):
        entry |= nodes.get(entry["name"], {}) | ({"zone": zones[number % len(zones)]} if zones else {})
    return moment_of({"name": "gostore", "master": "n2", "nodes": entries})


DOWN = {"alive": False, "state": "offline"}
PAUSED = {"paused": True}
FROZEN = {"stale": True, "state": "offline", "life": "running"}


@pytest.mark.parametrize(
    ("zones", "nodes", "head"),
    [
        ((), {"n1": DOWN, "n4": DOWN}, "n1 and n4 are down."),
        ("abc", {"n1": DOWN}, "n1 is down."),
        ("abc", {"n1": DOWN, "n4": PAUSED}, "n1 is down, n4 is paused."),
        ("abc", {"n1": DOWN, "n4": DOWN, "n3": PAUSED}, "Zone a is down, n3 is paused."),
        ("abc", {"n1": DOWN, "n4": DOWN, "n3": PAUSED, "n6": PAUSED}, "Zone a is down, zone c is paused."),
        ("abc", dict.fromkeys(["n1", "n3", "n4", "n6"], DOWN), "Zones a and c are down."),
        ("abc", {"n1": FROZEN, "n4": FROZEN}, "Zone a is not answering."),
        ("abcdef", {"n1": DOWN}, "n1 is down."),
    ],
)
def test_a_zone_stands_for_its_nodes_only_if_they_share_their_fate(zones, nodes, head):
    assert story_of(moment(zones, **nodes))["head"] == head


def test_the_zone_of_a_single_node_and_a_silent_zone_are_named_below_the_headline():
    assert "Zone a consists of n1." in story_of(moment("abcdef", n1=DOWN))["more"]
    silent = moment("abc", n1={"stale": True}, n4={"stale": True})
    assert story_of(silent)["more"].startswith("Zone a is not answering.")


def test_a_frozen_node_is_not_called_joining_anywhere():
    picture = cluster_picture(ClusterGraph(moment(n1=FROZEN).snapshot))
    assert picture["nodes"][0]["state"] == "not answering"
    assert "joining" not in repr(picture)
    assert ">not answering</text>" in svg_of(picture)
    assert story_of(moment(), moment(n1=FROZEN))["head"] == "n1 is back."
    assert moment(n1=FROZEN | {"stale": False}).states["n1"] == "joining"


def test_a_failover_is_not_complete_while_a_paused_node_is_unnoticed():
    assert "Failover is complete" in story_of(moment(n1=DOWN))["more"]
    assert "Failover is complete" not in story_of(moment(n1=DOWN, n3=PAUSED))["more"]


def test_dead_and_paused_voters_are_both_named_as_those_that_can_restore_a_quorum():
    group = {"name": "shard 0", "voters": ["n1", "n2", "n3"], "leader": "n1", "state": "ok"}
    for second in (DOWN, PAUSED):
        snapshot = {**moment(n1=DOWN, n3=second).snapshot, "groups": [group]}
        assert "one of n1 and n3 must return" in story_of(moment_of(snapshot))["head"]


def test_the_order_of_two_faults_is_told_unless_they_strike_together():
    with gs.simulate(5, seed=1, db={"shards": 1}) as cluster, closing(cluster.view(["ring"])) as board:
        cluster.faults.pause_sync(["n4", "n5"])
        cluster.sleep_sync(2)
        board.refresh()
        assert "first" not in board.picture["story"]["more"]
        cluster.faults.kill_sync("n2")
        board.refresh()
        assert "n4 and n5 failed first." in board.picture["story"]["more"]


def test_a_return_is_told_beside_another_fault():
    story = story_of(moment(n1=DOWN), moment(n1=DOWN, n3=DOWN))
    assert (story["head"], story["more"].startswith("n3 is back. ")) == ("n1 is down.", True)
    assert story_of(moment(), moment(n3=DOWN))["head"] == "n3 is back."


def test_brief_names_keep_what_differs():
    assert list(brief_zones(["10.77.7.1", "10.77.7.12"]).values()) == ["…1", "…12"]
    assert list(brief_zones(["rack-1", "rack-2"]).values()) == ["rack-1", "rack-2"]


def open_views(stack, cluster):
    views = [cluster.view(), cluster.view(KINDS), cluster.view("ring", layout="auto"), *map(cluster.view, KINDS)]
    return [stack.enter_context(closing(view)) for view in views]


def stories_of(views):
    views[0].step(0.1)
    for view in views[1:]:
        view.refresh()
    return [" ".join(view.picture["story"].values()) for view in views]


@pytest.mark.slow
def test_all_views_word_a_removal_alike():
    with gs.simulate(4, seed=1, db={"shards": 1}) as cluster, ExitStack() as stack:
        views = open_views(stack, cluster)
        cluster.remove_node_sync("n4")
        cluster.wait_settled_sync()
        assert [story.count("n4 was removed") for story in stories_of(views)[:5]] == [1] * 5


@pytest.mark.slow
@pytest.mark.parametrize("word", ["down", "paused", "cut off"])
def test_all_views_name_a_lost_zone(word):
    with gs.simulate(6, seed=1, zones=["10.77.7.1", "b", "c"], db={"shards": 1}) as cluster, ExitStack() as stack:
        views = open_views(stack, cluster)
        lost = cluster.nodes_in("10.77.7.1")
        if word == "cut off":
            cluster.faults.partition_sync(lost, [name for name in cluster.nodes if name not in lost])
        else:
            (cluster.faults.kill_sync if word == "down" else cluster.faults.pause_sync)(lost)
        cluster.sleep_sync(6)
        stories = stories_of(views)
        assert [story for story in stories if f"one 10.77.7.1 is {word}" not in story] == []
        assert "10.77" not in repr([view.still() for view in views])


def test_the_main_view_shows_each_nodes_zone_and_why_a_walk_skips_one():
    with gs.simulate(4, seed=1, zones=["a", "<b>"], db={"shards": 1}) as cluster, closing(cluster.view()) as view:
        assert {node["id"]: dict(node["facts"])["zone"] for node in view.picture["nodes"]} == cluster.zones
        assert "zone a: n1, n3; zone &lt;b&gt;: n2, n4" in view.still()._svg
        assert view.svg().count(">&lt;b&gt;<") == 2
    with gs.simulate(6, seed=1, zones=3, db={"shards": 1}) as cluster, closing(cluster.view()) as view:
        marks = []
        for number in range(6):
            view.show_key(f"key{number}")
            marks.append(view.picture["mark"])
        passes_a_node = [bool({stop[1] for stop in mark["walk"]["stops"]} - set(mark["owners"])) for mark in marks]
        assert ["skipped, because" in mark["words"] for mark in marks] == passes_a_node
        assert any(passes_a_node)
