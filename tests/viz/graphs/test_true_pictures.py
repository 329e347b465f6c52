"""In seeded scenes with faults, every name and number in the three pictures is true."""

import math
import random
import time
from contextlib import ExitStack, closing

import pytest

import gostore as gs
from gostore.viz.cluster import graph_changes
from gostore.viz.graphs.replica_rows import ReplicaRows
from gostore.viz.graphs.rumour_report import RumourReport
from tests.support.gossip_oracle import check_gossip
from tests.support.ring_oracle import check_ring
from tests.support.sketch_oracle import CHUNK_BYTES, Truth, check_key, check_replicas
from tests.support.sketch_reader import Reading

CHECKS = {"ring": check_ring, "replicas": check_replicas, "gossip": check_gossip}
POLICIES = ("raft", "raft", "primary_backup", "quorum")
AGREEMENT_S = 120
"""Real nodes go on while the truth is read, so a check is repeated for up to this long."""


class Scene:
    """A cluster with files, its three views, and the faults that a seed chooses."""

    def __init__(self, stack, start, seed, nodes):
        self.rng = rng = random.Random(seed)
        settings = {"db": {"shards": 2, "replication": POLICIES[seed % 4]}, "fs": {"chunk_size_bytes": CHUNK_BYTES}}
        self.is_real = start is gs.launch
        options = {"timeout_s": 120} if self.is_real else {"seed": seed, "latency": 0.004}
        self.cluster = cluster = stack.enter_context(start(nodes, **settings, **options))
        self.files = {f"/f{number}": rng.randbytes(20_000) for number in range(rng.choice([2, 8, 20]))}
        self.files["/twice"] = 2 * rng.randbytes(CHUNK_BYTES) + rng.randbytes(20_000)
        for path, content in self.files.items():
            cluster.fs.write_sync(path, content)
        cluster.wait_settled_sync()
        self.views = {kind: stack.enter_context(closing(cluster.view(kind, update_s=3600))) for kind in CHECKS}
        self.faults = {}
        self.loss = 0
        self.before = self.truth()

    def truth(self):
        return Truth(self.cluster, self.files, self.faults, self.loss)

    def act(self, action):
        """Begin an episode."""
        cluster = self.cluster
        if not self.faults:
            cluster.wait_settled_sync(120)
        for view in self.views.values():
            view.refresh()
        self.before = self.truth()
        voters = cluster.snapshot_sync()["groups"][0]["voters"]
        spare = [name for name in cluster.nodes if name not in voters]
        victim = self.rng.choice(list(cluster.nodes))
        victims = [victim, *[name for name in spare if name != victim][: self.rng.randrange(2)]]
        match action:
            case "join":
                cluster.add_node_sync()
            case "removal":
                cluster.remove_node_sync(victim)
            case "crash":
                cluster.faults.kill_sync(victim)
                self.faults = {victim: "down"}
            case "pause":
                cluster.faults.pause_sync(victim)
                self.faults = {victim: "paused"}
            case "partition":
                cluster.faults.partition_sync([name for name in cluster.nodes if name not in victims], victims)
                self.faults = dict.fromkeys(victims, "cut off")
            case "loss":
                cluster.faults.loss_sync(0.05)
                self.loss = 0.05
            case "recovery":
                for name, word in self.faults.items():
                    if word != "cut off":
                        (cluster.faults.restart_sync if word == "down" else cluster.faults.resume_sync)(name)
                cluster.faults.heal_sync()
                self.faults = {}
                self.loss = 0

    def check_once(self):
        for view in self.views.values():
            view.refresh()
            assert view.error is None
        now = self.truth()
        for kind, view in self.views.items():
            for layout in ("wide", "narrow"):
                reading = Reading(view, layout)
                assert reading.illegible() == []
                CHECKS[kind](reading, now, self.before)

    def check(self):
        deadline_s = time.monotonic() + AGREEMENT_S
        while self.is_real and time.monotonic() < deadline_s:
            try:
                return self.check_once()
            except (AssertionError, FileNotFoundError):
                self.cluster.sleep_sync(0.2)
        return self.check_once()

    def check_key(self):
        key = f"key{self.rng.randrange(1000)}"
        located = self.cluster.locate_sync(key)
        self.views["ring"].show_key(key)
        for layout in ("wide", "narrow"):
            check_key(Reading(self.views["ring"], layout), located)
        self.views["ring"].show_nothing()

    def play(self):
        rng = self.rng
        first = rng.choice(["join", "removal", "loss"])
        for action in [first, rng.choice(["crash", "pause", "partition"]), "recovery"]:
            self.act(action)
            for wait_s in (rng.uniform(0, 1.5), rng.uniform(0, 2), 4):
                self.cluster.sleep_sync(wait_s)
                self.check()
        self.cluster.wait_settled_sync(120)
        self.check_key()


@pytest.fixture
def stack(monkeypatch):
    monkeypatch.setattr(graph_changes, "QUIET_S", math.inf)  # Only the scene's actions begin an episode.
    with ExitStack() as stack:
        yield stack


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 50))])
def test_a_simulated_scene_is_drawn_truly(stack, seed):
    Scene(stack, gs.simulate, seed, (4, 5, 6, 8, 12)[seed % 5]).play()


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("seed", [0, 1, 5, 6, 10, 11, 15, 16, 20, 21])
def test_a_scene_on_real_processes_is_drawn_truly(stack, seed):
    Scene(stack, gs.launch, seed, (4, 5)[seed % 5]).play()


def test_a_wrong_holder_is_caught(stack, monkeypatch):
    scene = Scene(stack, gs.simulate, 0, 4)
    scene.check()
    row_of = ReplicaRows._row

    def with_wrong_holder(self, name, *arguments, **options):
        row = row_of(self, name, *arguments, **options)
        (other,) = scene.cluster.nodes.keys() - row.marks.keys()
        holders = [*row.holders[1:], other]
        return row._replace(holders=holders, marks=dict.fromkeys(holders, "held")) if name == "/f1" else row

    monkeypatch.setattr(ReplicaRows, "_row", with_wrong_holder)
    with pytest.raises(AssertionError, match="/f1"):
        scene.check()


def test_a_wrong_parent_is_caught(stack, monkeypatch):
    scene = Scene(stack, gs.simulate, 0, 4)
    scene.check()
    create = RumourReport.__init__

    def with_wrong_parent(self, *arguments):
        create(self, *arguments)
        *others, last = self.sources
        self.sources[last] = next(name for name in others if name != self.sources[last])

    monkeypatch.setattr(RumourReport, "__init__", with_wrong_parent)
    with pytest.raises(AssertionError, match="wrong parents"):
        scene.check()


def test_a_followed_file_names_the_lost_owner_that_no_node_replaces():
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster, closing(cluster.view("ring")) as view:
        cluster.fs.write_sync("/film", bytes(20_000))
        view.follow("/film")
        cluster.faults.kill_sync("n3")
        cluster.wait_settled_sync()
        view.refresh()
        assert view.picture["story"]["head"].startswith("n3 is down. /film goes to ")
