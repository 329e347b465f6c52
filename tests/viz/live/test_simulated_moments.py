"""A view pictures a simulated store between its callbacks, and leaves the run as it is."""

import asyncio
from contextlib import ExitStack, closing

import pytest

import gostore as gs
from gostore.viz.live.control import simulated_moments
from gostore.viz.live.key_markers import file_mark, key_mark

PATH = "/notes/a.txt"


def updated_mark(cluster, view):
    """Update the marker as the view's thread does, and assert that this takes no virtual time."""
    before_s = cluster.sim.now
    view.pause()
    mark = view._controller.source.subject.mark
    assert cluster.sim.now == before_s
    return mark


def test_a_marker_follows_writes_and_repairs_without_advancing_the_simulation():
    with gs.simulate(5, seed=5) as cluster, closing(cluster.view()) as view:
        cluster.fs.write_sync(PATH, "first " * 10_000, via="n1")
        view.show_file(PATH)
        for content in ("small", "second " * 10_000):
            cluster.fs.write_sync(PATH, content, via="n1")
            cluster.sleep_sync(0.5)
            assert updated_mark(cluster, view) == file_mark(PATH, cluster.locate_file_sync(PATH))
        cluster.faults.kill_sync(updated_mark(cluster, view)["owners"][0])
        cluster.wait_settled_sync()
        assert updated_mark(cluster, view) == file_mark(PATH, cluster.locate_file_sync(PATH))

        view.show_key("a")
        cluster.faults.kill_sync(updated_mark(cluster, view)["owners"][0])
        cluster.wait_settled_sync()
        assert updated_mark(cluster, view) == key_mark("a", cluster.locate_sync("a"))


@pytest.fixture
def store():
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.fs.write_sync(PATH, "first " * 3000)
        cluster.wait_settled_sync()
        with closing(cluster.view()) as view:
            pictures = []
            view.observe(lambda change: pictures.append(change.new), "picture")
            yield cluster, view, pictures


@pytest.mark.parametrize(
    "policy", ["raft", *(pytest.param(p, marks=pytest.mark.slow) for p in ("primary_backup", "quorum"))]
)
def test_views_change_neither_the_run_nor_its_hash(policy):
    async def scene(cluster):
        await cluster.faults.busy("n1", 0.001)  # Such a node draws a random wait whenever its work is interrupted.
        await asyncio.gather(*(cluster.db.set("c", "x", number) for number in range(5)))
        await cluster.faults.isolate("n4")
        await cluster.sleep(3)

    def run_with(views):
        with gs.simulate(4, seed=5, db={"shards": 2, "replication": policy}) as cluster, ExitStack() as stack:
            cluster.db.create_container_sync("c")
            cluster.fs.write_sync(PATH, "first " * 3000)
            for _ in range(views):
                view = stack.enter_context(closing(cluster.view()))
                view.show_key("x", "c")
                view.show_file(PATH)
                view.follow("x")
                view.observe(lambda _: cluster.graph("replicas"), "picture")
            cluster.run(scene(cluster))
            return cluster.sim.now, cluster.sim.callbacks, cluster.sim.trace.sha256

    assert run_with(views=0) == run_with(views=2)


def test_a_partition_within_one_call_is_pictured_while_it_lasts(store):
    cluster, _, pictures = store
    begin_s = cluster.sim.now
    cluster.perform_sync([(1.0, "isolate", "n3"), (5.0, "heal")])
    during = [picture for picture in pictures if 1.001 < picture["time_s"] - begin_s < 4.999]
    assert len(during) > 1
    assert all(picture["links"] and picture["story"]["head"].startswith("Network partition") for picture in during)


def test_each_write_to_a_followed_key_has_a_picture_until_the_budget_is_spent(store, monkeypatch):
    async def write(count):
        for number in range(count):
            await cluster.db.set("c", "x", number)

    monkeypatch.setattr(simulated_moments, "TOKENS_PER_REAL_S", 0.0)
    monkeypatch.setitem(simulated_moments.RESERVES, "write", simulated_moments.TOKENS_MAX - 30)
    cluster, view, pictures = store
    view.follow("x")
    view._controller.refresher.snapshots.stop()
    pictures.clear()
    cluster.run(write(5))
    assert len(pictures) == 5
    cluster.run(write(100))
    assert len(pictures) < 20
    cluster.faults.kill_sync("n1")
    assert "n1 was killed." in pictures[-1]["story"]["more"]


def test_an_observer_of_the_picture_may_call_the_cluster_and_may_fail(store):
    def read(_):
        contents.append(cluster.fs.read_sync(PATH))
        raise ValueError("a mistake of the user's")

    cluster, view, _ = store
    contents = []
    view.observe(read, "picture")
    cluster.perform_sync([(0.5, "delay", 0.001), (1.0, "heal")])
    view.unobserve(read, "picture")
    assert contents[0] == b"first " * 3000


@pytest.mark.parametrize("order", [1, -1])
def test_two_traits_that_are_set_together_both_take_effect(store, order):
    _, view, _ = store
    with view.hold_trait_notifications():
        for trait, value in [("open_row", "members"), ("selection", PATH)][::order]:
            setattr(view, trait, value)
    table = view.picture["table"]
    assert (view.open_row, view.selection) == (table["open"], table["selection"]) == ("members", PATH)
