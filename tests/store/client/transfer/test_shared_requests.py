"""Concurrent file calls share requests and commits, and each still ends as it would have ended alone."""

import asyncio
from collections import Counter
from functools import partial

import pytest

import gostore as gs
from gostore.common.errors import AlreadyExists, IsADirectory, NotFound, Timeout, Unavailable, UnknownFunction
from gostore.store.client.operations import TASK_OBSERVERS
from gostore.store.comm.call_constants import TIMEOUT_S
from tests.store.client.test_at_most_once import contents, without_times

FILES = {f"/d/{number}.txt": bytes([65 + number]) * (10, 20_000)[number % 2] for number in range(6)}


def on_a_store(scenario, **db):
    """Run ``scenario(cluster, sent)``, where ``sent`` counts the client's requests by function."""

    async def main(cluster):
        await cluster.fs.write("/d/1.txt", b"old" * 9000, keep=1)
        await cluster.fs.mkdir("/e")
        await cluster.wait_settled()
        sent = Counter()

        async def count(function, attempt):
            sent[function] += 1
            return await attempt()

        intercept(cluster, count)
        result = await scenario(cluster, sent)
        await cluster.wait_settled()
        await cluster.fs.collect()
        report = await cluster.fs.check()
        assert (report["orphans"], report["dangling"], report["under_replicated"]) == (0, 0, 0)
        return result

    with gs.simulate(3, seed=1, hashed=False, latency=0.002, db={"shards": 3, **db}) as cluster:
        return cluster.run(main(cluster))


def intercept(cluster, handle):
    """Let ``handle(function, attempt)`` make the client's attempts at calls of ``fs``."""
    connection = cluster._connected()
    send = connection._send

    def send_through(node, service, function, *args, **options):
        attempt = partial(send, node, service, function, *args, **options)
        return handle(function, attempt) if service == "fs" else attempt()

    connection._send = send_through


def intercept_once(cluster, wanted, handle):
    pending = [handle]
    intercept(
        cluster, lambda function, attempt: pending.pop()(attempt) if pending and function == wanted else attempt()
    )


def at_once(calls):
    return asyncio.gather(*calls, return_exceptions=True)


async def one_by_one(calls):
    return [(await at_once([call]))[0] for call in calls]


async def write_read_and_move(cluster, run):
    results = await run(cluster.fs.write(path, data, meta={"of": path}) for path, data in FILES.items())
    results += await run(cluster.fs.read(path) for path in FILES)
    results += await run(cluster.fs.move(path, path.replace("/d/", "/e/")) for path in FILES)
    return [without_times(result) for result in results], await contents(cluster)


@pytest.fixture(scope="module")
def expected():
    return on_a_store(lambda cluster, sent: write_read_and_move(cluster, one_by_one))


def test_concurrent_calls_share_requests_and_keep_their_results_and_events(expected):
    async def scenario(cluster, sent):
        await cluster.watch("fs")
        assert await write_read_and_move(cluster, at_once) == expected
        # The first call of each kind has no company yet.
        functions = ("store", "store_each", "read", "read_together", "rename", "rename_each")
        assert [sent[function] for function in functions] == [1] * 6
        writes = [event.data for event in cluster.events.of_kind("fs_write")][-len(FILES) :]
        assert sorted(write["path"] for write in writes) == list(FILES)
        assert len({write["write"] for write in writes}) == len(FILES)
        assert len({write["commit"] for write in writes}) == 2
        assert sorted(event.data["path"] for event in cluster.events.of_kind("fs_move")) == list(FILES)

    on_a_store(scenario)


def test_callers_in_a_loop_keep_forming_large_batches():
    async def scenario(cluster, sent):
        async def keep_writing(caller):
            for number in range(8):
                await cluster.fs.write(f"/e/{caller}-{number}", b"x")

        await asyncio.gather(*map(keep_writing, range(32)))
        assert sent["store"] + sent["store_each"] <= 32 * 8 / 6

    on_a_store(scenario)


def test_an_error_reaches_only_the_call_that_has_caused_it():
    async def scenario(cluster, sent):
        fs = cluster.fs
        await fs.mkdir("/d/sub")
        await fs.write("/e/c", b"kept")
        results = await at_once(fs.write(f"/d/{name}", name) for name in ("a", "b", "sub", "c"))
        assert [type(result) for result in results] == [dict, dict, IsADirectory, dict]
        results = await at_once(fs.read(f"/d/{name}") for name in ("a", "b", "none", "sub", "c", "c"))
        assert [type(result) for result in results] == [bytes, bytes, NotFound, IsADirectory, bytes, bytes]
        results = await at_once(fs.move(f"/d/{name}", f"/e/{name}") for name in ("a", "b", "none", "c", "sub"))
        assert [type(result) for result in results] == [dict, dict, NotFound, AlreadyExists, dict]
        assert await at_once(map(fs.read, ("/e/a", "/e/b", "/e/c", "/d/c"))) == [b"a", b"b", b"kept", b"c"]
        assert sent["store_each"] == sent["rename_each"] == 1

    on_a_store(scenario)


@pytest.mark.parametrize("function", ["store_each", "rename_each", "read_together"])
def test_a_batch_whose_reply_is_lost_takes_effect_once_and_returns_its_results(expected, function):
    async def lose_reply(attempt):
        await attempt()
        raise Timeout("the reply was lost")

    async def scenario(cluster, sent):
        intercept_once(cluster, function, lose_reply)
        assert await write_read_and_move(cluster, at_once) == expected
        assert sent[function] == 2

    on_a_store(scenario)


