"""The live view of a user's protocol: what it draws, and its controls, compared with the cluster's real state."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, NotSupported
from gostore.sim.machines.errors import BrokenInvariant
from gostore.viz.debugger.widget import Debugger
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.live.sources.steering import parse_request
from tests.support.references import reference
from tests.support.view_controls import Copy, flights, labels, lines, roles, use, viewed

ELECTION = reference("12_raft_election", "Leader")


def test_an_election_shows_leader_terms_timers_and_message_types():
    cluster = gs.simulate(5, protocol=ELECTION, seed=1)
    with viewed(cluster) as view:
        view.step(1.2)
        leader = cluster.instances()["n1"].leader
        assert roles(view) == {leader: "leader"}
        assert set(labels(view, "current_term").values()) == {"1"}
        assert f"{leader}: current_term 0 → 1" in lines(view)
        assert not any("saved" in line for line in lines(view))
        timers = view.picture["motion"]["timers"]
        assert {name: {timer[0] for timer in timers[name]} for name in timers} == {
            name: {timer for timer, _ in driver.timers_left()} for name, driver in cluster.drivers().items()
        }
        types = [name for name, _ in view.picture["types"]]
        assert "RequestVote" in types
        assert types == Debugger(cluster.space_time()).document()["types"], "the same order gives the same colours"
        assert ">leader<" in view.svg()
        assert ">current_term 1<" in view.svg()
        json.dumps(view.picture, allow_nan=False)
        assert use(view, type="act", what="kill", node=leader) == ""
        assert roles(view) == {}, "a node that is down leads nothing"
        assert leader not in view.picture["motion"]["timers"]


def test_watching_does_not_change_the_run():
    def events(is_watched):
        with gs.simulate(3, protocol=ELECTION, seed=2) as cluster:
            cluster.watch_sync("message")
            view = cluster.view() if is_watched else None
            cluster.sleep_sync(2)
            if view is not None:
                time_s = cluster.sim.now
                view.pause()
                view.close()
                assert cluster.sim.now == time_s
            return [(event.node, event.kind, event.time_s) for event in cluster.events]

    assert events(is_watched=True) == events(is_watched=False)


def test_logs_are_aligned_and_show_what_is_committed():
    cluster = gs.simulate(3, protocol=reference("13_raft_replication", "Log"), seed=1)
    with viewed(cluster) as view:
        view.step(2)
        (leader,) = roles(view)
        cluster.ask_sync(leader, "append", "a")
        view.step(0.5)
        cluster.faults.isolate_sync(leader)
        use(view, type="request", node=leader, text="append b")
        view.step(0.1)
        (table,) = view.picture["logs"]
        for node, cells in table["rows"]:
            expected = [("a", True), ("b", False) if node == leader else None]
            assert [cell and (cell[1], cell[3]) for cell in cells[-2:]] == expected


def test_the_holder_of_a_lock_and_the_waiting_requests_are_shown():
    cluster = gs.simulate(3, protocol=reference("07_mutual_exclusion", "Turn"), seed=1)
    with viewed(cluster) as view:
        for node in ("n2", "n3"):
            use(view, type="request", node=node, text="enter")
            view.step(0.1)
        assert [node for node, role in roles(view).items() if role == "holds lock"] == ["n2"]
        assert [node["requests"] for node in view.picture["nodes"]] == [[], [], ["enter"]]
        use(view, type="request", node="n2", text="leave")
        view.step(0.1)
        assert [node for node, role in roles(view).items() if role == "holds lock"] == ["n3"]


@pytest.mark.parametrize("latency", [None, 0.05])
def test_a_message_can_be_opened_and_dropped_and_a_timer_expired(latency):
    cluster = gs.simulate(3, protocol=Copy, seed=1, latency=latency)
    with viewed(cluster) as view:
        assert "send a request" in use(view, type="clock", do="event")
        assert use(view, type="request", node="n1", text="write 7") == ""
        assert [(one["from"], one["to"], one["type"]) for one in flights(view)] == [("", "n1", "write")]
        view.next_event()
        doomed = next(one for one in flights(view) if one["to"] == "n2")
        assert doomed["content"] == "{'type': 'copy', 'value': 7}"
        assert use(view, type="drop", id=doomed["id"]) == ""
        assert [one["to"] for one in flights(view)] == ["n3"]
        assert "no longer in flight" in use(view, type="drop", id=doomed["id"])
        view.step(1)
        assert labels(view, "value") == {"n1": "7", "n2": "0", "n3": "7"}
        assert len(cluster.events.of_kind("drop")) == 1
        assert "no pending timer" in use(view, type="expire", node="n2", timer="reset")
        assert use(view, type="expire", node="n1", timer="reset") == ""
        assert labels(view, "value")["n1"] == "0"
        assert cluster.sim.now < 2
        assert asyncio._get_running_loop() is None, "a node's loop must not outlast the step"
        assert gs.replay(cluster.recording_sync(), Copy).outcome != "violated"


@pytest.mark.parametrize("channels", ["fifo", "reliable"])
def test_a_reliable_channel_shows_its_messages_and_loses_none(channels):
    with viewed(gs.simulate(2, protocol=Copy, seed=1, channels=channels)) as view:
        use(view, type="request", node="n1", text="write 7")
        view.next_event()
        (message,) = flights(view)
        assert not message["losable"]
        assert "lossy" in use(view, type="drop", id=message["id"])
        use(view, type="act", what="cut", node="n2")
        view.step(1)
        use(view, type="act", what="heal", node=None)
        view.next_event()
        assert labels(view, "value")["n2"] == "7"


def test_slow_motion_shows_every_message_in_flight():
    cluster = gs.simulate(3, protocol=ELECTION, seed=1)
    with viewed(cluster) as view:
        control, seen = view._controller.source.control(), set()
        while cluster.sim.now < 1.2:
            control.advance_in_slow_motion(0.1)
            seen |= {(one.sender, one.number) for one in control.in_flight()}
        received = {(event.data["from"], event.data["message"]) for event in cluster.events.of_kind("recv")}
        assert len(received) > 10
        assert received <= seen


def test_an_invariant_is_an_indicator_and_the_debugger_opens_at_the_moment():
    def values_are_small(nodes):
        return None if nodes["n2"].value < 5 else "n2 is too large"

    cluster = gs.simulate(2, protocol=Copy, seed=1)
    with viewed(cluster) as view:
        cluster.always(values_are_small)
        view.step(1)
        assert view.picture["invariants"] == [["values_are_small", "holds", ""]]
        use(view, type="request", node="n1", text="write 7")
        view.next_event()
        with pytest.raises(BrokenInvariant):
            view.next_event()
        assert view.picture["invariants"] == [["values_are_small", "violated", "n2 is too large"]]
        now, before = (
            view._controller.source.steering.debugger_at(time_s, "").document()["start"] for time_s in (None, 0.5)
        )
        rows = cluster.space_time().whole_run().rows
        assert (rows[now].node, rows[now].kind, rows[before].time_s < 0.5) == ("n2", "recv", True)
        assert use(view, type="debug", time_s=None) == ""
        assert "n2 is too large" in next(sent["html"] for sent in view.sent if sent["type"] == "debugger")
        use(view, type="act", what="kill", node="n2")
        assert view.picture["invariants"][0][1] == "inconclusive"


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.processes)])
def test_a_cluster_that_has_not_started_or_has_stopped_says_so(start):
    cluster = start(2, protocol=Copy)
    with contextlib.closing(cluster.view()) as view:
        is_started = view.picture["story"]["head"] != "The cluster has not been started."
        assert is_started == (start is gs.simulate), "a view starts a simulation, but no processes"
    with cluster:
        cluster.ask_sync("n1", "write", 3)
    with contextlib.closing(cluster.view()) as view:
        assert view.picture["story"]["head"] == "The cluster has stopped."
        assert view.picture["motion"]["timers"] == {}


def test_show_takes_names_or_a_function_and_refuses_a_typo():
    with gs.simulate(2, protocol=Copy, seed=1) as cluster:
        cluster.ask_sync("n1", "write", 3)
        with contextlib.closing(cluster.view(show=lambda node: {"state": "odd", "twice": 2 * node.value})) as view:
            assert (roles(view)["n1"], labels(view, "twice")["n1"]) == ("odd", "6")
        with pytest.raises(BadRequest, match="'valeu' does not exist; existing attributes: value"):
            cluster.view(show=["valeu"])
        with pytest.raises(BadRequest, match="AttributeError"):
            cluster.view(show=lambda node: node.missing)
        with pytest.raises(BadRequest, match="list of attribute names"):
            cluster.view(show=3)
        assert not cluster.has_invariants, "no view observes the cluster any more"


@pytest.mark.parametrize(
    ("text", "parsed"),
    [
        ("enter", ("enter", ())),
        ("put x 1", ("put", ("x", 1))),
        ("say 'a b' None", ("say", ("a b", None))),
        ('transfer({"n1": -1, "n2": 1})', ("transfer", ({"n1": -1, "n2": 1},))),
        ("read()", ("read", ())),
    ],
)
def test_a_request_is_written_as_words_or_as_a_call(text, parsed):
    assert parse_request(text) == parsed


@pytest.mark.parametrize("text", ["", "put(open('x'))", "put [1, 2]", "say 'a", "x" * 2000])
def test_an_unreadable_request_is_refused(text):
    with pytest.raises(BadRequest, match="cannot read"):
        parse_request(text)


@pytest.mark.processes
def test_a_node_may_change_while_the_view_of_real_processes_opens(monkeypatch):
    start = ProtocolWatch.start

    def start_and_write(watch):
        start(watch)
        watch.cluster.ask_sync("n1", "write", 7)

    monkeypatch.setattr(ProtocolWatch, "start", start_and_write)
    with viewed(gs.launch(1, protocol=Copy)) as view:
        assert labels(view, "value") == {"n1": "7"}


@pytest.mark.processes
@pytest.mark.parametrize("show", [None, lambda node: {"value": node.value}])
def test_real_processes_show_their_state_and_take_requests(show):
    with viewed(gs.launch(2, protocol=Copy), show=show) as view:
        view.receive({"type": "request", "node": "n1", "text": "write 7"})
        deadline_s = time.monotonic() + 60
        while "n2: value 0 → 7" not in lines(view) or not view.picture["types"]:
            assert time.monotonic() < deadline_s, lines(view)
            time.sleep(0.05)
        assert labels(view, "value")["n2"] == "7"
        assert view.picture["types"][0][0] == "copy"
        with pytest.raises(NotSupported, match=r"gs\.simulate"):
            view.next_event()
