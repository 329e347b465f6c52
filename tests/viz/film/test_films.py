"""Films of runs: their frames, captions, pages and animations."""

import json
import re
from contextlib import closing
from itertools import groupby

import networkx as nx
import pytest
from hypothesis import given
from hypothesis import strategies as st
from PIL import Image

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.sim.machines.errors import BrokenInvariant
from gostore.viz.film import frames, gif
from gostore.viz.film.deltas import deltas_of, share_parts
from gostore.viz.film.playback import shots_of, stored_animation
from gostore.viz.live.widget import film_of
from tests.support.film_gallery import Relay, Wave, lost_update
from tests.support.saved_films import frames_in, frames_in_html


def frames_of_page(path):
    return frames_in_html(path.read_text("utf-8"))


VALUES = st.recursive(
    st.none() | st.integers(2, 4) | st.sampled_from("ab"),
    lambda parts: st.lists(parts, max_size=3) | st.dictionaries(st.sampled_from(["x", "0", "length"]), parts),
)


@given(st.lists(st.dictionaries(st.sampled_from("pq"), VALUES), min_size=2, max_size=4))
def test_deltas_and_shared_parts_lose_nothing(values):
    assert frames_in(json.loads(json.dumps(list(deltas_of(values))))) == values
    assert share_parts(values[0], values[1]) == values[1]


@pytest.fixture
def view():
    with gs.simulate(Wave, nx.path_graph(3), latency=1) as cluster, closing(cluster.view(color="state")) as shown:
        yield shown


def test_a_film_tells_every_step_and_the_end(view):
    view.cluster.sleep_sync(5)
    assert view.film().headlines[1:] == [
        "n1 receives wave from n0, sends wave to n2.",
        "Finished. Last step: n2 receives wave from n1, delivers reached.",
    ]


def test_the_live_headline_follows_the_steps_and_offers_a_replay(view):
    view.next_event()
    assert view.picture["story"]["head"] == "n1 receives wave from n0, sends wave to n2."
    assert "idle (n2), reached (n0 and n1)" in view.picture["story"]["more"]
    assert not view.picture["is_finished"]
    view.step(5)
    assert view.picture["is_finished"]
    view.back()
    assert view.picture["story"]["head"] == "n1 receives wave from n0, sends wave to n2."


def test_a_timer_is_named_and_a_pending_one_keeps_the_run_going():
    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view()) as view:
        view.next_event()
        assert view.picture["story"]["head"] == "n1: timer begin expires, sends ball to n2."
        assert not view.picture["is_finished"]


def test_captions_stand_on_their_side_of_a_fault_of_the_same_instant(view, tmp_path):
    view.step(1.5)
    view.caption("before", wait=True)
    assert view.picture["caption"] == "before"
    view.cluster.faults.kill_sync("n2")
    view.caption("after </script> $1 $2", pause_s=7)
    view.step(1)
    shown = frames_of_page(view.save(tmp_path / "run.html"))
    told = [(frame["picture"]["caption"], frame["picture"]["nodes"][2]["state"], frame["waits"]) for frame in shown]
    assert told[-3:] == [
        ("before", "online", True),
        ("before", "down", False),
        ("after </script> $1 $2", "down", False),
    ]
    assert (tmp_path / "run.html").read_text("utf-8").count("</script>") == 1


def test_a_caption_is_added_to_an_earlier_step(view):
    view.step(5)
    view.caption("the middle", step=4)
    view.caption("", step=4)
    assert view.film().headlines[1:3] == ["n1 receives wave from n0, sends wave to n2.", "the middle"]
    assert view.film().headlines[3].startswith("Finished")


@pytest.mark.parametrize(
    "arguments",
    [{"text": 3}, {"text": "x" * 201}, {"pause_s": -1}, {"wait": 2}, {"step": 99}, {"time_s": 9}, {"step": True}],
)
def test_an_invalid_caption_is_refused(view, arguments):
    with pytest.raises(BadRequest):
        view.caption(**{"text": "a"} | arguments)


def test_a_branch_forgets_the_captions_of_the_old_future(view):
    view.step(5)
    view.caption("all reached")
    view.back()
    view.receive({"type": "act", "what": "kill", "node": "n2"})
    assert view.film().headlines[-1] == "n2 is killed."
    assert "all reached" not in view.film().headlines
    view.receive({"type": "original"})
    assert view.film().headlines[-1] == "all reached"


