"""Going back in the live view, continuing from there, and restarting with a redefined class."""

from __future__ import annotations

import gc
import random
import sys
import weakref

import networkx as nx
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, NotSupported, Unavailable
from gostore.sim.machines.errors import BrokenInvariant
from gostore.viz.live.sources.steering import FailedCheck
from tests.support.view_controls import Copy, flights, labels, notices, use, viewed


class Chatter:
    """Its state depends on the order of all its inputs."""

    def on_start(self):
        self.digest = self.me.random.randrange(1000)
        self.me.timer("talk", 0.05)

    def on_timer(self, name):
        for peer in self.me.peers:
            self.me.send(peer, self.digest)
        self.me.timer("talk", 0.05)

    def on_message(self, sender, message):
        self.digest = (31 * self.digest + message) % 1_000_003

    def on_request(self, request):
        self.on_message(None, request.args[0])
        self.me.save(self.digest)
        request.reply()


def moment(view):
    running = {node["id"]: node["values"] for node in view.picture["nodes"] if node["look"] != "gone"}
    return running, sorted(one["id"] for one in flights(view))


def interfere(view, rng):
    node = rng.choice(["n0", "n1", "n2"])
    controls = [
        {"type": "act", "what": rng.choice(["kill", "restart", "cut", "heal"]), "node": node},
        {"type": "request", "node": node, "text": "add 5"},
        {"type": "expire", "node": node, "timer": "talk"},
        {"type": "link", "a": "n0", "b": "n1", "up": rng.random() < 0.5},
        *({"type": "drop", "id": one["id"]} for one in flights(view)[:2]),
    ]
    view.receive(rng.choice(controls))


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in range(1, 5))])
@pytest.mark.parametrize("latency", [None, 0.05])
@pytest.mark.parametrize("channels", ["lossy", "fifo", "synchronous"])
def test_an_earlier_step_looks_as_it_did(channels, latency, seed):
    rng, seen = random.Random(seed), {}
    with viewed(gs.simulate(Chatter, nx.cycle_graph(4), seed=seed, channels=channels, latency=latency)) as view:
        for _ in range(40):
            if rng.random() < 0.4:
                interfere(view, rng)
            before = view.picture["cursor"]["step"]
            view.next_event()
            if view.picture["cursor"]["step"] != before:
                seen[view.picture["cursor"]["step"]] = moment(view)
        for step in rng.sample(list(seen)[:-1], 8):
            view.go_to(step)
            assert (view.picture["cursor"]["step"], moment(view)) == (step, seen[step])


def test_a_run_with_random_faults_and_new_nodes_repeats():
    cluster = gs.simulate(Chatter, 3, seed=3)
    with viewed(cluster) as view:
        cluster.ask_sync("n1", "add", 1)
        cluster.random_faults_sync(4)
        cluster.add_node_sync()
        cluster.faults.partition_sync(["n1"], one_way=True)
        cluster.faults.heal_sync(cluster.faults.loss_sync(0.5, source="n2"))
        cluster.remove_node_sync("n2")
        view.step(0.2)
        view.next_event()
        before = moment(view)
        view.next_event()
        view.back()
        assert moment(view) == before


def test_another_message_can_be_dropped_in_a_new_run():
    cluster = gs.simulate(Copy, 3, seed=1)

    def drop(receiver):
        assert use(view, type="drop", id=next(one["id"] for one in flights(view) if one["to"] == receiver)) == ""

    with viewed(cluster) as view:
        use(view, type="request", node="n1", text="write 7")
        view.next_event()
        drop("n2")
        view.back()
        assert (len(flights(view)), notices(view)) == (2, ["past"])
        view.go_to()
        view.step(1)
        view.back()
        drop("n3")
        view.step(1)
        branch = view.cluster
        assert (labels(view, "value"), notices(view)) == ({"n1": "7", "n2": "7", "n3": "0"}, ["other"])
        assert [node.value for node in cluster.instances().values()] == [7, 0, 7]
        view.back()
        assert len(flights(view)) == 2
        assert use(view, type="original") == ""
        assert view.cluster is cluster
        assert not branch.snapshot_sync()["running"]


