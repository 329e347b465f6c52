"""In seeded scenes with partitions and total outages, the board tells truly which levels work and where copies were."""

import asyncio
import hashlib
import random
import re
from collections import Counter
from contextlib import ExitStack, closing

import pytest

import gostore as gs
from gostore.clusters.index import level_paths, queries
from gostore.store.api.ring_tokens import shard_of
from tests.support.index_oracle import chunks_on_disks
from tests.support.level_oracle import LevelClaims, check_calls, needed_returns, rows_of
from tests.support.seeds import in_tiers
from tests.support.sketch_oracle import NAME
from tests.support.sketch_reader import Reading

PLOTS = ("failures", "partition", "outage", "partition and crash", "outage")


class LevelScene:
    """A cluster with a key in each shard, and perhaps files, before a board."""

    def __init__(self, stack, seed, nodes, policy, *, has_files):
        self.rng = rng = random.Random(seed)
        self.shards = rng.choice([1, 1, 2, 3])
        settings = {"db": {"shards": self.shards, "replication": policy}, "latency": 0.002}
        self.cluster = cluster = stack.enter_context(gs.simulate(nodes, seed=seed, **settings))
        self.files = {f"/f{number}": rng.randbytes(20_000) for number in range(4 * has_files)}
        for path, content in self.files.items():
            cluster.fs.write_sync(path, content)
        cluster.db.create_container_sync("probes")
        self.keys = {shard_of(f"key{number}", None, self.shards): f"key{number}" for number in range(50)}
        for key in self.keys.values():
            cluster.db.set_sync("probes", key, key, consistency="all")
        cluster.wait_settled_sync(120)
        self.board = stack.enter_context(closing(cluster.view(["ring", "replicas"], update_s=3600)))
        self.alone = stack.enter_context(closing(cluster.view("replicas", update_s=3600)))
        self.ring = stack.enter_context(closing(cluster.view("ring", update_s=3600)))
        self.dead = {}
        """The shards on the disk of each dead node."""
        self.counts = Counter()

    @property
    def running(self):
        return [name for name in self.cluster.nodes if name not in self.dead]

    def refresh(self):
        for view in (self.board, self.alone, self.ring):
            view.refresh()
            assert view.error is None

    def shards_on(self, name):
        return {one["shard"] for one in self.cluster.running()[name].db.own_shards() if one["role"] != "idle"}

    def kill(self, name):
        self.refresh()
        self.dead[name] = self.shards_on(name)
        self.cluster.faults.kill_sync(name)

    def restart(self, name):
        self.cluster.faults.restart_sync(name)
        del self.dead[name]

    def check(self, wait_s):
        """Compare the pictures with the cluster after some time, and return the board's headline."""
        self.cluster.sleep_sync(wait_s)
        self.refresh()
        beliefs = self.cluster.snapshot_sync()["beliefs"]
        members = {name for name in self.running if beliefs.get(name, {}).get(name) == "online"}
        claims = LevelClaims(set(self.running), members, self.shards)
        story = " ".join(self.board.picture["story"].values())
        for words in (story, *self.board.picture["pane_answers"], *self.alone.picture["story"].values()):
            claims.read_sentences(words)
        for reading in (Reading(self.alone), Reading(self.alone, "narrow"), Reading(self.board, "row")):
            assert not reading.illegible(), reading.illegible()
            claims.read_rows(reading)
        self.check_ring()
        rows = rows_of(Reading(self.alone))
        self.check_copies(rows)
        unreadable = [path for path in self.files if "No file can be read" in story or rows[path][2] == "no node"]
        files = self.cluster.run(self.begin_reads(unreadable, claims.members))
        self.counts += check_calls(self.cluster, claims, self.keys)
        assert not any(self.cluster.run(asyncio.wait_for(files, 5))), "denied, but succeeded"
        return story

    async def begin_reads(self, paths, nodes):
        async def succeeds(path, node):
            self.counts["denied reads of files"] += 1
            try:
                return await asyncio.wait_for(self.cluster.fs.read(path, via=node), 0.3)
            except gs.GoStoreError, TimeoutError:
                return False

        return asyncio.gather(*(succeeds(path, node) for path in paths for node in sorted(nodes)))

    def check_ring(self):
        """Each node is named around the ring, whatever has happened to it."""
        for layout in ("wide", "narrow"):
            reading = Reading(self.ring, layout)
            assert not reading.illegible(), reading.illegible()
            assert reading.ring_names().keys() == set(self.cluster.nodes)

    def check_copies(self, rows):
        disks = chunks_on_disks(self.cluster)
        for label, (crossed, tiled, _) in rows.items():
            if label in self.files:
                chunk = hashlib.sha256(self.files[label]).hexdigest()
                stored = {name for name in self.cluster.nodes if chunk in disks[name]}
            else:
                shard = int(label.split()[1])
                stored = {name for name, shards in self.dead.items() if shard in shards}
                stored |= {name for name in self.running if shard in self.shards_on(name)}
            assert crossed <= stored & self.dead.keys(), f"wrong cross: {label}"
            if not self.running and (label in self.files or not self.files):
                assert crossed == stored, f"missing cross: {label}"
            if not self.files:
                cut_off = {
                    name for name in self.running if self.board._controller.source.moment.states[name] == "cut off"
                }
                assert stored & cut_off <= tiled, f"a cut-off replica of {label} is not drawn"
            self.counts["crosses"] += len(crossed)

    def pause_s(self):
        return self.rng.choice([0.05, 0.5, 1, 3]) * self.rng.uniform(0.7, 1.3)

    def play(self, plot):
        rng = self.rng
        names = rng.sample(list(self.cluster.nodes), len(self.cluster.nodes))
        if plot == "outage":
            self.play_outage(names)
            return
        if not any(map(self.shards_on, names[:2])):  # The loss of these nodes would leave nothing to check.
            names.sort(key=lambda name: not self.shards_on(name))
        if "partition" in plot:
            self.refresh()
            self.cluster.faults.partition_sync(names[: rng.randint(1, len(names) // 2)])
            self.check(self.pause_s())
        for name in {"failures": names[:2], "partition": [], "partition and crash": [rng.choice(names)]}[plot]:
            self.kill(name)
            self.check(self.pause_s())
        self.check(4)

    def play_outage(self, names):
        """Kill all nodes, and restart them until there is a master. That must take just the nodes that are named."""
        for name in names:
            self.kill(name)
            self.cluster.sleep_sync(self.rng.choice([0, 0.2, 1]))
        count, voters = needed_returns(self.check(0.1))
        for name in self.rng.sample(names, len(names)):
            self.restart(name)
            count -= name in voters
            if not count:
                break
            story = self.check(1)
            assert needed_returns(story) == (count, voters & self.dead.keys())
            assert not re.search(rf"being elected|{NAME} failed first", story) or names[0] in self.dead
            assert self.cluster.snapshot_sync()["master"] is None
        assert not needed_returns(self.check(5))
        assert self.cluster.snapshot_sync()["master"]


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def play(stack, seed, policy):
    scene = LevelScene(stack, seed, (3, 3, 4, 5, 3, 5, 6)[seed % 7], policy, has_files=seed % 3 == 0)
    scene.play(PLOTS[seed % 5])
    print(dict(scene.counts))
    assert scene.counts["denied calls"] + scene.counts["crosses"]


@pytest.mark.parametrize("seed", in_tiers([1], 10, 100))
def test_each_claim_about_a_level_and_each_cross_is_true(stack, seed):
    """With ``-rP``, this prints how many claims were checked."""
    play(stack, seed, ("raft", "quorum")[seed % 2])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_the_claims_are_true_under_primary_backup(stack, seed):
    play(stack, seed, "primary_backup")


@pytest.mark.parametrize(("policy", "writes"), [("quorum", "read, write at one"), ("raft", "write at no level")])
def test_a_cut_off_replica_keeps_its_old_copy_and_its_level(stack, policy, writes):
    cluster = stack.enter_context(gs.simulate(3, seed=1, db={"replication": policy, "shards": 1}))
    cluster.db.create_container_sync("weather")
    cluster.db.set_sync("weather", "Oslo", "rain", consistency="all")
    view = stack.enter_context(closing(cluster.view("replicas", update_s=3600)))
    follower = min(cluster.nodes.keys() - {cluster.locate_sync("Oslo", container="weather")["leader"]})
    cluster.faults.isolate_sync(follower)
    cluster.db.set_sync("weather", "Oslo", "sun", via=max(cluster.nodes.keys() - {follower}))
    cluster.sleep_sync(3)
    view.refresh()
    words = Reading(view).words
    assert any(re.fullmatch(r"old|−\d", word) for word in words)
    assert any(line.startswith(f"via {follower}: read") and line.endswith(writes) for line in words)
    assert "may be missing" not in Reading(view).story


@pytest.mark.slow
def test_a_denied_read_that_works_is_caught(stack, monkeypatch):
    scene = LevelScene(stack, 1, 3, "quorum", has_files=False)
    scene.cluster.faults.isolate_sync("n3")
    scene.check(1)
    denial = level_paths.LevelAccess(frozenset(), level_paths.CALLS)
    monkeypatch.setattr(level_paths.LevelPaths, "_access", lambda *_: denial)
    with pytest.raises(AssertionError, match="wrong level"):
        scene.check(1)


@pytest.mark.slow
def test_a_cross_on_a_node_that_never_had_the_copy_is_caught(stack, monkeypatch):
    scene = LevelScene(stack, 0, 5, "raft", has_files=True)
    copies_of = queries._copies
    monkeypatch.setattr(queries, "_copies", lambda states, owners, holders: copies_of(states, [*states], holders))
    with pytest.raises(AssertionError, match="wrong cross"):
        scene.play("outage")


@pytest.mark.slow
def test_the_headline_has_counted_the_copies_that_the_pane_shows(stack):
    scene = LevelScene(stack, 1, 9, "raft", has_files=True)
    scene.kill("n4")
    scene.cluster.wait_settled_sync(120)
    scene.cluster.sleep_sync(2)
    scene.refresh()
    assert "all files are fully replicated" in scene.board.picture["story"]["more"]


@pytest.mark.slow
def test_a_new_node_raises_no_hope_in_a_total_outage(stack):
    scene = LevelScene(stack, 1, 6, "raft", has_files=True)
    for name in scene.running:
        scene.kill(name)
    scene.refresh()
    words = [*scene.board.picture["story"].values(), *scene.board.picture["pane_answers"]]
    assert "every call fails" in " ".join(words)
    assert "not been confirmed" not in " ".join(words)

    async def begin_join():
        return asyncio.ensure_future(scene.cluster.add_node())

    join = scene.cluster.run(begin_join())
    scene.cluster.sleep_sync(2)
    scene.refresh()
    join.cancel()
    assert "n7" in scene.cluster.nodes
    words = [*scene.board.picture["story"].values(), *scene.board.picture["pane_answers"]]
    assert "must return" in " ".join(words)
    assert "perhaps" not in " ".join(words)
