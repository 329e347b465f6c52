"""Every picture and every step of a replay is true at its own moment, under random faults and all three policies."""

import asyncio
import random
from contextlib import closing, suppress

import pytest

import gostore as gs
from gostore.clusters.index import history, read_paths
from gostore.clusters.index.records import Access
from gostore.store.fs.namespace import lookup, sharding
from gostore.viz.live.control import simulated_moments
from tests.support.picture_oracle import READ_S, PictureOracle
from tests.support.seeds import then_sweep
from tests.support.store_oracle import POLICIES

CONTENTS = {path: path * 1500 for path in ("/top.txt", "/a/one.txt", "/b/two.txt", "/c/d/three.txt", "/e/four.txt")}
FAULTS = ("kill", "kill two", "pause", "partition", "partition", "isolate", "join", "wipe")


async def write(cluster, rng):
    with suppress(gs.GoStoreError, TimeoutError):
        async with asyncio.timeout(0.5):
            if rng.random() < 0.5:
                await cluster.db.set("bank", "bob", rng.randrange(100), via=rng.choice(list(cluster.running())))
                return
            async with cluster.db.transaction() as transaction:
                for key in ("alice", "bob"):
                    transaction.set("bank", key, rng.randrange(100))


async def suffer(cluster, rng, fault):
    await write(cluster, rng)
    nodes = rng.sample(list(cluster.nodes), 2)
    if fault == "join":
        await cluster.add_node()
    elif fault == "partition":
        await cluster.faults.partition(nodes)
    elif fault == "kill two":
        await asyncio.gather(*map(cluster.faults.kill, nodes))
    else:
        await getattr(cluster.faults, fault.replace("wipe", "lose_disk"))(nodes[0])
    await write(cluster, rng)
    await cluster.sleep(3.5 + READ_S)


async def recover(cluster):
    await cluster.faults.heal()
    for node in cluster.nodes:
        if cluster.process_state(node) == "paused":
            await cluster.faults.resume(node)
        elif node not in cluster.running():
            await cluster.faults.restart(node)
    await cluster.sleep(1 + READ_S)


def audit(seed, policy, faults=None):
    rng = random.Random(f"{seed} {policy}")
    with gs.simulate(5, seed=seed, hashed=False, db={"shards": 4, "replication": policy}) as cluster:
        cluster.wait_settled_sync()
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 0)
        for path, content in CONTENTS.items():
            cluster.fs.write_sync(path, content, via="n1")
        cluster.wait_settled_sync()
        with closing(cluster.view()) as view:
            # Pictures start trial reads, so they must not depend on real time.
            view._controller.refresher.snapshots.stop()
            oracle = PictureOracle(cluster, view, CONTENTS)
            oracle.followed = "bank", ["bob"]
            view.open_row = "members"
            for number, fault in enumerate(faults or rng.sample(FAULTS, 2)):
                print(fault, "at", cluster.sim.now)
                view.follow("bob" if (seed + number) % 2 else "")
                cluster.run(suffer(cluster, rng, fault))
                oracle.check_replays()
                cluster.run(recover(cluster))
                oracle.check_replays()
            if oracle.errors:
                raise oracle.errors[0]
            oracle.check_reads()
    print("checked:", dict(oracle.counts))
    return oracle.counts


@pytest.fixture(autouse=True)
def unlimited_pictures(monkeypatch):
    monkeypatch.setattr(simulated_moments, "TOKENS_MAX", 1e6)


@pytest.mark.slow
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("seed", then_sweep(range(3), 30))
def test_pictures_and_replays_are_true_under_random_faults(seed, policy):
    counts = audit(seed, policy)
    assert counts["pictures"] > 10
    assert counts["steps of rumours"]


def test_pictures_and_replays_of_a_partition_are_true():
    counts = audit(1, "raft", ["partition", "kill"])  # The partition alone causes a repair only by chance.
    assert all(counts[kind] for kind in ("reads", "applied", "steps of transactions", "steps of repairs"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "planted"),
    [
        (read_paths.ReadPaths, "access", lambda *_: Access()),
        (history.History, "at", lambda self, order: self._polls[-1]),
    ],
)
def test_the_oracle_catches_a_false_claim_and_an_invented_past(monkeypatch, owner, name, planted):
    monkeypatch.setattr(owner, name, planted)
    with pytest.raises(AssertionError):
        audit(1, "raft", ["partition", "kill two"])


def test_the_index_knows_the_keys_that_the_file_system_reads():
    assert {sharding.ENTRIES, sharding.INTENTS, sharding.ROOT_ID, lookup.MOVED} == set(read_paths.FIRST_USE_KEYS)
