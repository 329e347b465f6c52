"""A call's consistency level decides how many replicas take part, or the call is refused."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

import gostore as gs
from gostore.check.history import History
from gostore.sim import SimCluster
from gostore.store.db.policies.quorum import Quorum
from gostore.store.db.raft import RaftReplication
from tests.support.levels import DELAY_S, EXPECTED_S, LEVELS, PAIRS, measure, overlap

POLICIES = ("quorum", "raft")
READS_MIN = 20
REFUSAL_S = 0.1


def store(policy: str, nodes: int = 3, seed: int = 1, **options: Any) -> SimCluster:
    return gs.simulate(nodes, seed=seed, db={"replication": policy, "shards": 4}, **options)


def fill(cluster: SimCluster) -> list[str]:
    """Write the key ``k`` of the container ``t`` everywhere, and return its owners."""
    cluster.db.create_container_sync("t")
    cluster.db.set_sync("t", "k", 0, consistency="all")
    cluster.wait_settled_sync()
    return list(cluster.locate_sync("k", container="t")["owners"])


def wait_suspected(cluster: SimCluster, asked: str, down: list[str]) -> None:
    def knows() -> bool:
        cls = cluster._machines[asked].app.cls
        return all(name in cls.suspected() or name not in cls.view.online for name in down)

    for _ in range(1000):
        if knows():
            return
        cluster.sleep_sync(0.02)
    raise AssertionError(f"{asked} does not suspect {down}")


def refusal(cluster: SimCluster, call: Callable[[], object]) -> gs.Unavailable:
    began_s = cluster.sim.now
    with pytest.raises(gs.Unavailable) as caught:
        call()
    assert caught.value.definite
    assert cluster.sim.now - began_s < REFUSAL_S
    return caught.value


def calls(cluster: SimCluster, level: str, via: str | None) -> dict[str, Callable[[], object]]:
    db = cluster.db
    options: dict[str, Any] = {"consistency": level, "via": via}
    return {
        "get": partial(db.get_sync, "t", "k", **options),
        "get_versioned": partial(db.get_versioned_sync, "t", "k", **options),
        "exists": partial(db.exists_sync, "t", "k", **options),
        "scan": partial(db.scan_sync, "t", **options),
        "scan_page": partial(db.scan_page_sync, "t", **options),
        "keys": lambda: list(db.keys_sync("t", **options)),
        "delete": partial(db.delete_sync, "t", "k", **options),
        "set": partial(db.set_sync, "t", "k", 1, **options),
        "add": partial(db.add_sync, "t", "k", 1, **options),
    }


@pytest.mark.slow
@pytest.mark.parametrize(("write", "read"), PAIRS)
def test_latencies_under_quorum_follow_the_order_statistics(write: str, read: str) -> None:
    found = measure("quorum", write, read, 300)
    assert found.write_s == pytest.approx(EXPECTED_S[write], rel=0.15, abs=0.15 * DELAY_S)
    assert found.read_s == pytest.approx(EXPECTED_S[read], rel=0.15, abs=0.15 * DELAY_S)


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize(("write", "read"), PAIRS)
def test_reads_are_stale_exactly_if_the_levels_do_not_overlap(policy: str, write: str, read: str) -> None:
    assert (measure(policy, write, read, 60).stale_share == 0) == overlap(policy, write, read)


def missed_writes(policy: str, write: str, read: str, seed: int) -> tuple[int, int]:
    """Return how many reads missed a completed write, and how many succeeded, while nodes and links fail unannounced.

    Each key has one writer, which counts upwards. So the check needs only a comparison, and none of GoStore's checkers.
    """
    completed = dict.fromkeys("abc", 0)
    outcomes: list[bool] = []
    rng = random.Random(seed)

    async def write_forever(key: str) -> None:
        for number in range(1, 10_000):
            try:
                await cluster.db.set("t", key, number, consistency=write)
                completed[key] = number
            except gs.GoStoreError:
                await asyncio.sleep(0.2)
            await asyncio.sleep(rng.uniform(0.01, 0.2))

    async def read_forever(node: str) -> None:
        while True:
            least = dict(completed)
            try:
                if rng.random() < 0.8:
                    key = rng.choice("abc")
                    outcomes.append(await cluster.db.get("t", key, default=0, consistency=read, via=node) < least[key])
                else:
                    rows = dict(await cluster.db.scan("t", consistency=read, via=node))
                    outcomes.append(any(rows.get(key, 0) < number for key, number in least.items()))
            except gs.GoStoreError:
                pass
            await asyncio.sleep(rng.uniform(0.01, 0.1))

    async def scenario() -> None:
        tasks = [*map(asyncio.create_task, [*map(write_forever, completed), *map(read_forever, cluster.nodes)])]
        for _ in range(3):  # Reads at "all" succeed only between faults, and some schedules leave little time for them.
            if len(outcomes) <= READS_MIN:
                await cluster.random_faults(12, ["kill", "power_cut", "pause", "partition", "loss", "reorder"])
        for task in tasks:
            task.cancel()

    with store(policy, seed=seed, latency=lambda rng: rng.expovariate(1 / DELAY_S), routing="connect") as cluster:
        fill(cluster)
        cluster.run(scenario())
    assert min(completed.values()) > 0
    return sum(outcomes), len(outcomes)


@pytest.mark.slow_except("one-one-quorum")
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize(("write", "read"), PAIRS)
def test_overlapping_levels_miss_no_completed_write_under_faults(policy: str, write: str, read: str) -> None:
    missed, reads = missed_writes(policy, write, read, seed=1 + PAIRS.index((write, read)))
    assert reads > READS_MIN
    if overlap(policy, write, read):
        assert missed == 0
    elif write == read == "one":  # The check can fail.
        assert missed > 0


@pytest.mark.parametrize("policy", POLICIES)
def test_a_write_at_all_survives_a_power_cut_at_a_replica_that_then_answers_alone(policy: str) -> None:
    with store(policy) as cluster:
        owners = fill(cluster)
        for number, node in enumerate(owners, 1):
            cluster.db.set_sync("t", "k", number, consistency="all")
            cluster.faults.power_cut_sync(node)
            cluster.faults.isolate_sync(node)
            cluster.faults.restart_sync(node)
            shard = cluster._machines[node].app.db.replicas[cluster.locate_sync("k", container="t")["shard"]]
            cluster.sleep_sync(0.05)
            physical = next(name for name in shard.machine.store.containers() if name.startswith("t@"))
            assert shard.reader.read(physical, "k", (), None)[0] == number
            cluster.faults.heal_sync()
            cluster.wait_settled_sync()


@pytest.mark.parametrize("policy", [*POLICIES, "primary_backup"])
@pytest.mark.parametrize("down", [["n3"], ["n2", "n3"]])
def test_a_level_that_cannot_be_met_is_refused_at_once_and_the_others_work(policy: str, down: list[str]) -> None:
    with store(policy, routing="connect") as cluster:
        cluster.db.create_container_sync("t")
        cluster.db.set_sync("t", "k", 0, consistency="all", via="n2")  # n1 need not know the container.
        cluster.wait_settled_sync()
        cluster.faults.kill_sync(down)
        wait_suspected(cluster, "n1", down)
        for level, needed in zip(LEVELS, (1, 2, 3), strict=True):
            for name, call in calls(cluster, level, "n1").items():
                is_write = name in ("set", "add", "delete")
                least = max(needed, 2) if is_write and policy != "quorum" else needed
                if least <= 3 - len(down):
                    call()
                    continue
                error = refusal(cluster, call)
                assert (error.details["needed"], error.details["down"]) == (least, down)
                assert f"needs {least} of the 3 replicas" in error.message
                assert ("Raft commits no write without a majority" in error.message) == (least > needed)
        cluster.sleep_sync(1)
        before = cluster.db.get_sync("t", "k", consistency="one", via="n1")
        refusal(cluster, partial(cluster.db.set_sync, "t", "k", "refused", consistency="all", via="n1"))
        cluster.faults.restart_sync(down)
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("t", "k", consistency="all") == before


@pytest.mark.parametrize("policy", POLICIES)
def test_a_call_without_a_level_waits_for_the_replicas(policy: str) -> None:
    async def scenario() -> None:
        write = asyncio.create_task(cluster.db.set("t", "k", 1))
        await asyncio.sleep(3)
        assert not write.done()
        await cluster.faults.restart(["n2", "n3"])
        await write

    with store(policy) as cluster:
        fill(cluster)
        cluster.faults.kill_sync(["n2", "n3"])
        wait_suspected(cluster, "n1", ["n2", "n3"])
        cluster.run(scenario())


def test_a_substitute_counts_for_a_quorum_but_never_for_all() -> None:
    with store("quorum", 5) as cluster:
        first, *_ = fill(cluster)
        cluster.faults.kill_sync(first)
        cluster.wait_state_sync(first, "offline")
        cluster.sleep_sync(3)
        assert len(cluster.locate_sync("k", container="t")["owners"]) == 3
        for node in sorted(set(cluster.nodes) - {first}):
            for name in ("get", "set"):
                assert refusal(cluster, calls(cluster, "all", node)[name]).details["down"] == [first]
                calls(cluster, "quorum", node)[name]()


@pytest.mark.parametrize(("earlier", "level"), [("quorum", "one"), ("one", "quorum"), ("one", None)])
def test_a_write_that_stale_replicas_reject_never_takes_effect(earlier: str, level: str | None) -> None:
    with store("quorum") as cluster:
        fill(cluster)
        cluster.db.set_sync("t", "k", "text", consistency="all", via="n3")
        cluster.faults.isolate_sync("n1" if earlier == "one" else "n3")
        cluster.db.set_sync("t", "k", 5, consistency=earlier, via="n1")
        cluster.sleep_sync(0.01)
        with pytest.raises(gs.WrongType) as caught:
            cluster.db.add_sync("t", "k", 1, consistency=level, via="n3")
        assert caught.value.definite
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("t", "k", consistency="all") == 5


def test_a_write_at_one_obeys_a_raised_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    with gs.simulate(3, seed=1, db={"replication": "quorum", "shards": 1, "value_size_bytes_max": 4096}) as cluster:
        fill(cluster)
        shard = cluster._machines["n1"].app.db.replicas[0]
        with monkeypatch.context() as earlier:  # An earlier run of the node has logged a lower limit.
            earlier.setattr(shard, "_context", replace(shard._context, value_size_bytes_max=1024))
            cluster.db.set_sync("t", "k", 1, consistency="all", via="n1")
        cluster.db.set_sync("t", "k", bytes(2000), consistency="one", via="n1")
        assert cluster.db.get_sync("t", "k", consistency="all") == bytes(2000)


@pytest.mark.parametrize(
    ("read_quorum", "level", "stale"), [(1, None, ["n3"]), (2, None, ["n2", "n3"]), (2, "quorum", ["n2", "n3"])]
)
def test_a_write_that_a_stale_read_quorum_rejects_never_takes_effect(
    read_quorum: int, level: str | None, stale: list[str]
) -> None:
    settings = {"replication": "quorum", "shards": 1, "read_quorum": read_quorum, "write_quorum": 1}
    with gs.simulate(3, seed=1, db=settings) as cluster:
        fill(cluster)
        cluster.db.set_sync("t", "k", "text", consistency="all", via="n3")
        cluster.faults.partition_sync(stale)
        cluster.db.set_sync("t", "k", 5, via="n1")
        cluster.sleep_sync(0.01)
        with pytest.raises(gs.WrongType) as caught:
            cluster.db.add_sync("t", "k", 1, consistency=level, via="n3")
        assert caught.value.definite
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("t", "k", consistency="all") == 5


def test_a_failed_condition_stays_failed_when_an_earlier_deletion_arrives() -> None:
    with gs.simulate(
        3, seed=1, db={"replication": "quorum", "shards": 1, "read_quorum": 1, "write_quorum": 1}
    ) as cluster:
        fill(cluster)
        cluster.faults.isolate_sync("n3")
        cluster.db.delete_sync("t", "k", via="n1")
        cluster.sleep_sync(0.01)
        with pytest.raises(gs.PreconditionFailed):
            cluster.db.set_sync("t", "k", 1, if_version=0, via="n3")
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        assert cluster.db.scan_sync("t", consistency="all") == []


@pytest.mark.parametrize("lost", [2, 3])
def test_a_node_without_a_replica_refuses_for_a_raft_group_that_has_lost_its_majority(lost: int) -> None:
    with store("raft", 7) as cluster:
        down = sorted(fill(cluster)[:lost])
        cluster.faults.kill_sync(down)
        cluster.sleep_sync(10)
        for node in sorted(set(cluster.nodes) - set(down)):
            assert refusal(cluster, calls(cluster, "quorum", node)["get"]).details["down"]


@pytest.mark.parametrize("policy", POLICIES)
def test_a_client_does_not_accept_the_refusal_of_a_node_that_is_cut_off(policy: str) -> None:
    with store(policy, routing="connect") as cluster:
        fill(cluster)
        cluster.faults.partition_sync(["n1"], ["n2", "n3"])
        wait_suspected(cluster, "n1", ["n2", "n3"])
        refusal(cluster, calls(cluster, "quorum", "n1")["get"])
        for number in range(6):
            cluster.db.set_sync("t", "k", number, consistency="quorum")
            assert cluster.db.get_sync("t", "k", consistency="quorum") == number


@pytest.mark.parametrize("policy", POLICIES)
def test_a_write_at_all_is_in_doubt_if_a_replica_fails_unnoticed(policy: str) -> None:
    with store(policy, routing="connect") as cluster:
        first, _, last = fill(cluster)
        cluster.db.set_sync("t", "k", 1, consistency="all", via=first)
        cluster.faults.kill_sync(last)
        began_s = cluster.sim.now
        with pytest.raises(gs.GoStoreError, match=f"{last} is down") as caught:
            cluster.db.set_sync("t", "k", 2, consistency="all", via=first)
        assert not caught.value.definite
        assert cluster.sim.now - began_s < 10
        assert cluster.db.get_sync("t", "k") == 2


@pytest.mark.parametrize(("policy", "nodes"), [("raft", 1), ("quorum", 2)])
def test_all_means_every_node_of_a_cluster_with_fewer_nodes_than_replicas(policy: str, nodes: int) -> None:
    with store(policy, nodes) as cluster:
        fill(cluster)
        assert [cluster.db.get_sync("t", "k", consistency=level) for level in LEVELS] == [0, 0, 0]


@pytest.mark.parametrize("base", [RaftReplication, Quorum])
def test_a_users_policy_refuses_levels(base: type) -> None:
    class OwnRaft(RaftReplication):
        is_linearizable = True

    class OwnQuorum(Quorum):
        pass

    with gs.simulate(3, seed=1, policies={"replication": OwnQuorum if base is Quorum else OwnRaft}) as cluster:
        cluster.db.create_container_sync("t")
        for level in LEVELS:
            for call in calls(cluster, level, None).values():
                with pytest.raises(gs.NotSupported, match="built-in"):
                    call()


def test_calls_that_take_no_level_refuse_it() -> None:
    with store("raft") as cluster:
        fill(cluster)
        db = cluster.db
        for options in ({"if_version": 1}, {"lease": db.lease_sync(10)}):
            with pytest.raises(gs.BadRequest, match="has no level"):
                db.set_sync("t", "k", 1, consistency="all", **options)
        for level in ("stale", "ALL", 2, ""):
            with pytest.raises(gs.BadRequest, match="one, quorum, all"):
                db.set_sync("t", "k", 1, consistency=level)
        with pytest.raises(gs.BadRequest, match="one, quorum, all"):
            db.get_sync("t", "k", consistency="two")
        with db.transaction() as t:
            for call in (partial(t.get_sync, "t", "k"), partial(t.set, "t", "k", 1), partial(t.scan_sync, "t")):
                with pytest.raises(gs.BadRequest, match="transaction"):
                    call(consistency="all")
        with pytest.raises(gs.NotFound):
            db.get_sync("missing", "k", consistency="one")
        assert db.get_sync("t", "k") == 0


@pytest.mark.parametrize("level", LEVELS)
def test_a_checker_explains_that_a_level_is_no_model(level: str) -> None:
    with pytest.raises(gs.ConfigError, match="how many replicas take part.*names the model"):
        gs.check(History("register"), "register", consistency=level)


@pytest.mark.parametrize("policy", POLICIES)
def test_a_load_has_levels_whose_anomalies_the_checker_finds(policy: str) -> None:
    def is_linearizable(levels: dict[str, str]) -> bool:
        with store(policy, latency=0.02) as cluster:
            table = cluster.load_sync(
                list(cluster.nodes), "ycsb-a", clients=1, count=60, keys=2, record=True, consistency=levels
            )
            assert set(table["outcome"]) == {"ok"}
            return bool(gs.check(cluster.history, "register"))

    assert is_linearizable({"read": "one", "write": "all"})
    assert not is_linearizable({"read": "one", "write": "one"})


def test_a_load_uses_its_level_for_every_call_or_refuses_it() -> None:
    async def own() -> None:
        await cluster.db.get("t", "k")

    with store("quorum") as cluster:
        fill(cluster)
        for request in ("ycsb-f", ("fs.read", "/a"), own):
            with pytest.raises(gs.ConfigError, match="consistency"):
                cluster.load_sync(None, request, clients=1, count=1, consistency="one")
        for levels in ("two", {"reads": "one"}, ["one"]):
            with pytest.raises(gs.ConfigError, match="one, quorum, all"):
                cluster.load_sync(None, "ycsb-a", clients=1, count=1, consistency=levels)
        cluster.faults.kill_sync("n3")
        cluster.wait_state_sync("n3", "offline")
        requests = [("db.get", "t", "k"), ("db.set", "t", "k", 1)]
        table = cluster.load_sync(None, requests, clients=1, count=1, consistency={"write": "all"})
        assert list(table["outcome"]) == ["ok", "unavailable"]
        table = cluster.load_sync(None, "ycsb-a", clients=1, count=5, keys=5, consistency="all")
        assert set(table["outcome"]) == {"unavailable"}


@pytest.mark.parametrize(("nodes", "replicas", "majority"), [(1, 1, 1), (1, 3, 1), (3, 3, 2), (4, 4, 3), (5, 5, 3)])
def test_an_unset_quorum_is_a_majority_of_the_replicas(nodes: int, replicas: int, majority: int) -> None:
    with gs.simulate(nodes, seed=1, ring={"replicas": replicas}, db={"replication": "quorum", "shards": 1}) as cluster:
        fill(cluster)
        names = list(cluster.nodes)
        if majority < nodes:
            cluster.faults.partition_sync(names[:majority])
        cluster.db.set_sync("t", "k", 1, via="n1")
        assert cluster.db.get_sync("t", "k", via="n1") == 1
        for call in (partial(cluster.db.get_sync, "t", "k"), partial(cluster.db.set_sync, "t", "k", 2)):
            if majority < nodes:
                with pytest.raises((gs.Unavailable, gs.Timeout)):
                    call(via=names[-1])


@pytest.mark.parametrize("level", LEVELS)
def test_a_level_fails_while_only_substitutes_run(level: str) -> None:
    with store("quorum", ring={"replicas": 1}) as cluster:
        (owner,) = fill(cluster)
        asked = next(name for name in cluster.nodes if name != owner)
        cluster.faults.kill_sync(owner)
        cluster.sleep_sync(5)
        for call in calls(cluster, level, asked).values():
            error = refusal(cluster, call)
            assert (error.details["down"], "lower level" in error.message) == ([owner], False)


def test_a_read_at_all_finds_a_container_that_only_one_replica_knows() -> None:
    db = {"replication": "quorum", "shards": 1, "read_quorum": 1, "write_quorum": 1}
    with gs.simulate(3, seed=1, db=db) as cluster:
        cluster.wait_settled_sync()
        cluster.faults.partition_sync(["n3"])
        cluster.call_sync("n3", "db", "create_container", "t", None, None)
        cluster.db.set_sync("t", "k", "sun", via="n3")
        cluster.faults.heal_sync()
        assert cluster.db.get_sync("t", "k", consistency="all", via="n1") == "sun"


@pytest.mark.parametrize("is_suspected", [False, True])
def test_a_name_is_not_used_again_until_every_replica_has_dropped_its_container(is_suspected: bool) -> None:
    with store("quorum") as cluster:
        db = cluster.db
        fill(cluster)
        db.set_sync("t", "k", "old", via="n3")
        cluster.faults.partition_sync(["n3"])
        if is_suspected:
            cluster.sleep_sync(5)
        with pytest.raises((gs.Unavailable, gs.Timeout)) as caught:
            db.drop_container_sync("t")
        assert caught.value.definite == is_suspected
        if is_suspected:
            assert db.get_sync("t", "k") == "old"
        else:
            with pytest.raises(gs.AlreadyExists, match="being dropped"):
                db.create_container_sync("t")
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        if "t" in db.containers_sync():
            db.drop_container_sync("t")
        db.create_container_sync("t")
        db.set_sync("t", "k", "new", consistency="one", via="n3")
        cluster.wait_settled_sync()
        assert db.get_sync("t", "k", consistency="all") == "new"
