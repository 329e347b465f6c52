"""A film draws only the frames that it shows, and they equal those that come from reading every node at every step."""

import networkx as nx
import pytest

import gostore as gs
from gostore.common.system import progress_line
from gostore.sim.protocol import intervention_log
from gostore.viz.live.protocol import step_films
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.live.protocol.rerun_watch import RerunWatch


class Pinger:
    def on_start(self):
        self.heard = 0
        self.me.timer("ping", 1)

    def on_timer(self, name):
        for peer in self.me.peers:
            self.me.send(peer, "ping")
        self.me.timer("ping", 1)

    def on_message(self, sender, message):
        self.heard += 1


def disturbed_run(nodes):
    with gs.simulate(Pinger, nx.path_graph(nodes), latency=0.1) as cluster:
        cluster.sleep_sync(1.5)
        cluster.fail_link_sync(1, 2)
        cluster.faults.kill_sync("n0")
        cluster.sleep_sync(0.2)
        cluster.faults.restart_sync("n0")
        cluster.sleep_sync(1.2)
    return cluster


def states_in(player):
    """Return what each frame shows of the nodes and their messages, by its position."""
    frames = (shot.frame for shot in player._shots)
    return {
        frame.position: [
            [[node["state"], node["values"], node["facts"]] for node in frame.picture["nodes"]],
            frame.picture["motion"]["flights"],
            frame.picture["types"],
        ]
        for frame in frames
    }


@pytest.mark.slow_except("peers-False", "clock-True")
@pytest.mark.parametrize("is_crowd", [False, True])
@pytest.mark.parametrize("label", [lambda node: len(node.me.peers), lambda node: node.me.now()], ids=["peers", "clock"])
def test_the_frames_are_those_of_a_watch_that_remembers_nothing(monkeypatch, label, is_crowd):
    monkeypatch.setattr(step_films, "CROWD_NODES", 4 if is_crowd else 5)
    cluster = disturbed_run(4)
    planned = states_in(cluster.film(label=label))
    monkeypatch.setattr(RerunWatch, "_read_outlines", ProtocolWatch._read_outlines)
    monkeypatch.setattr(RerunWatch, "_read_snapshot", ProtocolWatch._read_snapshot)
    complete = states_in(cluster.film(label=label, every_step=True))
    assert 5 < len(planned) < len(complete)
    assert planned == {position: complete[position] for position in planned}


def test_only_the_shown_frames_are_drawn_and_only_changed_nodes_are_read(monkeypatch):
    drawn = []
    read = []
    draw = step_films.Camera.draw
    monkeypatch.setattr(step_films.Camera, "draw", lambda *arguments: drawn.append(1) or draw(*arguments))
    run = gs.run(gs.algorithms.Echo, nx.cycle_graph(12), latency=1)
    player = run.film(label=lambda node: read.append(1))
    assert len(drawn) == len(player.headlines) < run.cost.messages
    assert len(read) < 12 * len(drawn) / 1.5


def test_a_late_caption_inside_a_wave_gets_the_picture_of_its_step():
    cluster = disturbed_run(4)
    player = cluster.film()
    before = states_in(player)
    player.caption("One ping has arrived.", step=9)
    after = states_in(player)
    complete = states_in(cluster.film(every_step=True))
    assert len(after) == len(before) + 1
    assert after == {position: complete[position] for position in after}


@pytest.mark.parametrize("silent_s", [0, 3_600])
def test_only_a_slow_film_shows_its_progress(monkeypatch, capsys, silent_s):
    monkeypatch.setattr(progress_line, "SILENT_S", silent_s)
    monkeypatch.setattr(progress_line, "is_interactive", lambda: True)
    disturbed_run(3).film()
    assert ("the film: step" in capsys.readouterr().err) == (silent_s == 0)


def test_the_film_of_a_run_that_cannot_be_repeated_says_why_it_has_one_frame(monkeypatch):
    monkeypatch.setattr(intervention_log, "NODES_MAX", 2)
    with pytest.warns(RuntimeWarning, match="this film has") as warned:
        disturbed_run(4).film()
    assert "one frame, because no view has drawn the run" in str(warned[-1].message)
