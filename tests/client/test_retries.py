"""What ends a call keeps its outcome unknown if an earlier attempt may have run, and stuck calls hold up no others."""

import asyncio

import pytest

import gostore as gs
from gostore.core.errors import GoStoreError, Timeout, Unavailable
from gostore.core.transaction_blocks import Block


@pytest.fixture
def cluster():
    with gs.simulate(3, seed=1, db={"shards": 2}, hashed=False, routing="connect") as cluster:
        cluster.db.create_container_sync("t", separator="/")
        cluster.wait_settled_sync()
        for node in (*cluster.nodes, None):
            cluster.db.set_sync("t", "a/free", 1, via=node)
        yield cluster


@pytest.mark.parametrize("obstacle", ["window", "ended node"])
@pytest.mark.parametrize("earlier", [Unavailable("refused"), Timeout("no answer")])
def test_an_unsent_retry_is_as_definite_as_the_attempt_before(cluster, obstacle, earlier):
    connection = cluster._connected()

    async def retry():
        if obstacle == "window":
            connection.window._has_room = lambda lane: False
            connection.window.waiting_max = 0
        else:
            connection.ended("n1")
        await connection.call("db", "commit", [], [], via="n1", after=earlier)

    with pytest.raises(GoStoreError, match=r"not sent|does not run") as caught:
        cluster.run(retry())
    assert caught.value.definite == earlier.definite


@pytest.mark.parametrize("refused", ["find_serving", "call_alive"])
def test_an_interrupted_change_of_a_tree_stays_indefinite(cluster, refused):
    cluster.fs.write_sync("/a/b", b"x")
    connection = cluster._connected()

    async def refuse(*args, **options):
        raise Unavailable("no leader")

    async def interrupt(*args, **options):
        setattr(connection, refused, refuse)
        raise Unavailable("half of it is done", definite=False)

    connection.call_alive = interrupt
    with pytest.raises(GoStoreError) as caught:
        cluster.fs.copy_sync("/a", "/c", recursive=True, overwrite=True)
    assert not caught.value.definite


@pytest.mark.parametrize("fault", ["kill", "isolate"])
def test_a_block_is_not_sent_to_a_failed_node(cluster, fault):
    cluster.run(getattr(cluster.faults, fault)(cluster._connected().leader("t", "a/free")))
    began_s = cluster.time_s
    for _ in cluster.nodes:
        cluster.db.run_sync(Block().let("one", 1).add("t", "a/free", 1))
    assert cluster.time_s - began_s < 3, "of virtual time"
    assert cluster.db.get_sync("t", "a/free") == 4


@pytest.mark.parametrize(
    ("kind", "count"), [("get", 20), ("get", 200), ("scan", 20), pytest.param("set", 200, marks=pytest.mark.slow)]
)
def test_calls_that_wait_for_a_locked_key_do_not_block_its_shard(cluster, kind, count):
    async def call(key):
        if kind == "scan":
            return [found async for found in cluster.db.keys("t", prefix=key)]
        return await (cluster.db.get("t", key) if kind == "get" else cluster.db.set("t", key, 1))

    async def scenario():
        for node in cluster.running().values():
            shard, *place = node.db.database.find_place(["t", "a/locked"])
            node.db._shards[shard].machine.locks.acquire("x", [], [tuple(place)])
        stuck = asyncio.gather(*(call("a/locked") for _ in range(count)), return_exceptions=True)
        for _ in range(3):
            await asyncio.sleep(1.2)
            async with asyncio.timeout(1):  # of virtual time
                await call("a/free")
        assert not stuck.done()
        stuck.cancel()
        await asyncio.gather(stuck, return_exceptions=True)

    cluster.run(scenario())


def test_scans_of_the_chunks_move_to_a_node_without_a_cut_link(cluster):
    cluster.fs.write_sync("/a", bytes(range(250)) * 100)
    cluster.wait_settled_sync()
    cluster.faults.partition_sync(["n1"], ["n3"])
    began_s = cluster.time_s
    for _ in cluster.nodes:
        assert cluster.fs.check_sync()["health"]["state"] == "healthy"
    for _ in cluster.nodes:
        assert not cluster.fs.lost_sync()
    assert cluster.time_s - began_s < 3, "of virtual time"


@pytest.mark.slow
def test_calls_time_out_while_all_nodes_are_cut_off_and_only_a_named_node_refuses():
    async def fail(call, after_s):
        await asyncio.sleep(after_s)
        with pytest.raises(GoStoreError) as raised:
            await call
        return type(raised.value)

    async def main(cluster):
        await cluster.db.create_container("c")
        await cluster.faults.partition(["n1"], ["n2"], ["n3"])
        calls = [cluster.db.get("c", "k") for _ in range(4)] + [cluster.db.set("c", "k", 1) for _ in range(4)]
        return await asyncio.gather(*map(fail, [*calls, cluster.db.get("c", "k", via="n1")], range(9)))

    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        assert cluster.run(main(cluster)) == [Timeout] * 8 + [Unavailable]
