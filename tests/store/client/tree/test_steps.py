"""A recursive copy in batches equals the copies of its entries, also with lost replies, repeats and crashes."""

import asyncio
import random
from contextlib import suppress

import pytest

import gostore as gs
from gostore.common.errors import AlreadyExists, BadRequest, Timeout
from gostore.store.comm.service_decorators import Reply
from gostore.store.fs.ops import renames
from tests.store.client.test_at_most_once import contents
from tests.store.client.test_object_batches import count_requests

FILES = {f"/d{number % 2}/f{number}": b"%d" % number * (3000 if number % 3 else 1) for number in range(12)}


def on_a_tree(scenario, seed=1, files=FILES):
    async def main(cluster):
        await cluster.fs.write_many(("/t" + path, data) for path, data in sorted(files.items()))
        await cluster.wait_settled()
        return await scenario(cluster)

    options = {"routing": "connect", "hashed": False, "latency": 0.002, "fs": {"inline_size_bytes_max": 100}}
    with gs.simulate(3, seed=seed, db={"shards": 3}, **options) as cluster:
        return cluster.run(main(cluster))


async def copies_without_source(cluster):
    """Delete and collect the source, so that only the copies keep their chunks. Return them."""
    await cluster.wait_settled()
    with suppress(gs.NotFound):
        await cluster.fs.delete("/t", recursive=True)
    await cluster.fs.collect()
    report = await cluster.fs.check()
    assert not any([report["dangling"], report["lost"]]), report
    found = {path[2:]: data async for path, data in cluster.fs.read_many("/u" + path for path in FILES)}
    return {path: data for path, data in found.items() if not isinstance(data, gs.NotFound)}


def intercept_batches(cluster, intercept):
    """Let ``intercept(attempt, is_repeat)`` make each attempt of a batched copy."""
    connection = cluster._connected()
    send = connection._send

    def send_or_intercept(node, service, function, *args, **options):
        def attempt():
            return send(node, service, function, *args, **options)

        attempt.node = node
        return intercept(attempt, args[-1]) if function == "duplicate_together" else attempt()

    connection._send = send_or_intercept


async def refuse(attempt, is_repeat):
    return Reply(False)


@pytest.mark.parametrize("exists", [False, True])
def test_batches_give_the_same_tree_as_single_copies(exists):
    async def scenario(cluster):
        fs = cluster.fs
        await fs.write("/t/d0/kept", b"1", keep=3, meta={"a": "b"}, mode=0o600, type="text/x-own")
        await fs.write("/t/d0/kept", b"2")
        await fs.mkdir("/t/private/inner", mode=0o700, modified_ns=5)
        await fs.update("/t/private", meta={"owner": "ada"})
        for target in ("/u", "/v"):
            if exists:
                await fs.write(f"{target}/d0/kept", b"old", keep=1)
                await fs.update(f"{target}/d0", mode=0o500)
            requests = count_requests(cluster)
            await fs.copy("/t/", target, recursive=True, overwrite=exists)
            assert target == "/v" or requests["duplicate"] == (5 if exists else 2), "only directories go singly"
            intercept_batches(cluster, refuse)
        assert repr(await contents(cluster, "/u")).replace("/u/", "/v/") == repr(await contents(cluster, "/v"))
        for folder in ("d0", "private", "private/inner"):
            source, copy = [await fs.header(f"{top}/{folder}") for top in ("/t", "/u")]
            assert all(source.get(name) == copy.get(name) for name in ("mode", "modified_ns", "meta"))
        assert await copies_without_source(cluster) == FILES

    on_a_tree(scenario)


def test_an_existing_file_is_not_replaced_without_overwrite():
    async def scenario(cluster):
        await cluster.fs.write("/u/d0/f4", b"mine")
        with pytest.raises(AlreadyExists, match="/u/d0/f4"):
            await cluster.fs.copy("/t", "/u", recursive=True)
        assert await cluster.fs.read("/u/d0/f4") == b"mine"

    on_a_tree(scenario)


@pytest.mark.parametrize("pairs", [[], ["ab"], [["a"]], [["a", 1]], [["a", "/b"]] * 257])
def test_a_node_refuses_a_malformed_batch(pairs):
    with gs.simulate(1) as cluster, pytest.raises(BadRequest, match="pairs"):
        cluster.call_sync("n1", "fs", "duplicate_together", "/", pairs, False, ["client@", 1, 1])