def test_a_long_run_is_thinned_out_with_a_warning_and_a_part_has_every_step(monkeypatch):
    monkeypatch.setattr(frames, "FRAMES_MAX", 20)
    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view()) as view:
        cluster.sleep_sync(10)
        with pytest.warns(RuntimeWarning, match="since_s"):
            whole = frames_in(view.film().playback)
        assert len(whole) <= 20
        assert whole[-1]["picture"]["step"] == cluster.interventions.count_steps()
        steps = [frame["picture"]["step"] for frame in frames_in(view.film(since_s=5, until_s=6).playback)]
        assert steps == list(range(steps[0], steps[0] + 11))


def test_a_run_that_does_not_repeat_is_saved_with_a_warning(view):
    view.step(1.5)
    view.cluster.instances()["n0"].state = "changed by a cell"
    view.step(1)
    with pytest.warns(RuntimeWarning, match="does not repeat"):
        assert len(view.film().headlines) > 1


def test_a_view_that_is_opened_late_has_the_past():
    with gs.simulate(Relay, 3, latency=0.1) as cluster:
        cluster.sleep_sync(3)
        with closing(cluster.view(chart="passes")) as view:
            assert view.picture["chart"]["times"][0] < 1
            sent = []
            view.send = sent.append
            view.receive({"type": "sight", "view": "a new page", "seen": True})
            (film,) = [message for message in sent if message["type"] == "film"]
            assert frames_in(film["frames"])[0]["t"] < 1


@pytest.mark.slow_except("latency", "region")
@pytest.mark.parametrize("place", ["latency", "region", "service_time", "edge"])
def test_films_and_going_back_call_no_timing_function(place):
    calls = []

    def seconds(rng):
        calls.append(place)
        return 0.1 + len(calls) / 1_000 + rng.random() / 100

    graph = nx.complete_graph(3)
    options = {
        "latency": {"latency": seconds},
        "region": {"latency": {"eu": {"eu": seconds}}},
        "service_time": {"service_time": {0: seconds}},
        "edge": {},
    }
    if place == "edge":
        nx.set_edge_attributes(graph, dict.fromkeys(graph.edges, seconds), "latency_s")
    with gs.simulate(Relay, graph, **options[place]) as cluster:
        cluster.faults.delay_sync(0.01, jitter_s=0.05)  # the simulator draws from the same generators
        cluster.sleep_sync(3)
        before = len(calls)
        with closing(cluster.view()) as view:
            view.pause()
            assert len(view._controller.source.recorder.film.frames) > 10
            assert len(view.film().headlines) > 10
            view.back(5)
            assert len(calls) == before > 0
            view.receive({"type": "branch"})
            view.step(2)
            assert len(calls) > before
            before = len(calls)
            assert len(view.film().headlines) > 20
        assert len(calls) == before


def test_films_and_going_back_show_an_invariant_no_earlier_states():
    totals = []

    def note_total(nodes):
        totals.append(sum(node.passes for node in nodes.values()))

    with gs.simulate(Relay, 3, latency=0.1) as cluster:
        cluster.always(note_total)
        cluster.sleep_sync(3)
        with closing(cluster.view()) as view:
            view.pause()
            before = len(totals)
            outcomes = [frame["picture"]["invariants"] for frame in frames_in(view.film().playback)]
            view.back(5)
            assert view.picture["invariants"] == [["note_total", "holds", ""]]
            assert len(totals) == before
    assert totals == sorted(totals)
    assert [name_and_verdict[1] for (name_and_verdict,) in outcomes[:2]] == ["inconclusive", "holds"]


def test_a_film_shows_where_an_invariant_was_skipped_and_violated():
    def stays_small(nodes):
        return nodes["n3"].passes < 2

    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view()) as view:
        cluster.always(stays_small)
        cluster.faults.kill_sync("n3")
        with pytest.warns(RuntimeWarning, match="not evaluated"):
            view.next_event()
        cluster.faults.restart_sync("n3")
        with pytest.raises(BrokenInvariant):
            view.step(10)
        verdicts = [frame["picture"]["invariants"][0][1] for frame in frames_in(view.film().playback)]
    assert [verdict for verdict, _ in groupby(verdicts)] == ["inconclusive", "holds", "violated"]


def test_an_earlier_step_tells_invariants_of_the_same_name_apart():
    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view()) as view:
        cluster.always([lambda nodes: nodes is not None, lambda nodes: nodes["n3"].passes >= 0])
        cluster.faults.kill_sync("n3")
        with pytest.warns(RuntimeWarning, match="not evaluated"):
            view.step(1)
        cluster.always(lambda nodes: nodes is not None)
        view.back()
        assert [verdict for _, verdict, _ in view.picture["invariants"]] == ["holds", "inconclusive"]


