"""In seeded scenes with faults, every name and number in the three pictures is true."""

import math
import random
import time
from collections import Counter
from contextlib import ExitStack, closing
from itertools import count
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.clusters.index.read_paths import ReadPaths
from gostore.store.api.ring_tokens import shard_of
from gostore.viz.cluster import graph_changes
from gostore.viz.graphs.replica_rows import ReplicaRows
from gostore.viz.graphs.replicas import ReplicasPicture
from gostore.viz.graphs.rumour_report import RumourReport
from gostore.viz.graphs.sketch import Sketch
from tests.support.gossip_oracle import LoopTimes, check_durations, check_gossip
from tests.support.ring_oracle import check_ring
from tests.support.seeds import in_tiers
from tests.support.sketch_oracle import CHUNK_BYTES, Script, Truth, check_key
from tests.support.sketch_reader import Reading
from tests.support.table_oracle import Claims, check_reads, check_replicas

KINDS = ("ring", "replicas", "gossip")
LAYOUTS = ("wide", "narrow")
POLICIES = ("raft", "raft", "primary_backup", "quorum")
NESTED = ("/top", "/a/one", "/a/b/two", "/a/b/c/three", "/d/four")
AGREEMENT_S = 120
"""Real nodes go on while the truth is read, so a comparison with the disks and logs is repeated for up to this long."""