def test_the_view_and_the_debugger_share_the_cursor():
    cluster = gs.simulate(Chatter, 3, seed=1)
    with viewed(cluster) as view:
        cluster.ask_sync("n1", "add", 1)
        cluster.faults.restart_sync("n2")
        view.step(0.2)
        view.go_to(12)
        row = (
            cluster.space_time()
            .whole_run()
            .rows[view._controller.source.steering.debugger_at(None, "").document()["start"]]
        )
        assert (row.step, row.time_s) == (12, view.cluster.sim.now)
        use(view, type="debugged", step=7)
        assert view.picture["cursor"]["step"] == 7
        view.step(10)
        assert view.cluster is cluster


def test_a_violation_can_be_rewound_and_stops_the_new_run_too():
    cluster = gs.simulate(Copy, 2, seed=1)
    with viewed(cluster) as view:
        cluster.always(lambda nodes: nodes["n2"].value < 5)
        use(view, type="request", node="n1", text="write 7")
        for _ in range(2):
            with pytest.raises(BrokenInvariant):
                view.step(1)
            view.back()
            assert view.picture["invariants"][0][1] == "holds"
            use(view, type="branch")


def test_a_run_that_does_not_repeat_is_refused():
    cluster = gs.simulate(Chatter, 2, seed=1)
    with viewed(cluster) as view:
        cluster.instances()["n1"].digest += 1
        view.step(0.2)
        with pytest.raises(NotSupported):
            view.back()
        with pytest.raises(BadRequest):
            view.back(-1)
        assert view.cluster is cluster


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.processes)])
def test_a_redefined_class_is_reported_and_restarted(start, monkeypatch):
    cluster = start({"copy": gs.role(Copy, 2)})
    with viewed(cluster) as view:
        monkeypatch.setattr(sys.modules[Copy.__module__], "Copy", Chatter)
        view._controller.refresher._on_cell()
        view._controller.source.show_now()
        assert notices(view) == ["outdated"]
        view.restart()
        restarted = view.cluster
        assert (notices(view), view.picture["columns"]) == (["other"], ["digest"])
        cluster.ask_sync("copy1", "write", 1)
        view._controller.source.tick()
        assert view.cluster is cluster, "the view follows the cluster that the user's code drives"
        with (
            view._controller.source.exclusive()
        ):  # If the view's own thread has ticked first, it may still be stopping the restart.
            assert not restarted.snapshot_sync()["running"]


def test_a_failed_check_that_does_not_repeat_opens_in_the_debugger():
    cluster = gs.simulate(Copy, 2)
    with viewed(cluster) as view:
        cluster.ask_sync("n1", "write", 1)
        view._controller.source.steering.follow_grade(
            "Copy", FailedCheck("copies", lambda: (None, cluster.space_time().debugger)), restart=False
        )
        assert notices(view) == ["check"]
        assert use(view, type="check") == ""
        assert "debugger" in [message["type"] for message in view.sent]
        assert view.cluster is cluster


def test_a_restart_repeats_what_preceded_the_view():
    with gs.simulate(Copy, 3, seed=1) as cluster:
        cluster.faults.isolate_sync("n3")
        cluster.ask_sync("n1", "write", 4)
        cluster.sleep_sync(1)
        view = cluster.view()
        view.step(10)
        view.restart()
        assert labels(view, "value") == {"n1": "4", "n2": "4", "n3": "0"}
        view.close()
        with pytest.raises(Unavailable):
            view.step()


@pytest.mark.parametrize("opened", ["view", "debugger", "diagram"])
def test_closing_frees_the_cluster(opened, capsys):
    cluster = gs.simulate(Copy, 2).start_sync()
    cluster.ask_sync("n1", "write", 1)
    widget = cluster.view() if opened == "view" else cluster.space_time()
    if opened == "debugger":
        widget = widget.debugger()
    widget._ipython_display_()
    references = weakref.ref(cluster), weakref.ref(cluster.events)
    widget.close()
    cluster.stop_sync()
    del cluster
    if opened == "diagram":
        del widget
    with gs.simulate(Copy, 1) as later:  # the runtime keeps the node that ran last
        later.ask_sync("n1", "write", 1)
    gc.collect()
    assert [reference() for reference in references] == [None, None]
