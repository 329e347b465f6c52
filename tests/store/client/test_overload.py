"""The store keeps serving under bursts and overload, and a dead shard blocks no other. All times are virtual."""

import asyncio
from statistics import mean, median

import pytest

import gostore as gs
from gostore.common.errors import GoStoreError, Timeout, Unavailable
from gostore.store.api.keyvalue import RequestId, Write
from gostore.store.api.ring_tokens import shard_of
from gostore.store.comm.call_constants import REMEMBER_S
from tests.support.overload import (
    CONNECTIONS,
    LOADS,
    SLOW_CPU,
    TIMES,
    Rates,
    connect,
    get,
    put,
    simulate_overload,
    transfer,
    write_file,
)


@pytest.mark.slow
@pytest.mark.parametrize("connections", CONNECTIONS)
@pytest.mark.parametrize("times", TIMES)
@pytest.mark.parametrize("load", LOADS)
def test_an_overloaded_store_serves_most_of_its_peak_rate(load, times, connections):
    """A run has only about a hundred transactions, and its share varies by 20 points, so three runs are averaged."""
    seeds = (1, 2, 3) if load == "transactions" else (1,)
    peaks, served, stable = zip(*(simulate_overload(load, times, connections, seed) for seed in seeds), strict=True)
    rates = Rates(mean(peaks), mean(served), all(stable))
    assert rates.is_sound, str(rates)


@pytest.mark.slow
@pytest.mark.parametrize("routing", ["any", "launch"])
@pytest.mark.parametrize(("call", "count"), [(put, 5000), (get, 5000), (write_file, 300), (transfer, 300)])
def test_a_burst_succeeds_on_slow_nodes(call, count, routing):
    async def scenario():
        await connect(cluster, 0)
        results = await asyncio.gather(*(call(cluster, number) for number in range(count)), return_exceptions=True)
        assert not [result for result in results if isinstance(result, Exception)]

    with gs.simulate(3, seed=1, routing=routing, **SLOW_CPU) as cluster:
        cluster.run(scenario())


def test_a_refused_write_has_no_effect_and_a_lease_outlives_the_overload():
    async def scenario():
        await connect(cluster, 0)
        async with cluster.db.lease(2.0) as lease:
            await cluster.db.set("t", "leased", 1, lease=lease)
            writes = [[["set", "t", f"k{number}", [], 1]] for number in range(400)]
            calls = (cluster.call("n1", "db", "commit", [], write) for write in writes)  # past the client's window
            results = await asyncio.gather(*calls, return_exceptions=True)
            refused = [result for result in results if isinstance(result, Exception)]
            assert refused
            assert all(type(error) is Unavailable and error.definite for error in refused)
            assert (await cluster.statistics())["n1"]["comm"]["overload_refusals"] == len(refused)
            written = {f"k{number}" for number, result in enumerate(results) if isinstance(result, list)}
            assert {key async for key in cluster.db.keys("t")} == written | {"leased"}

    with gs.simulate(3, seed=1, latency=0.15, db={"shards": 1}) as cluster:
        cluster.run(scenario())


def test_a_refusal_after_an_uncertain_attempt_is_indefinite():
    async def scenario():
        await connect(cluster, 0)
        for node in cluster.running().values():
            node.endpoint._dispatcher.admission._has_room = lambda lane: False
            node.endpoint._dispatcher._data_requests.running += 1
            node.endpoint._dispatcher.admission.waiting_max = 0
        for repeated, expected in ((False, Unavailable), (True, Timeout)):
            with pytest.raises(expected, match="overloaded") as caught:
                await cluster.db._store(None).commit(
                    (), [Write("add", "t", "k", 1)], request_id=RequestId("me", 1), repeated=repeated, timeout_s=2
                )
            assert caught.value.definite is not repeated
        async with cluster.db.lease(5.0) as lease, cluster.db.watch("t", key="k"):  # These are never refused.
            await lease._renew(None)
        for node in cluster.running().values():
            node.endpoint._dispatcher._data_requests.running -= 1

    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        cluster.run(scenario())


@pytest.mark.slow
def test_a_burst_of_files_from_many_connections_succeeds_on_slow_nodes():
    """The requests wait in the nodes' sockets, where only the lag of a node's timers shows them."""

    async def scenario():
        clients = await connect(cluster, 16)
        await asyncio.gather(*(write_file(clients[number % 16], number) for number in range(300)))
        return sum([len(await cluster.fs.list(f"/d{number}")) for number in range(3)])

    with gs.simulate(3, seed=1, hashed=False, **SLOW_CPU) as cluster:
        assert cluster.run(scenario()) == 300


@pytest.mark.slow_except("any")
@pytest.mark.parametrize("routing", ["any", "launch"])
def test_dead_shards_block_no_others_and_fail_within_the_timeout(routing):
    async def scenario():
        await connect(cluster, 0)
        await asyncio.gather(*(cluster.db.set("t", "k", 0, via=name) for name in cluster.nodes))
        is_dead = [{"n1", "n2"} <= set(shard["replicas"]) for shard in await cluster.db.shards()]
        assert any(is_dead)
        await cluster.faults.kill("n1")
        await cluster.faults.kill("n2")
        await asyncio.sleep(8)
        began_s = cluster.time_s

        async def check(number):
            call = get if number % 3 else put
            if is_dead[shard_of(f"k{number}", None, len(is_dead))]:
                with pytest.raises(GoStoreError):
                    await call(cluster, number)
                assert cluster.time_s - began_s < 32
            else:
                await call(cluster, number)
                assert cluster.time_s - began_s < 1

        await asyncio.gather(*map(check, range(400)))

    with gs.simulate(5, seed=1, routing=routing) as cluster:
        cluster.run(scenario())


@pytest.mark.parametrize(("call", "count", "round_trips"), [(put, 2000, 9), (get, 2000, 9), (write_file, 150, 18)])
def test_idle_but_distant_nodes_serve_a_burst_in_a_few_round_trips(call, count, round_trips):
    async def scenario():
        await connect(cluster, 0)
        for number in range(3):
            await call(cluster, number)
        await asyncio.sleep(REMEMBER_S + 1)  # After this virtual pause, all windows have their first size again.
        began_s = cluster.time_s
        await asyncio.gather(*(call(cluster, number) for number in range(count)))
        durations_s.append(cluster.time_s - began_s)
        assert (await cluster.totals())["comm"]["overload_refusals"] == 0

    durations_s = []
    for seed in (1, 2, 3):  # A seed adds or saves a round trip.
        with gs.simulate(3, seed=seed, routing="launch", latency=0.1) as cluster:
            cluster.run(scenario())
    assert median(durations_s) < round_trips * 0.2
