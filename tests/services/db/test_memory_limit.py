"""Objects are refused before a node has no memory left."""

from __future__ import annotations

from typing import Any

import pytest

import gostore as gs
from gostore.core.errors import TooLarge
from gostore.services.db.memory_limit import GROWTH_BYTES_S, LOOK_S, LOOK_S_MAX, SPARE_BYTES_MIN, is_new_additive_write
from gostore.sim import SimCluster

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
        assert note == "n2 takes no more objects, as its memory is full: delete objects, or give it more memory"
        free(cluster, "n2", 500 * MIB)  # as it says
        cluster.sleep_sync(2 * LOOK_S)
        cluster.db.set_sync("c", "k0", 0)
        assert _problems(cluster) == []


def _problems(cluster: SimCluster) -> list[str]:
    from gostore.client.status import health

    cluster.snapshot_sync()
    return list(map(str, health.problems(cluster._statuses, [])))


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