def test_the_repeat_of_a_batch_undoes_no_later_change_of_one_of_its_files():
    async def scenario(cluster, sent):
        async def lose_reply_while_others_write(attempt):
            await attempt()
            await cluster.fs.write("/d/2.txt", b"later", if_match=(await cluster.fs.stat("/d/2.txt"))["etag"])
            await cluster.fs.delete("/d/3.txt")
            raise Timeout("the reply was lost")

        intercept_once(cluster, "store_each", lose_reply_while_others_write)
        headers = await asyncio.gather(*map(cluster.fs.write, FILES, FILES.values()))
        assert [(header["path"], header["size"]) for header in headers] == [(p, len(FILES[p])) for p in FILES]
        assert not await cluster.fs.exists("/d/3.txt")
        assert await cluster.fs.read("/d/2.txt") == b"later"
        versions = [(await cluster.fs.stat(f"/d/{number}.txt"))["version"] for number in (0, 1, 2, 4, 5)]
        assert versions == [1, 2, 2, 1, 1]

    on_a_store(scenario)


def test_a_first_attempt_that_arrives_just_after_its_repeat_has_no_effect():
    async def scenario(cluster, sent):
        late = []

        async def hold_back(attempt):
            late.append(attempt)
            raise Timeout("no answer")

        # A pending request keeps the shard from rejecting the late attempt just because of its age.
        with cluster._connected().file_requests.pending():
            intercept_once(cluster, "store_each", hold_back)
            await at_once(map(cluster.fs.write, FILES, FILES))
            before = await contents(cluster)
            await at_once([late[0]()])
            assert await contents(cluster) == before

    on_a_store(scenario)


def test_nodes_that_lack_the_batches_get_single_calls(expected):
    async def refuse(function, attempt):
        if function.endswith("_each"):
            raise UnknownFunction(function)
        return await attempt()

    async def scenario(cluster, sent):
        intercept(cluster, refuse)
        assert await write_read_and_move(cluster, at_once) == expected

    on_a_store(scenario)


def test_observers_and_cancellations_affect_single_calls():
    async def fail_third(operation, proceed):
        if operation.arguments["path"] == "/d/2.txt":
            raise Timeout("injected")
        return await proceed()

    async def scenario(cluster, sent):
        token = TASK_OBSERVERS.set((fail_third,))
        tasks = [asyncio.ensure_future(cluster.fs.write(path, data)) for path, data in FILES.items()]
        TASK_OBSERVERS.reset(token)
        await asyncio.sleep(0.001)
        tasks[3].cancel()
        results = await at_once(tasks)
        assert [type(result) for result in results] == [dict, dict, Timeout, asyncio.CancelledError, dict, dict]
        assert not await cluster.fs.exists("/d/2.txt")
        assert sent["store_each"] == 1

    on_a_store(scenario)


def test_a_delayed_call_does_not_hold_up_the_others():
    async def scenario(cluster, sent):
        others_done = asyncio.Event()

        async def delay_third(operation, proceed):
            if operation.arguments["path"] == "/d/2.txt":
                await others_done.wait()
            return await proceed()

        token = TASK_OBSERVERS.set((delay_third,))
        tasks = [asyncio.ensure_future(cluster.fs.write(path, data)) for path, data in FILES.items()]
        TASK_OBSERVERS.reset(token)
        delayed = tasks.pop(2)
        await asyncio.gather(*tasks)
        assert not await cluster.fs.exists("/d/2.txt")
        others_done.set()
        assert (await delayed)["size"] == len(FILES["/d/2.txt"])
        assert sent["store_each"] == 1

    on_a_store(scenario)


def test_the_retries_of_a_batch_do_not_send_a_cancelled_write():
    async def scenario(cluster, sent):
        async def refuse_after_a_cancellation(attempt):
            tasks[3].cancel()
            await asyncio.sleep(0.01)
            raise Unavailable("not now")

        intercept_once(cluster, "store_each", refuse_after_a_cancellation)
        tasks = [asyncio.ensure_future(cluster.fs.write(path, data)) for path, data in FILES.items()]
        await at_once(tasks)
        assert [path for path in FILES if not await cluster.fs.exists(path)] == ["/d/3.txt"]

    on_a_store(scenario)


def test_without_a_majority_all_calls_end_within_their_timeout():
    async def scenario(cluster, sent):
        await cluster.faults.kill(["n2", "n3"])
        began_s = cluster.sim.now
        calls = [call for path in FILES for call in (cluster.fs.write(path, FILES[path]), cluster.fs.read(path))]
        results = await at_once(calls)
        assert cluster.sim.now - began_s <= TIMEOUT_S + 0.1
        assert all("no majority" in result.message for result in results)
        await cluster.faults.restart(["n2", "n3"])

    on_a_store(scenario)


def test_write_many_takes_a_mapping():
    async def scenario(cluster, sent):
        assert (await cluster.fs.write_many(FILES))["files"] == len(FILES)
        assert {path: data async for path, data in cluster.fs.read_many(FILES)} == FILES

    on_a_store(scenario)


def test_a_leaderless_store_gets_no_batches():
    async def scenario(cluster, sent):
        await at_once(map(cluster.fs.write, FILES, FILES))
        assert (sent["store"], sent["store_each"]) == (len(FILES), 0)

    on_a_store(scenario, replication="quorum")