@pytest.mark.parametrize("meanwhile", ["nothing", "source deleted", "copy changed"])
def test_a_batch_whose_reply_is_lost_takes_effect_once(meanwhile):
    async def scenario(cluster):
        async def lose_reply(attempt, is_repeat):
            if is_repeat:
                return await attempt()
            await attempt()
            if meanwhile == "source deleted":
                await cluster.fs.delete("/t/d0", recursive=True)
            if meanwhile == "copy changed":
                await cluster.fs.write("/u/d0/f0", b"later")
            raise Timeout("the reply was lost")

        intercept_batches(cluster, lose_reply)
        await cluster.fs.copy("/t/d0", "/u/d0", recursive=True)
        assert (await cluster.fs.header("/u/d0/f2"))["version"] == 1
        expected = {path: data for path, data in FILES.items() if path.startswith("/d0")}
        assert await copies_without_source(cluster) == expected | ({"/d0/f0": b"later"} if "copy" in meanwhile else {})

    on_a_tree(scenario)


@pytest.mark.parametrize("is_declined", [False, True])
def test_a_first_attempt_that_arrives_after_its_repeat_has_no_effect(is_declined, monkeypatch):
    async def scenario(cluster):
        late = []

        async def fail(*args):
            raise gs.Unavailable("the headers cannot be read now")

        async def hold_back(attempt, is_repeat):
            if is_repeat:
                return await attempt()
            late.append(attempt)
            raise Timeout("no answer")

        intercept_batches(cluster, hold_back)
        with monkeypatch.context() as patch:
            if is_declined:
                patch.setattr(renames, "read_file_headers", fail)
            await cluster.fs.copy("/t", "/u", recursive=True, overwrite=True)
        await cluster.fs.write("/u/d0/f0", b"later")
        await cluster.fs.delete("/u/d1", recursive=True)
        before = await contents(cluster)
        await asyncio.gather(*(attempt() for attempt in late), return_exceptions=True)
        assert len(late) == 2
        assert await contents(cluster) == before

    on_a_tree(scenario)


@pytest.mark.slow_except("power_cut-3")
@pytest.mark.parametrize("step", range(8))
@pytest.mark.parametrize("fault", ["power_cut", "pause", "isolate"])
def test_a_copy_survives_the_failure_of_its_node_at_any_step(fault, step):
    async def scenario(cluster):
        failed = []

        async def fail_meanwhile(attempt, is_repeat):
            reply = asyncio.ensure_future(attempt())
            if not failed:
                failed.append(attempt.node)
                await asyncio.sleep(0.002 + 0.003 * step)
                await getattr(cluster.faults, fault)(attempt.node)
            return await reply

        intercept_batches(cluster, fail_meanwhile)
        await cluster.fs.copy("/t", "/u", recursive=True)
        repair = {"power_cut": cluster.faults.restart, "pause": cluster.faults.resume}.get(fault)
        await (repair(failed[0]) if repair else cluster.faults.heal())
        assert await copies_without_source(cluster) == FILES

    on_a_tree(scenario, seed=step)


@pytest.mark.slow_except("0")
@pytest.mark.parametrize("seed", range(12))
def test_a_source_that_is_collected_during_the_copy_leaves_no_damaged_file(seed):
    async def scenario(cluster):
        async def delete_meanwhile(attempt, is_repeat):
            deleting = asyncio.ensure_future(delete())
            await asyncio.sleep(rng.uniform(0, 0.04))
            reply, _ = await asyncio.gather(attempt(), deleting)
            return reply

        async def delete():
            with suppress(gs.NotFound):
                await cluster.fs.delete("/t", recursive=True)
            await cluster.fs.collect()

        intercept_batches(cluster, delete_meanwhile)
        with suppress(gs.IncompleteCopy):
            await cluster.fs.copy("/t", "/u", recursive=True)
        assert (await copies_without_source(cluster)).items() <= FILES.items()

    rng = random.Random(seed)
    on_a_tree(scenario, seed=seed)


@pytest.mark.parametrize("kind", [list, iter])
def test_the_batches_of_write_many_do_not_collide_over_new_directories(kind):
    files = sorted((f"/new/d{number % 2}/e{number % 8}/f{number}", b"x") for number in range(160))

    async def scenario(cluster):
        requests = count_requests(cluster)
        await cluster.fs.write_many(kind(files))
        assert (requests["store_together"], requests["store"]) == (8, 0)
        assert await cluster.fs.size("/new") == len(files)

    on_a_tree(scenario)


def test_a_node_that_copies_a_tree_itself_uses_batches_too():
    """The REST interface does that, and so does a call without a request id."""

    async def scenario(cluster):
        async def commits():
            return sum(node["db"]["commits"] for node in (await cluster.statistics()).values())

        before = await commits()
        await cluster.call("n1", "fs", "duplicate", "/t", "/u", True)
        assert await commits() - before < len(files) / 2
        with pytest.raises(AlreadyExists, match="/u/d") as refused:
            await cluster.call("n1", "fs", "duplicate", "/t", "/u", True)
        assert not refused.value.definite, "a part may have been copied"
        assert await copies_without_source(cluster) == FILES

    files = FILES | {f"/d0/more{number}": b"" for number in range(50)}
    on_a_tree(scenario, files=files)
