"""A marker follows the data of a simulated store, and its updates leave the run as it is."""

from contextlib import closing

import gostore as gs
from gostore.viz.live.key_markers import file_mark, key_mark

PATH = "/notes/a.txt"


def updated_mark(cluster, view):
    """Update the marker as the view's thread does, and assert that this takes no virtual time."""
    before_s = cluster.sim.now
    mark = view._locator()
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


def test_a_run_is_the_same_however_often_its_marked_view_is_updated():
    def events_with(updates):
        with gs.simulate(4, seed=5) as cluster, closing(cluster.view()) as view:
            view._snapshots.stop()
            cluster.fs.write_sync(PATH, "first " * 10_000)
            view.show_file(PATH)
            cluster.faults.kill_sync("n4")
            for _ in range(4):
                for _ in range(updates):
                    view._refresh()
                cluster.sleep_sync(1)
            return cluster.sim.now, [(event.stamp, event.node, event.kind) for event in cluster.events]

    assert events_with(updates=0) == events_with(updates=2)
