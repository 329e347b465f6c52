"""The picture of the gossip: its timeline, its folded hops, its expiry, and the beliefs that it shows without news."""

import math
import os
import random
import re
import signal
import time
from contextlib import ExitStack, closing, nullcontext
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.clusters import event_feed
from gostore.clusters.journal.event_clock import EventClock
from gostore.common.hlc import stamp_wall_ms
from gostore.common.system.platforms import machine_time_s
from gostore.viz.graphs.layouts import drawing_of
from gostore.viz.graphs.sketch import Sketch
from gostore.viz.live.sources import panes
from tests.support.gossip_oracle import TIME, LoopTimes, check_durations, check_gossip, take_timeline
from tests.support.seeds import in_tiers
from tests.support.sketch_reader import Reading

PANE_SIZES = ((288, 322), (296, 322), (444, 322))
AGREEMENT_S = 120


class Watch:
    """A cluster, its view of the gossip, and the times of its events."""

    def __init__(self, stack, cluster):
        self.cluster = stack.enter_context(cluster)
        self.times = LoopTimes(self.cluster)
        self.view = stack.enter_context(closing(self.cluster.view("gossip", update_s=3600)))

    def readings(self):
        """Read the picture alone and as a pane, in each size."""
        scene = self.view._controller.source.scene()
        drawing = drawing_of(scene)
        panes = {}
        for size in PANE_SIZES:
            sketch = Sketch(*size, is_pane=True)
            drawing.draw(sketch)
            panes[size] = sketch.to_picture() | {"steps": len(scene.rumour.arrivals) if scene.rumour else 0}
        board = SimpleNamespace(picture={"sketches": panes, "story": dict(enumerate(drawing.answer))})
        return [Reading(self.view, "wide"), Reading(self.view, "narrow"), *(Reading(board, size) for size in panes)]

    def check(self, faults=None, earlier=None):
        """Check the durations of all sizes and, with the words for the ``faults``, all else. Return the wide one."""
        self.view.refresh()
        assert self.view.error is None
        for reading in self.readings():
            assert reading.illegible() == []
            check_durations(reading, self.times)
        if faults is not None:
            snapshot = self.cluster.snapshot_sync()
            nodes = {node["name"]: node["state"] for node in snapshot["nodes"]}
            now = SimpleNamespace(snapshot=snapshot, nodes=nodes, faults=faults, events=list(self.cluster.events))
            for reading in self.readings():
                reading.story = re.sub(r"[^.]*\bclock\b[^.]*\.", "", reading.story)
                check_gossip(reading, now, SimpleNamespace(nodes=nodes, faults=earlier or {}))
        return Reading(self.view, "wide")

    def events(self):
        """Return the timeline's events, with "N" for each node that only suspects or hears."""
        _, rows = take_timeline(self.check())
        return [re.sub(r"^n\d+ (suspects|is the)", r"N \1", row[1].words) for row in rows]

    def master(self):
        return self.cluster.snapshot_sync()["master"]


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def watch(stack):
    return lambda nodes, seed=1, **more: Watch(
        stack, gs.simulate(nodes, seed=seed, latency=0.004, db={"shards": 1}, **more)
    )


def test_the_timeline_leads_from_the_masters_crash_to_the_last_node_and_back(watch):
    one = watch(5)
    old = one.master()
    one.cluster.faults.kill_sync(old)
    one.cluster.sleep_sync(4)
    new = one.master()
    assert one.events() == [
        f"master {old} crashes",
        f"N suspects {old} first",
        f"{new} is elected master",
        f"{new} declares {old} offline",
        "N is the last to hear",
    ]
    reading = one.check({old: "down"})
    assert reading.story.startswith(f"{old} is down. {new} has replaced {old} as the master.")
    assert [len(row) for row in take_timeline(reading)[1]] == [2, 3, 3, 3, 3]
    assert one.readings()[-1].story.startswith(f"{new} has replaced")
    one.cluster.faults.restart_sync(old)
    one.cluster.sleep_sync(2)
    assert one.events() == [f"{old} starts", f"{new} declares {old} online", "N is the last to hear"]
    assert one.check({}, earlier={old: "down"}).story.startswith(f"{old} is back.")


