"""No sequence of faults and clicks stops a board, or leaves it behind."""

import asyncio
import math
import random
from contextlib import closing, suppress

import pytest

import gostore as gs
from gostore.viz.film.playback import rewind_data, shots_of
from tests.support.seeds import in_tiers
from tests.support.sketch_reader import Reading

STEPS = 30
NODES_MAX = 5
PATIENCE_S = 2
"""The virtual time after which the lecturer goes on, although a join or a removal still waits."""


@pytest.fixture(autouse=True)
def always_in_sight(monkeypatch):
    """No page reports on these boards, so they would pause after a real time that a slow machine can reach."""
    monkeypatch.setattr("gostore.viz.live.control.refresher.SIGHT_S", math.inf)


class Lecture:
    """An open board, and a lecturer who does whatever a seed chooses."""

    def __init__(self, cluster, board, seed):
        self.cluster = cluster
        self.board = board
        self.rng = random.Random(seed)
        self.log = []

    def nodes(self, *, alive=True):
        return [name for name in self.cluster.nodes if self.cluster.process_state(name).alive == alive]

    def strike(self, fault, names):
        if names:
            self.begin(getattr(self.cluster.faults, fault)(self.rng.choice(names)))

    def begin(self, call):
        async def try_call():
            with suppress(gs.GoStoreError, TimeoutError):  # Many of these steps need a quorum.
                await asyncio.wait_for(call, PATIENCE_S)

        self.cluster.run(try_call())

    def kill(self):
        self.strike("kill", self.nodes())

    def outage(self):
        if self.nodes():
            self.cluster.faults.kill_sync(self.nodes())

    def restart(self):
        self.strike("restart", self.nodes(alive=False))

    def pause(self):
        self.strike(self.rng.choice(["pause", "resume"]), self.nodes())

    def join(self):
        if len(self.cluster.nodes) < NODES_MAX:
            self.begin(self.cluster.add_node())

    def remove(self):
        if len(self.cluster.nodes) > 1:
            self.begin(self.cluster.remove_node(self.rng.choice(list(self.cluster.nodes))))

    def lose_disk(self):
        self.strike("lose_disk", list(self.cluster.nodes))

    def partition(self):
        names = list(self.cluster.nodes)
        self.begin(self.cluster.faults.partition(self.rng.sample(names, self.rng.randint(1, len(names)))))

    def heal(self):
        self.cluster.faults.heal_sync()

    def select(self):
        targets = self.board.picture["sketches"][self.rng.choice(["row", "narrow"])]["targets"]
        kind, name, *_ = self.rng.choice([*targets, ("", "")])
        self.board.receive({"type": "pick", "kind": kind, "name": name})

    def rewind(self):
        """The page rewinds by itself, through the frames that it gets from the kernel."""
        frames = self.board._controller.source.recorder.film.frames
        assert len(rewind_data(frames[-2:])) == len(frames[-2:])
        assert "<svg" in self.rng.choice(shots_of(self.board._controller.source.recorder.film)).svg()

    def play(self):
        steps = {self.kill: 3, self.outage: 1, self.restart: 7, self.pause: 2, self.join: 1, self.remove: 1}
        steps |= {self.lose_disk: 0.5, self.partition: 1.5, self.heal: 2, self.select: 3, self.rewind: 1}
        for step in self.rng.choices(list(steps), list(steps.values()), k=STEPS):
            self.log.append(step.__name__)
            step()
            self.cluster.sleep_sync(self.rng.choice([0.01, 0.1, 0.4, 2]))
            self.look()

    def look(self):
        self.board.refresh()
        if self.board.error is not None:
            raise AssertionError(self.log) from self.board.error
        assert self.board.picture["time_s"] == pytest.approx(self.cluster.sim.now, abs=0.002)

    def recover(self):
        """End all faults, and wait. After the loss of too many disks, the cluster rests without being healthy."""
        self.heal()
        for name in self.nodes():
            self.begin(self.cluster.faults.resume(name))
        for name in self.nodes(alive=False):
            self.begin(self.cluster.faults.restart(name))
        with suppress(gs.GoStoreError):
            self.cluster.wait_settled_sync(15)
        self.board.receive({"type": "pick", "kind": "", "name": ""})
        self.look()


def open_board(cluster):
    """Return a board that changes only when the test refreshes it."""
    board = cluster.view(["ring", "replicas", "gossip"], update_s=3600)
    board._controller.refresher.stop_threads()
    board._controller.source.moments.close()
    return closing(board)


def present_of(board):
    """Return all that a board shows of the present. Marks of change, and their words, depend on when it was opened."""
    graphs = {
        title: (
            {name: {key: data[key] for key in data.keys() - {"pos"}} for name, data in graph.nodes.items()},
            dict(graph.edges),
        )
        for title, graph in board.graphs.items()
    }
    for changes in (
        board._controller.source._changes,
        *(source.changes for source in board._controller.source.panes.values()),
    ):
        changes._before = None  # as at the beginning of an episode
    # Only a board that has seen a ring can draw the nodes' last places.
    board._controller.source._reader.last_tokens = {}
    board.refresh()
    picture = board.picture
    return graphs, picture["story"], picture["status"], picture["can"], Reading(board, "row").words


@pytest.mark.parametrize("seed", in_tiers([0], 10, 200))
def test_no_pane_fails_and_the_settled_board_equals_a_new_one(seed):
    settings = {"db": {"shards": 1}, "ring": {"tokens_per_node": (1, 10)[seed % 2]}}
    with gs.simulate(3 + seed % 4 // 2, seed=seed, **settings) as cluster:
        for path, size in (("/notes/a", 20_000), ("/b", 20_000), ("/tiny", 10)):
            cluster.fs.write_sync(path, random.Random(path).randbytes(size))
        with open_board(cluster) as board:
            lecture = Lecture(cluster, board, seed)
            lecture.play()
            lecture.recover()
            with open_board(cluster) as new:
                assert present_of(board) == present_of(new), lecture.log
