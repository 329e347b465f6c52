"""A client that knows the leaders sends each of them one batch, whose members stay independent."""

import asyncio
from random import Random

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, GoStoreError, WrongType
from gostore.store.api.ring_tokens import shard_of

KEYS = [f"k{number}" for number in range(32)]


def each(call, *args):
    return asyncio.gather(*(call("t", key, *args) for key in KEYS))


async def prepare(cluster):
    await cluster.db.create_container("t")
    await cluster.wait_settled()
    for _ in range(2):
        await each(cluster.db.set, 0)


@pytest.fixture
def cluster():
    with gs.simulate(3, seed=1, routing="launch", db={"shards": 6}) as cluster:
        cluster.run(prepare(cluster))
        yield cluster


def test_concurrent_calls_need_one_request_for_each_leader(cluster):
    async def scenario():
        leaders = {shard["primary"] for shard in await cluster.db.shards()}
        before = (await cluster.totals())["requests"]["db"]
        versions = await each(cluster.db.set, 7)
        assert await each(cluster.db.get_versioned) == [(7, version) for version in versions]
        assert (await cluster.totals())["requests"]["db"] == before + 2 * len(leaders)

    cluster.run(scenario())


def test_a_lone_call_after_a_crowd_is_sent_at_once(cluster):
    async def scenario():
        await each(cluster.db.set, 1)
        lone = asyncio.create_task(cluster.db.set("t", "k0", 2))
        for _ in range(5):  # No virtual time passes.
            await asyncio.sleep(0)
        assert cluster._connection.endpoint.statistics()["calls_in_flight"] == 1
        await lone

    cluster.run(scenario())


def test_errors_and_large_values_stay_with_their_calls(cluster):
    async def scenario():
        db = cluster.db
        await db.set("t", "large", bytes(100_000))
        calls = [each(db.get), db.get("t", ""), db.get("t", "large"), each(db.add, 0), db.add("t", "large", 1)]
        values, empty, large, versions, wrong = await asyncio.gather(*calls, return_exceptions=True)
        assert (values, len(large), len(versions)) == ([0] * len(KEYS), 100_000, len(KEYS))
        assert (type(empty), type(wrong)) == (BadRequest, WrongType)

    cluster.run(scenario())


def test_a_locked_key_delays_only_its_own_calls(cluster):
    async def scenario():
        for node in cluster.running().values():
            if place := node.db.database.find_place(["t", "locked"]):
                node.db._shards[place[0]].machine.locks.acquire("x", [], [place[1:]])
        began_s = cluster.time_s
        locked = [
            asyncio.create_task(call) for call in (cluster.db.get("t", "locked"), cluster.db.set("t", "locked", 1))
        ]
        await asyncio.gather(each(cluster.db.get), each(cluster.db.set, 1))
        assert cluster.time_s - began_s < 0.1
        done, _ = await asyncio.wait(locked, timeout=0.5)
        assert not done
        for task in locked:
            task.cancel()

    cluster.run(scenario())


def test_batches_follow_a_container_that_was_created_anew(cluster):
    async def scenario():
        await cluster.db.drop_container("t")
        await cluster.db.create_container("t", separator="1")
        await each(cluster.db.add, 5)
        assert await each(cluster.db.get) == [5] * len(KEYS)

    cluster.run(scenario())


def test_the_reads_of_a_transaction_share_requests_and_see_its_snapshot(cluster):
    async def scenario():
        db = cluster.db
        first = {shard_of(key, None, 6): key for key in map(str, range(100))}
        assert len(first) == 6
        await db.delete("t", "k0")
        async with db.transaction() as transaction:
            await asyncio.gather(*(transaction.get("t", key) for key in first.values()))
            await db.set_many("t", dict.fromkeys(KEYS[:20], "later"))
            await db.delete("t", "k31")
            before = (await cluster.totals())["requests"]["db"]
            assert await each(transaction.get) == [None] + [0] * 31
            # The first read has no company yet, and the others need one request for each leader.
            assert (await cluster.totals())["requests"]["db"] <= before + 1 + len(cluster.nodes)
            transaction.abort()

    cluster.run(scenario())


def test_a_batch_declines_a_read_of_a_snapshot_that_its_leader_lacks(cluster):
    leader = cluster._connection.leader("t", "k0")
    reads = [["t", "k0"], ["t", "k0", 10**9], ["t", "k0", -1], ["t", "k0", "text"]]
    answered, *declined = cluster.call_sync(leader, "db", "gets", reads)
    assert answered is not None
    assert declined == [None] * 3


def test_a_node_without_batches_of_reads_gets_single_ones(cluster):
    async def scenario():
        for node in cluster.running().values():
            del node.endpoint._dispatcher._routes[b"db.gets"]
        assert await each(cluster.db.get) == [0] * len(KEYS)

    cluster.run(scenario())


def test_a_deposed_leader_answers_no_read_of_a_batch(cluster):
    async def scenario():
        former = cluster._connection.leader("t", "k0")
        await cluster.faults.partition([former])
        (answer,) = await cluster.call(former, "db", "gets", [["t", "k0"]])
        assert not isinstance(answer, list)

    cluster.run(scenario())


@pytest.mark.slow_except("0")
@pytest.mark.parametrize("seed", range(2))
def test_batched_counters_lose_and_repeat_nothing_through_faults(seed):
    async def count(container, key, until_s):
        least = most = 0
        while cluster.time_s < until_s:
            try:
                await cluster.db.add(container, key, 1)
                least, most = least + 1, most + 1
            except GoStoreError as error:
                most += not error.definite
            assert least <= await cluster.db.get(container, key) <= most
        assert least > 5

    async def scenario():
        await prepare(cluster)
        rng, faults = Random(seed), cluster.faults
        counters = each(count, cluster.time_s + 9)
        partition = (lambda node: faults.partition([node]), lambda node: faults.heal())
        for inject, repair in rng.sample([(faults.kill, faults.restart), (faults.pause, faults.resume), partition], 3):
            await asyncio.sleep(rng.uniform(0.3, 1))
            await inject(node := rng.choice(list(cluster.nodes)))
            await asyncio.sleep(2)
            await repair(node)
        await counters

    with gs.simulate(3, seed=seed, routing="connect", latency=0.02) as cluster:
        cluster.run(scenario())


def test_callers_that_have_all_returned_wait_for_no_timer(cluster, monkeypatch):
    async def repeat(container, key):
        for number in range(5):
            await cluster.db.set(container, key, number)

    async def scenario():
        began_s = cluster.time_s
        await each(repeat)
        assert cluster.time_s - began_s < 1

    monkeypatch.setattr("gostore.store.client.batching.HOLD_S", 1.0)
    cluster.run(scenario())


def test_full_batches_do_not_wait_for_the_rest_of_their_round():
    async def client(number):
        for value in range(8):
            await distant.db.set("t", f"c{number}", value)

    async def scenario():
        await distant.db.create_container("t")
        await distant.wait_settled()
        began_s = distant.time_s
        await asyncio.gather(*map(client, range(256)))
        return (distant.time_s - began_s) / 0.04

    with gs.simulate(3, seed=1, db={"shards": 4}, latency=0.02, routing="launch", hashed=False) as distant:
        assert distant.run(scenario()) < 12, "round trips, in virtual time"