def test_the_timeline_begins_with_the_fault_that_has_silenced_the_node(watch):
    one = watch(4)
    faults = one.cluster.faults
    faults.pause_sync("n3")
    faults.resume_sync("n3")
    one.cluster.sleep_sync(0.5)
    faults.isolate_sync("n3")
    one.cluster.sleep_sync(0.5)
    faults.skew_sync("n3", 5)
    faults.kill_sync("n3")
    one.cluster.sleep_sync(4)
    assert one.events()[0] == "n3 is cut off"


def test_overlapping_faults_have_a_row_each_and_a_paused_node_does_not_run(watch):
    one = watch(5)
    one.cluster.faults.kill_sync("n4")
    one.cluster.sleep_sync(0.5)
    one.cluster.faults.pause_sync("n5")
    one.cluster.sleep_sync(5)
    assert one.events()[:2] == ["n4 crashes", "n5 is paused"]
    reading = one.check({"n4": "down", "n5": "paused"})
    assert "All 3 running nodes" in reading.story
    assert "Other news: n4 is offline." in one.readings()[-1].story


def test_a_lost_zone_is_one_cause(watch):
    one = watch(6, zones=3)
    victims = one.cluster.nodes_in("z2")
    one.cluster.faults.kill_sync(victims)
    one.cluster.sleep_sync(5)
    assert one.events()[0] == "zone z2 crashes"
    assert {"down", *victims} <= set(one.check().words)