class Scene:
    """A cluster with files, its three views, and the faults that a seed chooses, one after the other."""

    short_s = 0.5
    """The time for a simulated read that no row promises."""

    def __init__(self, stack, start, seed, nodes, shards=2, **quorums):
        self.rng = random.Random(seed)
        self.is_real = start is gs.launch
        db = {"shards": shards, "replication": POLICIES[seed % 4], **quorums}
        options = {"timeout_s": 120} if self.is_real else {"seed": seed, "latency": 0.004}
        self.cluster = cluster = stack.enter_context(
            start(nodes, db=db, fs={"chunk_size_bytes": CHUNK_BYTES}, **options)
        )
        self.times = LoopTimes(cluster)
        self.counts = Counter()
        self.script = Script(self.make_files(), read_quorum=quorums.get("read_quorum", 2))
        self.script.replicas = self.choose_numbers()
        for path, content in self.script.files.items():  # The other nodes cache no directory.
            cluster.fs.write_sync(path, content, via="n1", replicas=self.script.replicas.get(path))
        for path in self.script.files:
            while path:
                directory = path.rpartition("/")[0]
                self.script.directories[directory or "/"] = cluster.locate_file_sync(path)["shard"]
                path = directory
        self.probes = self.write_probes(shards)
        cluster.wait_settled_sync(120)
        self.views = {kind: stack.enter_context(closing(cluster.view(kind, update_s=3600))) for kind in KINDS}
        self.before = self.truth()

    def make_files(self):
        rng = self.rng
        files = {f"/f{number}": rng.randbytes(20_000) for number in range(rng.choice([2, 8, 20]))}
        return files | {"/twice": 2 * rng.randbytes(CHUNK_BYTES) + rng.randbytes(20_000)}

    def choose_numbers(self):
        return {}

    def write_probes(self, shards):
        """Store a key in each shard, by which a read of that shard is tried. Every node learns of their container."""
        cluster = self.cluster
        cluster.db.create_container_sync("probes")
        keys = {
            f"shard {shard_of(f'key{number}', None, shards)}": f"key{number}" for number in range(max(50, 12 * shards))
        }
        for key in keys.values():
            cluster.db.set_sync("probes", key, key)
        cluster.wait_settled_sync(120)
        for name in cluster.nodes:
            cluster.db.get_sync("probes", keys["shard 0"], via=name)
        return keys

    def truth(self):
        return Truth(self.cluster, self.script)

    def refresh(self):
        for view in self.views.values():
            view.refresh()
            assert view.error is None

    def act(self, action):
        """Begin an episode."""
        cluster = self.cluster
        script = self.script
        voters = cluster.snapshot_sync()["groups"][0]["voters"]
        running = [name for name in cluster.nodes if name not in script.stopped]
        victim = self.rng.choice(running)
        self.refresh()
        self.before = self.truth()
        script.change = ()
        match action:
            case "join":
                cluster.add_node_sync()
            case "removal":
                cluster.remove_node_sync(victim)
            case "crash":
                cluster.faults.kill_sync(victim)
                script.stopped[victim] = "down"
            case "lost disk":
                cluster.faults.lose_disk_sync(victim)
                script.stopped[victim] = "down"
                script.erased.add(victim)
            case "pause":
                cluster.faults.pause_sync(victim)
                script.stopped[victim] = "paused"
            case "partition":
                spare = [name for name in running if name not in (*voters, victim)]
                self.partition([victim, *spare[: self.rng.randrange(2)]])
            case "two sides":
                self.partition(self.rng.sample(running, self.rng.randint(1, len(running) // 2)))
            case "three sides":
                first, *others = self.rng.sample(running, min(3, len(running) - 1))
                self.partition([first], others)
            case "loss":
                cluster.faults.loss_sync(0.05)
                script.loss = 0.05
            case "recovery":
                for name, word in script.stopped.items():
                    (cluster.faults.restart_sync if word == "down" else cluster.faults.resume_sync)(name)
                cluster.faults.heal_sync()
                script.stopped = {}
                script.groups = []
                script.loss = 0

    def partition(self, *groups):
        rest = [name for name in self.cluster.nodes if not any(name in group for group in groups)]
        self.script.groups = [group for group in (rest, *groups) if group]
        self.cluster.faults.partition_sync(*self.script.groups)

    def read_pane(self):
        drawing = ReplicasPicture(self.views["replicas"]._controller.source.scene())
        sketch = Sketch(288, 322, is_pane=True)
        drawing.draw(sketch)
        picture = {"sketches": {"wide": sketch.to_picture() | {"steps": 0}}, "story": dict(enumerate(drawing.answer))}
        return Reading(SimpleNamespace(picture=picture))

    def compare(self):
        """Compare the pictures with this moment, and return it with their claims about reading."""
        self.refresh()
        now = self.truth()
        claims = Claims()
        for reading in [*(Reading(self.views["replicas"], layout) for layout in LAYOUTS), self.read_pane()]:
            assert not reading.illegible(), reading.illegible()
            check_replicas(reading, now, self.before, claims)
        for layout in LAYOUTS:
            self.compare_others(layout, now, claims.counts)
        return now, claims

    def compare_others(self, layout, now, counts):
        for kind, check in (("ring", check_ring), ("gossip", check_gossip)):
            reading = Reading(self.views[kind], layout)
            assert not reading.illegible(), reading.illegible()
            check(reading, now, self.before)
        counts["durations"] += check_durations(Reading(self.views["gossip"], layout), self.times)

    def compare_until_true(self):
        deadline_s = time.monotonic() + AGREEMENT_S
        while self.is_real and time.monotonic() < deadline_s:
            try:
                return self.compare()
            except AssertionError, FileNotFoundError, gs.GoStoreError:
                self.cluster.sleep_sync(0.2)
        return self.compare()

    def check(self):
        now, claims = self.compare_until_true()
        check_reads(
            self.cluster, now, claims, self.script.files | self.probes, short_s=5 if self.is_real else self.short_s
        )
        self.counts += claims.counts

    def check_key(self):
        key = f"key{self.rng.randrange(1000)}"
        located = self.cluster.locate_sync(key)
        self.views["ring"].show_key(key)
        for layout in LAYOUTS:
            check_key(Reading(self.views["ring"], layout), located)
        self.views["ring"].show_nothing()

    def play(self):
        rng = self.rng
        first = rng.choice(["join", "removal", "loss"])
        for action in [first, rng.choice(["crash", "pause", "partition"]), "recovery"]:
            if not self.script.stopped and not self.script.groups:
                self.cluster.wait_settled_sync(120)
            self.act(action)
            for wait_s in (rng.uniform(0, 1.5), rng.uniform(0, 2), 4):
                self.cluster.sleep_sync(wait_s)
                self.check()
        self.cluster.wait_settled_sync(120)
        self.check_key()


class WorkingScene(Scene):
    """Nested directories, skewed clocks, a slow link and a load, and then two or three faults that overlap."""

    def __init__(self, stack, start, seed, nodes, shards=None):
        quorums = {"read_quorum": (2, 1, 2, 3)[seed // 4 % 4]} if POLICIES[seed % 4] == "quorum" else {}
        super().__init__(stack, start, seed, nodes, shards=shards or (2, 4)[seed // 8 % 2], **quorums)
        self.numbers = count()

    def make_files(self):
        return {path: self.rng.randbytes(20_000) for path in NESTED} | {"/a/big": self.rng.randbytes(2 * CHUNK_BYTES)}

    def begin_work(self):
        cluster = self.cluster
        rng = self.rng
        for name in rng.sample(list(cluster.nodes), 0 if self.is_real else 2):  # Real processes share one clock.
            self.script.skews[name] = rng.choice([-3600, -20, 5, 40, 3600])
            cluster.faults.skew_sync(name, self.script.skews[name])
        shard = rng.choice(cluster.snapshot_sync()["health"]["shards"])
        source = shard["leader"] or shard["holders"][0]
        target = rng.choice([name for name in shard["holders"] if name != source])
        cluster.faults.delay_sync(0.06, source=source, target=target)
        cluster.sleep_sync(0.01)
        cluster.start_load_sync(None, self.next_request, rate=2 if self.is_real else 25, seconds=600, timeout_s=0.5)

    def next_request(self):
        return "db.set", "probes", f"load{next(self.numbers) % 20}", 0

    def change_file(self):
        """Change a file between two pictures. A write goes through a node whose clock is wrong."""
        fs = self.cluster.fs
        files = self.script.files
        self.refresh()
        verb = self.rng.choice(["written", "overwritten", "deleted", "renamed"])
        path = "/a/one" if verb in ("overwritten", "deleted") else "/a/new"
        if verb == "deleted":
            fs.delete_sync(path)
            del files[path]
        elif verb == "renamed":
            fs.move_sync("/top", path)
            files[path] = files.pop("/top")
            if "/top" in self.script.replicas:
                self.script.replicas[path] = self.script.replicas.pop("/top")
        else:
            files[path] = self.rng.randbytes(20_000)
            fs.write_sync(path, files[path], via=next(iter(self.script.skews), None))
        self.script.change = path, verb, "/top" if verb == "renamed" else ""
        self.cluster.sleep_sync(0.3)
        self.before = self.truth()

    def play(self):
        rng = self.rng
        self.begin_work()
        self.change_file()
        self.compare_until_true()  # Reads would fill the nodes' caches before the first fault.
        cut = rng.choice(["two sides", "two sides", "three sides", "pause"])
        actions = [cut, *(rng.choice(["crash", "crash", "pause", "lost disk"]) for _ in range(rng.choice([1, 1, 2])))]
        rng.shuffle(actions)
        for action in actions:
            self.act(action)
            self.cluster.sleep_sync(rng.choice([0.05, 0.4, 1, 3]) * rng.uniform(0.7, 1.3))
            self.check()
        self.cluster.sleep_sync(3)
        self.check()


class MixedScene(WorkingScene):
    """The same with several numbers of copies, and with long files of which a fault takes only some chunks."""

    short_s = 1.5  # A long file takes several rounds over the slow link.

    def make_files(self):
        sizes = {"/single": 5, "/d/pair": 3}
        return super().make_files() | {path: self.rng.randbytes(size * CHUNK_BYTES) for path, size in sizes.items()}

    def choose_numbers(self):
        numbers = {path: self.rng.choice([None, 1, 2, 4, 5]) for path in self.script.files}
        if self.rng.random() < 0.7:  # Without single copies, a crash shows the repair instead of the readers.
            numbers |= {"/single": 1, "/d/pair": 2}
        else:
            numbers = {path: number and max(number, 2) for path, number in numbers.items()}
        return {path: number for path, number in numbers.items() if number}


@pytest.fixture
def stack(monkeypatch):
    monkeypatch.setattr(graph_changes, "QUIET_S", math.inf)  # Only the scene's actions begin an episode.
    with ExitStack() as stack:
        yield stack


@pytest.mark.parametrize("seed", in_tiers([0], 10, 50))
def test_a_simulated_scene_is_drawn_truly(stack, seed):
    Scene(stack, gs.simulate, seed, (4, 5, 6, 8, 12)[seed % 5]).play()


@pytest.mark.parametrize("seed", in_tiers([1, 3], 16, 200))
def test_a_cluster_at_work_with_overlapping_faults_is_drawn_truly(stack, seed):
    """With ``-rP``, this prints how many claims were checked, and how often a picture said "perhaps"."""
    scene = WorkingScene(stack, gs.simulate, seed, (5, 5, 6, 7, 5, 4, 9)[seed % 7])
    scene.play()
    print(dict(scene.counts))
    assert scene.counts["promised reads"] + scene.counts["denied reads"]


@pytest.mark.parametrize("seed", in_tiers([0], 10, 50))
def test_a_cluster_with_mixed_numbers_of_copies_is_drawn_truly(stack, seed):
    """Each chunk's claim is compared with a read of its range through every node."""
    scene = MixedScene(stack, gs.simulate, seed, (5, 5, 6, 7, 5, 4, 9)[seed % 7])
    scene.play()
    print(dict(scene.counts))
    assert scene.counts["promised reads"] + scene.counts["denied reads"]


def test_a_wrong_number_of_copies_is_caught(stack, monkeypatch):
    scene = MixedScene(stack, gs.simulate, 0, 5)
    scene.check()
    row_of = ReplicaRows._row
    monkeypatch.setattr(ReplicaRows, "_row", lambda *given, **options: row_of(*given, **options)._replace(wanted=3))
    with pytest.raises(AssertionError, match="wrong number"):
        scene.check()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_a_cluster_at_work_with_the_default_number_of_shards_is_drawn_truly(stack, seed):
    scene = WorkingScene(stack, gs.simulate, seed, 5, shards=16)
    scene.play()
    print(dict(scene.counts))


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("seed", [0, 1, 5, 6, 10, 11, 15, 16, 20, 21])
def test_a_scene_on_real_processes_is_drawn_truly(stack, seed):
    Scene(stack, gs.launch, seed, (4, 5)[seed % 5]).play()


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("seed", range(10))
def test_real_processes_at_work_with_overlapping_faults_are_drawn_truly(stack, seed):
    scene = WorkingScene(stack, gs.launch, seed, 5)
    scene.play()
    print(dict(scene.counts))


def test_a_wrong_side_is_caught(stack, monkeypatch):
    scene = WorkingScene(stack, gs.simulate, 0, 5)
    scene.act("two sides")
    scene.cluster.sleep_sync(3)
    scene.check()
    access_of = ReadPaths.access

    def with_wrong_side(self, *arguments):
        access = access_of(self, *arguments)
        return access._replace(readers=tuple(self.up.difference(access.readers))) if access.readers else access

    monkeypatch.setattr(ReadPaths, "access", with_wrong_side)
    with pytest.raises(AssertionError, match="wrong side: promised, but failed"):
        scene.check()


@pytest.mark.parametrize("plant", [lambda lags: {node: lag + 1 for node, lag in lags.items()}, lambda lags: {}])
def test_a_wrong_or_missing_lag_is_caught(stack, monkeypatch, plant):
    scene = WorkingScene(stack, gs.simulate, 0, 4)
    place = scene.cluster.locate_sync("load0", container="probes")
    scene.cluster.faults.delay_sync(0.3, source=place["leader"], target=max({*place["holders"]} - {place["leader"]}))
    for value in range(5):
        scene.cluster.db.set_sync("probes", "load0", value, via=place["leader"])
    assert scene.compare()[1].counts["lags"]
    lags_of = ReplicaRows._lags
    monkeypatch.setattr(ReplicaRows, "_lags", lambda self, row: plant(lags_of(self, row)))
    with pytest.raises(AssertionError, match="wrong lag"):
        scene.compare()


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
