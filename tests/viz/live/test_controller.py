"""The live view of a simulated store: its clock, its buttons without threads, and what its pictures claim."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, NotSupported
from gostore.viz.live.control import simulation_clock
from gostore.viz.live.control.simulation_clock import SimulationClock
from gostore.viz.live.event_downsampling import Sampler
from gostore.viz.live.journal_film import film_of_journal
from gostore.viz.live.key_markers import file_mark, shown_mark


@pytest.fixture
def cluster() -> Iterator[Any]:
    with gs.simulate(5, seed=7, db={"shards": 4}) as simulated:
        simulated.wait_settled_sync()
        yield simulated


@pytest.fixture
def view(cluster: Any) -> Iterator[Any]:
    shown = cluster.view()
    yield shown
    shown.close()


def test_all_controls_work_without_starting_a_thread(cluster: Any, view: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threading.Thread, "start", lambda _: pytest.fail("a browser cannot start a thread"))
    assert view.picture["status"] == "paused"
    before_s = cluster.sim.now
    view.receive({"type": "act", "what": "kill", "node": "n2"})
    view.receive({"type": "clock", "do": "speed", "speed": 50})
    view.receive({"type": "clock", "do": "step"})
    assert cluster.sim.now - before_s == pytest.approx(5, abs=0.01)
    view.receive({"type": "follow", "what": "rumour", "node": "n2"})
    assert view.walkthrough["title"] == "Which nodes know that n2 is offline?"
    view.receive({"type": "follow", "what": "write", "text": ""})
    assert view.walkthrough["steps"][-1]["label"] == "Acknowledgement"
    view.receive({"type": "follow", "what": "nothing"})
    assert view.walkthrough == {}


def test_a_rumour_is_laid_out_by_hop(cluster: Any, view: Any) -> None:
    cluster.faults.kill_sync("n2")
    cluster.wait_state_sync("n2", "offline")
    view.step(2)
    rumour, places = view.follow_rumour("n2", "offline"), view.walkthrough["places"]
    rows = sorted({y for _, y in places.values()})
    assert len(rows) == len(view.walkthrough["rows"])
    assert places["n2"][1] == rows[-1]
    for source, target in rumour.graph().edges:
        assert rows.index(places[target][1]) == rows.index(places[source][1]) + 1


def test_a_displayed_rumour_grows_while_it_spreads(cluster: Any, view: Any) -> None:
    cluster.faults.kill_sync("n2")
    cluster.events.wait_for_sync("member", where=lambda event: event.data["state"] == "offline")
    assert len(view.follow_rumour().arrivals) == 1
    number = view.walkthrough["id"]
    view.step(0.5)
    view.close()  # waits for the view's threads
    assert (view.walkthrough["id"], len(view.walkthrough["steps"])) == (number, 4)


def test_the_clock_advances_by_real_time_times_speed_unless_something_holds_it(monkeypatch: pytest.MonkeyPatch) -> None:
    now, held, slept = [0.0], [False], []
    monkeypatch.setattr(simulation_clock, "time", type("Time", (), {"monotonic": lambda: now[0]}))
    clock = SimulationClock(slept.append, lambda: held[0])

    def after(seconds: float, *, visible: bool = True) -> list[float]:
        now[0] += seconds
        slept.clear()
        clock.advance(visible=visible)
        return slept

    assert after(0.125) == []
    clock.play(2)
    assert after(0.125) == [0.25]
    assert after(60) == [2 * simulation_clock.SLICE_S_MAX]
    assert after(0.125, visible=False) == []
    held[0] = True
    assert after(0.125) == []
    held[0] = False
    clock.pause()
    assert after(0.125) == []
    for speed in (0, -1, float("nan"), 1e9, "fast", True):
        with pytest.raises(BadRequest, match="speed"):
            clock.play(speed)
    assert not clock.playing


def test_an_error_of_the_simulation_pauses_the_clock_and_is_shown() -> None:
    def fail(_: float) -> None:
        raise AssertionError("two leaders")

    clock = SimulationClock(fail, lambda: False)
    clock.play()
    clock.advance(visible=True)
    assert (clock.shown()["playing"], clock.shown()["status"]) == (False, ["paused", "paused: two leaders"])


def test_a_users_protocol_has_a_clock_but_no_writes() -> None:
    class Quiet:
        def on_request(self, request: Any) -> None:
            request.reply()

    with gs.simulate(2, protocol=Quiet) as cluster:
        view = cluster.view()
        view.step(3)
        assert view.picture["uptime"] == "00:03.000"
        with pytest.raises(NotSupported, match="space_time"):
            view.follow_write()
        view.close()


def test_only_frames_with_log_entries_are_drawn_as_copies(cluster: Any) -> None:
    cluster.watch_sync("message", messages_per_s=-1)
    cluster.db.create_container_sync("c")
    sampler = Sampler()
    cluster.events.subscribe(sampler.add)
    cluster.db.set_sync("c", "k", 1)
    assert "copy" in {pulse[2] for pulse in sampler.take()[0]}
    cluster.faults.kill_sync("n2")
    cluster.wait_settled_sync()
    cluster.sleep_sync(1)
    sampler.take()
    since_s = cluster.sim.now
    cluster.sleep_sync(2)
    assert any(e.data["service"] == "raft" and e.time_s > since_s for e in cluster.events.recent(500, kinds=["recv"]))
    assert "copy" not in {pulse[2] for pulse in sampler.take()[0]}


def test_the_headline_is_not_all_well_while_a_group_has_no_leader() -> None:
    with gs.simulate(5, seed=7) as cluster:
        view = cluster.view()
        assert any("without a leader" in words for _, words in view.picture["chips"])
        assert view.picture["story"]["head"].endswith("no leader.")
        view.step(1)
        assert view.picture["story"]["head"] == "Five nodes, all healthy."
        view.close()


def test_holders_keep_their_ranks_in_the_preference_list() -> None:
    chunk = {"token": "8" * 16, "owners": ["n2", "n4", "n1"], "held": ["n1", "n2", "n3", "n4"]}
    mark = file_mark("/a", {"chunks": [chunk]})
    assert mark["owners"] == ["n2", "n4", "n1", "n3"]
    shown = shown_mark(mark, {"nodes": [{"id": "n2", "look": "gone"}]})
    assert shown is not None
    assert (shown["owners"], shown["ranks"]) == (["n4", "n1", "n3"], ["n2", "n4", "n1"])


def test_a_played_journal_keeps_the_cuts_that_a_heal_does_not_end(cluster: Any) -> None:
    first, _ = cluster.faults.isolate_sync("n4"), cluster.faults.isolate_sync("n5", direction="in")
    cluster.faults.heal_sync(cluster.faults.delay_sync(0.01))
    cluster.faults.heal_sync(first)
    last = film_of_journal(cluster.events).frames[-1].picture
    assert {(link["a"], link["b"]) for link in last["links"]} == set(cluster.faults.links())


def test_an_idle_view_does_not_fill_the_journal(monkeypatch):
    monkeypatch.setattr("gostore.clusters.journal.idle_traffic.KEPT_MAX", 20)
    with gs.simulate(3, db={"shards": 1}) as cluster, contextlib.closing(cluster.view()):
        cluster.sleep_sync(20)
        kept = len(cluster.events)
        cluster.sleep_sync(10)
        assert len(cluster.events) == kept
        assert not cluster.events.complete
        cluster.watch_sync("message")
        cluster.sleep_sync(10)
        assert len(cluster.events) > kept + 20
