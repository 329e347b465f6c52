"""Objects are refused before a node has no memory left."""

from __future__ import annotations

from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, Compacted, Conflict, TooLarge
from gostore.sim import SimCluster
from gostore.store.db import state_machine
from gostore.store.db.memory_limit import (
    GROWTH_BYTES_S,
    HISTORY_KEPT_BYTES,
    HISTORY_POLLS,
    LOOK_S,
    LOOK_S_MAX,
    SPARE_BYTES_MIN,
    is_new_additive_write,
)
from gostore.store.db.mvcc import Store

MIB = 1024 * 1024


def free(cluster: SimCluster, name: str, size: int) -> None:
    """The machine of a node has so much memory left."""
    app = cluster._machines[name].app
    assert app is not None
    unlimited = app.env.free_bytes() is None
    app.env.free_bytes, app.env.memory_bytes = lambda: size, lambda: 300 * MIB
    if unlimited:  # as it would be from the start
        cluster.sim.node(name).loop.call_soon(lambda: app.env.tasks.start(app.db._memory.run(), name="db-memory"))


def test_a_node_without_memory_stops_writes_everywhere_and_deleting_goes_on() -> None:
    """It need not be the leader: equal nodes have equal copies."""
    with gs.simulate(3, seed=2, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("c")
        for number in range(20):
            cluster.db.set_sync("c", f"k{number}", number)
        cluster.wait_settled_sync()
        for name in cluster.nodes:
            free(cluster, name, 101 * MIB)
        cluster.db.set_sync("c", "k0", 0)
        free(cluster, "n2", 99 * MIB)  # less than a third of what it uses
        cluster.sleep_sync(2 * LOOK_S)
        with pytest.raises(TooLarge, match="n2 has too little memory for more objects: delete some, or give"):
            cluster.db.set_sync("c", "new", 0)
        with pytest.raises(TooLarge, match="n2 has too little memory"):
            cluster.fs.write_sync("/f", b"its header is an object, too")
        assert cluster.db.get_sync("c", "k3") == 3
        for number in range(20):
            cluster.db.delete_sync("c", f"k{number}")
        (note,) = [line for line in _problems(cluster) if "memory" in line]
        assert note == "n2 rejects new objects, as its memory is full: delete objects, or give it more memory"
        free(cluster, "n2", 500 * MIB)  # as it says
        cluster.sleep_sync(2 * LOOK_S)
        cluster.db.set_sync("c", "k0", 0)
        assert _problems(cluster) == []


def test_a_full_node_rejects_a_malformed_batch_as_any_node_does() -> None:
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:

        def send(batch: list[Any]) -> Any:
            return cluster.call_sync("n1", "db", "shard", 0, "commits", [batch])

        cluster.wait_settled_sync()
        rejected = send([[None, [], 5]])
        free(cluster, "n1", MIB)
        cluster.sleep_sync(2 * LOOK_S)
        assert cluster.nodes["n1"].status_sync()["short_of_memory"]
        assert send([[None, [], 5]]) == rejected
        with pytest.raises(BadRequest, match="no function 'commits'"):
            send([[]])


def shards_of(cluster: SimCluster, name: str) -> list[Any]:
    app: Any = cluster._machines[name].app
    return list(app.db.replicas)


@pytest.mark.parametrize(("nodes", "replication"), [(4, "raft"), (3, "primary_backup"), (3, "quorum")])
def test_a_full_cluster_accepts_every_kind_of_deletion(nodes: int, replication: str) -> None:
    with gs.simulate(nodes, seed=3, db={"shards": 4, "replication": replication}) as cluster:
        db, fs = cluster.db, cluster.fs
        for container in ("c", "dropped"):
            db.create_container_sync(container)
            for key in "abcd":
                db.set_sync(container, key, {"x": "long" * 10, "y": 1})
        for version in range(3):
            fs.write_sync("/d/f", bytes([version]) * 100, keep=5)
        for name in cluster.nodes:
            free(cluster, name, 0)
        cluster.sleep_sync(2 * LOOK_S)

        db.drop_container_sync("dropped")
        assert "dropped" not in db.containers_sync()
        assert [fs.prune_sync("/d/f", keep=keep) for keep in (1, 0, 0)] == [1, 1, 0]
        fs.delete_sync("/d", recursive=True)
        assert not fs.exists_sync("/d")
        db.set_sync("c", "a", "short")
        db.delete_sync("c", "b")
        assert db.get_sync("c", "a") == "short"
        for key, value in (("a", "longer"), ("a", "equal"), ("b", 0)):
            with pytest.raises(TooLarge, match="too little memory"):
                db.set_sync("c", key, value)
        with pytest.raises(TooLarge, match="too little memory"):
            db.create_container_sync("new")


def test_a_full_shard_that_has_forgotten_drops_admits_a_container_for_a_deletion(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(state_machine, "DROPPED_MAX", 1)
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        for container in ("c", "dropped"):
            cluster.db.create_container_sync(container)
        cluster.db.set_sync("c", "k", 1)
        free(cluster, "n1", 0)
        cluster.sleep_sync(2 * LOOK_S)
        cluster.db.drop_container_sync("dropped")
        cluster.db.delete_sync("c", "k")
        assert not list(cluster.db.scan_sync("c"))


@pytest.mark.parametrize("shrinks", [True, False], ids=["memory is returned", "the allocator keeps it"])
def test_deleting_makes_room_for_as_much_again_and_replicas_agree(shrinks: bool) -> None:
    value, count = bytes(100_000), 10
    with gs.simulate(3, seed=4, db={"shards": 1}) as cluster:
        (shard,), resident = shards_of(cluster, "n2"), 0

        def used() -> int:
            nonlocal resident
            held = shard.machine.store.memory_bytes + shard.replication._group.raft.log.cached_bytes
            resident = max(held, 0 if shrinks else resident)
            return resident

        def fill() -> int:
            for number in range(2 * count):
                try:
                    cluster.db.set_sync("c", f"k{number}", value)
                except TooLarge:
                    return number
                cluster.sleep_sync(2 * LOOK_S)
            raise AssertionError("the node never became full")

        cluster.db.create_container_sync("c")
        free(cluster, "n2", SPARE_BYTES_MIN)
        app: Any = cluster._machines["n2"].app
        app.env.memory_bytes, app.env.free_bytes = used, lambda: SPARE_BYTES_MIN + count * len(value) - used()
        assert fill() == count
        for number in range(count):
            cluster.db.delete_sync("c", f"k{number}")
        cluster.sleep_sync(2 * LOOK_S)
        assert fill() == count
        cluster.sleep_sync((HISTORY_POLLS + 1) * LOOK_S)
        machines = [shards_of(cluster, name)[0].machine for name in cluster.nodes]
        assert [machine.store.history_bytes <= HISTORY_KEPT_BYTES for machine in machines] == [False, True, False]
        assert len({machine.digest() for machine in machines}) == 1


def test_a_follower_catches_up_from_a_leader_that_has_emptied_its_log_cache() -> None:
    with gs.simulate(3, seed=5, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.wait_settled_sync()
        away, _, leader = sorted(cluster.nodes, key=lambda n: shards_of(cluster, n)[0].replication.role == "primary")
        cluster.faults.kill_sync(away)
        for number in range(10):
            cluster.db.set_sync("c", f"k{number}", number)
        free(cluster, leader, 0)
        cluster.sleep_sync(2 * LOOK_S)
        assert shards_of(cluster, leader)[0].replication._group.raft.log.cached_bytes == 0
        cluster.faults.restart_sync(away)
        cluster.db.delete_sync("c", "k0")
        cluster.wait_settled_sync()
        cluster.sleep_sync(2 * LOOK_S)
        assert len({shards_of(cluster, name)[0].machine.digest() for name in cluster.nodes}) == 1


def test_a_trimmed_history_refuses_what_it_has_lost_and_serves_the_rest() -> None:
    store = Store()
    for index in range(1, 5):
        store.write("c", "k", bytes([index]), index)
    store.trim_history(through=4, keep_bytes=store.history_bytes)
    assert store.history_floor == 0
    store.trim_history(through=2, keep_bytes=0)
    assert store.read("c", "k", at=2) == (2, b"\2")
    assert [change.index for change in store.written("c", "", None, after=2)] == [3, 4]
    with pytest.raises(Conflict):
        store.read("c", "k", at=1)
    with pytest.raises(Compacted):
        store.written("c", "", None, after=1)


def _problems(cluster: SimCluster) -> list[str]:
    from gostore.store.client.status import health

    cluster.snapshot_sync()
    return list(map(str, health.problems(cluster.reports.statuses, [])))


def test_a_small_process_needs_some_memory_as_well() -> None:
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        free(cluster, "n1", SPARE_BYTES_MIN - 1)
        cluster.sleep_sync(2 * LOOK_S)
        with pytest.raises(TooLarge):
            cluster.db.set_sync("c", "k", 1)


def test_a_node_looks_seldom_while_much_is_free_and_in_time_when_it_is_used_up() -> None:
    left, looks = 4096 * MIB, 0

    def look() -> int:
        nonlocal looks
        looks += 1
        return left

    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        free(cluster, "n1", left)
        app: Any = cluster._machines["n1"].app
        app.env.free_bytes = look
        cluster.sleep_sync(100.0)
        assert looks <= 100.0 / LOOK_S_MAX + 1
        while left > SPARE_BYTES_MIN:
            cluster.sleep_sync(0.1)
            left -= GROWTH_BYTES_S // 10
        cluster.sleep_sync(LOOK_S)
        assert app.db._memory.is_short


@pytest.mark.parametrize(
    ("request_", "writes", "expected"),
    [
        (["client", 1, False], [["set", "c", "k", [], 1]], True),
        (["client", 1, True], [["set", "c", "k", [], 1]], False),  # it may have had its effect
        (None, [["set", "c", "k", [], 1]], True),
        (None, [["set", "c", "k", [], 1], ["delete", "c", "j", [], None]], False),
        (None, [], False),
    ],
)
def test_what_is_refused(request_: Any, writes: list[Any], expected: bool) -> None:
    assert is_new_additive_write(request_, writes) is expected