def test_a_film_of_the_store_that_has_lost_frames_is_saved_with_a_warning(monkeypatch):
    monkeypatch.setattr(frames, "FRAMES_MAX", 8)
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster, closing(cluster.view()) as view:
        view.pause()
        for number in range(10):
            view.show_key(f"key {number}")
        with pytest.warns(RuntimeWarning, match="leaves out") as caught:
            view.film()
        complete_s = int(re.search(r"since_s=(\d+)", str(caught[0].message))[1])
        monkeypatch.undo()
        view.step(complete_s + 0.5 - cluster.sim.now)
        view.show_key("a later key")
        assert len(view.film(since_s=complete_s).headlines) > 1


@pytest.mark.slow
def test_a_gif_has_a_frame_for_each_step_and_keeps_captions_when_thinned(view, tmp_path, monkeypatch):
    view.step(1.5)
    view.caption("look", pause_s=9)
    view.step(5)
    with Image.open(view.save(tmp_path / "run.gif")) as image:
        assert image.n_frames == 4
    monkeypatch.setattr(gif, "FRAMES_MAX", 3)
    with pytest.warns(RuntimeWarning, match="3 of the film's 4"):
        view.save(tmp_path / "run.gif")
    with Image.open(tmp_path / "run.gif") as image:
        image.seek(1)
        assert image.info["duration"] == 9_000


def test_a_still_has_the_messages_in_flight(view):
    view.step(0.5)
    assert view.svg().count("data-message=") == 1
    view.step(5)
    assert "data-message=" not in view.svg()


def test_saving_refuses_other_files_and_formats(view, tmp_path):
    view.step(5)
    (tmp_path / "index.html").write_text("<!doctype html>my course")
    with pytest.raises(FileExistsError):
        view.save(tmp_path / "index.html")
    with pytest.raises(ValueError, match=r"\.gif"):
        view.save(tmp_path / "run.mp4")
    with pytest.raises(BadRequest):
        view.save(tmp_path / "run.svg", since_s=1)


def test_a_counterexample_is_a_film_that_ends_with_its_violation():
    found = lost_update()
    film = found.film()
    film.caption("Both have read 0.", step=2)
    assert len(film.headlines) == len(found.steps) + 3
    assert film.headlines[-1] == "Both have read 0."
    last = frames_in(film.playback)[-1]["picture"]
    assert last["story"]["head"] == f"Violation: {found.violation}"
    assert any(frame["picture"]["motion"]["flights"] for frame in frames_in(film.playback))


def test_the_stored_picture_keeps_a_crash_among_many_later_changes():
    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view(color="passes")) as view:
        cluster.faults.kill_sync("n3")
        view.step(0.01)
        cluster.faults.restart_sync("n3")
        for _ in range(40):
            view.step(0.1)
        assert "n3 is down" in stored_animation(view._past_frames())


def test_the_stored_picture_keeps_the_moment_at_which_two_nodes_share_a_colour():
    def role(node):
        return "chosen" if node.passes == 5 and node.me.name != "n3" else f"{node.me.name} {node.passes % 2}"

    with gs.simulate(Relay, 3, latency=0.1) as cluster, closing(cluster.view(color=role)) as view:
        for _ in range(60):
            view.step(0.1)
        assert re.search(r"chosen \(n\d and n\d\)", stored_animation(view._past_frames()))


def test_the_store_is_filmed_also_if_its_view_opens_after_the_crash():
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        cluster.faults.kill_sync("n2")
        cluster.sleep_sync(0.3)
        with closing(cluster.view()) as view:
            headlines = view.film().headlines
    assert "down" not in headlines[0]
    assert headlines[-1] == "n2 is down."


@pytest.mark.slow
def test_a_film_of_a_thousand_raft_steps_has_at_most_a_megabyte(tmp_path):
    from docs.pictures.screenshots import leaders_in, reference_of

    with gs.simulate(5, protocol=reference_of("13", "Log"), seed=1) as cluster, closing(cluster.view()) as view:
        view.step(2)
        while cluster.interventions.count_steps() < 1_000:
            cluster.ask_sync(leaders_in(view)[0], "append", f"command {cluster.asked}")
        page = view.save(tmp_path / "raft.html")
        film = film_of(view)
    assert len(film.frames) >= 995
    assert len(frames_of_page(page)) == len(shots_of(film)), "simultaneous steps share a frame, and none is dropped"
    assert page.stat().st_size <= 1_000_000