@pytest.mark.parametrize("seed", in_tiers([0], 6, 24))
def test_all_durations_are_the_simulations_under_skews_and_overlapping_faults(watch, seed):
    rng = random.Random(seed)
    one = watch((4, 5, 7, 9)[seed % 4], seed)
    cluster = one.cluster
    for name in rng.sample(list(cluster.nodes), 2):
        cluster.faults.skew_sync(name, rng.choice([-300, -20, 0.3, 30, 300]), rng.choice([0, 0.2]))
    victims = list(dict.fromkeys([one.master(), *rng.sample(list(cluster.nodes), 2)][seed % 2 :]))
    recoveries = []
    for name in victims[: min(2, (len(cluster.nodes) - 1) // 2)]:
        fail, recover = rng.choice([("kill", "restart"), ("pause", "resume"), ("isolate", "heal")])
        fault = getattr(cluster.faults, f"{fail}_sync")(name)
        recoveries.append((getattr(cluster.faults, f"{recover}_sync"), fault if recover == "heal" else name))
        cluster.sleep_sync(rng.choice([0.001, 0.4, 1.5]))
        one.check()
    cluster.sleep_sync(6)
    assert re.search("crash|paused|cut off", one.events()[0])
    for recover, subject in recoveries:
        recover(subject)
        cluster.sleep_sync(4)
        assert re.search("starts|resumes|heals", one.events()[0])


def test_a_duration_that_contains_the_skew_is_caught(watch, monkeypatch):
    one = watch(4)
    one.cluster.faults.kill_sync("n3")
    one.cluster.faults.skew_sync("n2", 0.05)
    one.cluster.sleep_sync(4)
    one.check()

    def between_stamps(self, first, second):
        return (stamp_wall_ms(second.stamp) - stamp_wall_ms(first.stamp)) / 1000

    monkeypatch.setattr(EventClock, "between", between_stamps)
    with pytest.raises(AssertionError, match="wrong duration"):
        one.check()


def test_news_ages_and_gives_way_to_the_beliefs_of_both_sides(watch, monkeypatch):
    monkeypatch.setattr(panes, "NEWS_S", 15)
    one = watch(5)
    master = one.master()
    one.cluster.faults.partition_sync(["n4", "n5"])
    cut = dict.fromkeys(["n4", "n5"], "cut off")
    one.cluster.sleep_sync(14)
    assert "timeline (10 s ago)" in one.check(cut).words
    assert one.events()[0] == "n4 and n5 are cut off"
    one.cluster.sleep_sync(6)
    reading = one.check(cut)
    assert f"No news is spreading. {master} is the master." in reading.story
    assert "n4 and n5 believe each other to be alive, but not n1, n2 and n3." in reading.words
    one.view.follow_rumour()
    assert one.check().story.startswith("In the past: ")


@pytest.mark.parametrize("nodes", [3, 9, *(pytest.param(count, marks=pytest.mark.slow) for count in (8, 12, 30))])
def test_each_size_is_true_and_legible_and_lets_the_user_select_every_node(watch, nodes):
    one = watch(nodes)
    one.cluster.faults.heal_sync()
    assert f"All {nodes} nodes believe each other to be alive." in one.check({}).words
    victims = list(one.cluster.nodes)[-2 if nodes > 3 else -1 :]
    for name in victims:
        one.cluster.faults.kill_sync(name)
    for wait_s in (0.8, 5):
        one.cluster.sleep_sync(wait_s)
        reading = one.check(dict.fromkeys(victims, "down"))
        assert all(
            {target[1] for target in size.layout["targets"]} == set(one.cluster.nodes) for size in one.readings()
        )
    assert ("nodes that have heard" in reading.words) == (nodes - len(victims) >= 8)
    assert nodes < 30 or any(words.startswith("hops ") for words in one.readings()[2].words)


def test_a_board_shows_a_chosen_rumour_until_there_is_news(watch, stack):
    cluster = watch(4).cluster
    board = stack.enter_context(closing(cluster.view(["ring", "gossip"], update_s=3600)))
    cluster.faults.kill_sync("n3")
    cluster.sleep_sync(4)
    assert board.follow_rumour("n2", "online").news == "n2 is online"
    assert "n2 is online" in Reading(board, "row").words
    cluster.faults.restart_sync("n3")
    cluster.sleep_sync(2)
    board.refresh()
    assert "n3 is online" in Reading(board, "row").words


def eventually(check):
    """Repeat a check of real nodes until it passes."""
    deadline_s = time.monotonic() + AGREEMENT_S
    while time.monotonic() < deadline_s:
        try:
            return check()
        except AssertionError, ValueError:
            time.sleep(0.2)
    return check()


@pytest.mark.slow
@pytest.mark.processes
def test_real_nodes_have_true_durations_unless_a_program_has_another_clock(stack, monkeypatch):
    monkeypatch.setattr(panes, "NEWS_S", math.inf)
    one = Watch(stack, gs.launch(5, db={"shards": 1}, timeout_s=120))
    cluster = one.cluster
    local = Watch(stack, nullcontext(stack.enter_context(gs.connect(cluster.path)).cluster))
    assert local.cluster.shares_clock
    with monkeypatch.context() as patch:  # This program's machine has been up for an hour longer.
        patch.setattr(event_feed, "machine_time_s", lambda: machine_time_s() + 3600)
        remote = stack.enter_context(gs.connect(cluster.path))
        assert not remote.cluster.shares_clock
    untimed, main = (stack.enter_context(closing(view)) for view in (remote.view("gossip"), remote.view()))
    old = one.master()
    cluster.faults.kill_sync(old)
    cluster.wait_state_sync(old, "offline", 120)

    def check_crash():
        events = one.events()
        assert (events[0], events[-1]) == (f"master {old} crashes", "N is the last to hear")
        untimed.refresh()
        reading = Reading(untimed)
        assert {"order of events", f"{old} is offline", "hop 1"} <= set(reading.words)
        assert not re.search(TIME, re.sub(rf"\({TIME}\)", "", reading.rest()))  # A node's own wait is in brackets.
        assert local.events()[-1] == "N is the last to hear"

    eventually(check_crash)
    main.follow_rumour()
    assert not re.search(TIME, str(main.walkthrough))
    main.follow_write("/followed.txt", b"text")
    *others, last = (step["time"] for step in main.walkthrough["steps"])
    assert not any(others)
    assert f"after {last}" in main.walkthrough["note"]

    victim = next(name for name in cluster.nodes if name not in (old, one.master()))
    os.kill(cluster.nodes[victim].pid, signal.SIGKILL)  # No event announces this crash.
    cluster.wait_state_sync(victim, "offline", 120)

    def check_unannounced_crash():
        assert one.events()[0] == f"N suspects {victim} first"

    eventually(check_unannounced_crash)
