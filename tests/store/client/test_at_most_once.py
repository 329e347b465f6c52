"""Every mutation fails over, takes effect once, and returns what it would have returned without the fault."""

import asyncio
import functools
import inspect

import pytest

import gostore as gs
from gostore.common.errors import Conflict, Forgotten, GoStoreError, Timeout
from gostore.store.api.keyvalue import IDS_PER_REQUEST, RequestIds, Write
from gostore.store.api.ring_tokens import shard_of
from gostore.store.api.transaction_blocks import Block, var
from gostore.store.comm.call_table import FUNCTIONS, Kind
from gostore.store.db import state_machine
from gostore.store.fs.namespace import removal
from tests.support.shards import apply_wire

SHARDS = 3
NEAR, FAR = (next(f"k{n}" for n in range(99) if shard_of(f"k{n}", None, SHARDS) == shard) for shard in (0, 1))
CHUNKED = bytes(range(250)) * 400

MUTATIONS = {
    "move": lambda it: it.fs.move("/d/f", "/e/f"),
    "move directory": lambda it: it.fs.move("/d", "/e/d"),
    "copy": lambda it: it.fs.copy("/d/big", "/d/f", overwrite=True),
    "copy tree": lambda it: it.fs.copy("/d", "/e", recursive=True),
    "delete": lambda it: it.fs.delete("/d/f"),
    "delete tree": lambda it: it.fs.delete("/d", recursive=True),
    "update": lambda it: it.fs.update("/d/f", mode=0o600),
    "restore": lambda it: it.fs.restore("/d/f", 1),
    "prune": lambda it: it.fs.prune("/d/f", 1),
    "mkdir": lambda it: it.fs.mkdir("/d/new", exist_ok=False),
    "append": lambda it: it.fs.append("/d/f", b"+"),
    "add": lambda it: it.db.add("t", NEAR, 1),
    "run": lambda it: it.db.run(Block().get("old", "t", NEAR).add("t", NEAR, 1).result("old")),
    "run across shards": lambda it: it.db.run(Block().add("t", FAR, -1).add("t", NEAR, 1)),
    "run with a variable key": lambda it: it.db.run(Block().let("key", FAR).add("t", var("key"), 1)),
    "create": lambda it: it.db.create_container("new"),
    "drop": lambda it: it.db.drop_container("t"),
}
UNPINNED = ("add",)
"""A version depends on the log."""


def on_a_store(scenario, seed=1, **options):
    async def main(cluster):
        for content in (b"1", b"2", b"3"):
            await cluster.fs.write("/d/f", content, keep=5)
        await cluster.fs.write("/d/big", CHUNKED)
        await cluster.fs.write("/d/sub/g", b"g")
        await cluster.fs.mkdir("/e")
        await cluster.db.create_container("t")
        await cluster.db.set("t", NEAR, 10)
        await cluster.wait_settled()
        return await scenario(cluster)

    settings = {"shards": SHARDS, **options}
    with gs.simulate(3, seed=seed, routing="connect", hashed=False, latency=0.002, db=settings) as cluster:
        return cluster.run(main(cluster))


def without_times(result):
    if not isinstance(result, dict):
        return result
    return {key: value for key, value in result.items() if key not in ("mtime", "mtime_ms", "etag")}


async def contents(cluster, path="/"):
    found = {}
    for entry in await cluster.fs.list(path):
        below = f"{path.rstrip('/')}/{entry['name']}"
        if entry["directory"]:
            found[below] = await contents(cluster, below)
        else:
            found[below] = [without_times(header) for header in await cluster.fs.versions(below)]
    if path == "/":
        found |= {name: await cluster.db.scan(name) for name in await cluster.db.containers() if name[:2] != "fs"}
    return found


@functools.cache
def undisturbed(name):
    async def scenario(cluster):
        return without_times(await MUTATIONS[name](cluster)), await contents(cluster)

    return on_a_store(scenario)


def intercept_first_mutation(cluster, intercept):
    """Let ``intercept(send)`` make the first attempt of the next mutation."""
    connection = cluster._connected()
    send = connection._send

    async def send_or_intercept(node, service, function, *args, **options):
        attempt = functools.partial(send, node, service, function, *args, **options)
        if function not in ("route", "status") and FUNCTIONS[f"{service}.{function}"].kind is Kind.NUMBERED:
            connection._send = send
            return await intercept(attempt)
        return await attempt()

    connection._send = send_or_intercept


def lose_reply(cluster, meanwhile=None):
    async def intercept(attempt):
        await attempt()
        if meanwhile is not None:
            await meanwhile()
        raise Timeout("the reply was lost")

    intercept_first_mutation(cluster, intercept)


def check(name, result, state):
    expected_result, expected_state = undisturbed(name)
    assert state == expected_state
    assert name in UNPINNED or without_times(result) == expected_result


@pytest.mark.parametrize("name", MUTATIONS)
def test_a_mutation_whose_reply_is_lost_returns_its_result(name):
    async def scenario(cluster):
        lose_reply(cluster)
        return await MUTATIONS[name](cluster), await contents(cluster)

    check(name, *on_a_store(scenario))


@pytest.mark.slow_except("move", "run", "drop")
@pytest.mark.parametrize("name", MUTATIONS)
def test_a_first_attempt_that_arrives_after_its_repeat_has_no_effect(name):
    async def scenario(cluster):
        late = []

        async def hold_back(attempt):
            late.append(attempt)
            raise Timeout("no answer")

        intercept_first_mutation(cluster, hold_back)
        result = await MUTATIONS[name](cluster)
        state = await contents(cluster)
        # The late attempt finds everything that it needs.
        await cluster.fs.delete("/e", recursive=True)
        await cluster.fs.write("/d/f", b"again", keep=5)
        await cluster.db.create_container("t")
        if name == "create":
            await cluster.db.drop_container("new")
        before = await contents(cluster)
        await asyncio.gather(late[0](), return_exceptions=True)
        assert await contents(cluster) == before
        return result, state

    check(name, *on_a_store(scenario))


def cases_of_failures():
    for number, name in enumerate(MUTATIONS):
        for step, fault in enumerate(["kill", "pause", "isolate"] * 4):
            is_slow = step == number % 12
            marks = () if is_slow and name in ("move", "run") else pytest.mark.slow if is_slow else pytest.mark.sweep
            yield pytest.param(name, fault, step, marks=marks)


@pytest.mark.parametrize(("name", "fault", "step"), list(cases_of_failures()))
def test_a_mutation_survives_the_failure_of_its_node_at_any_step(name, fault, step, monkeypatch):
    monkeypatch.setattr(removal, "REMOVE_PAGE", 2)

    async def scenario(cluster):
        failed = []

        async def fail_meanwhile(attempt):
            failed.append(attempt.args[0])
            reply = asyncio.ensure_future(attempt())
            await asyncio.sleep(0.002 + 0.0015 * step)
            await getattr(cluster.faults, fault)(failed[0])
            return await reply

        intercept_first_mutation(cluster, fail_meanwhile)
        began_s = cluster.time_s
        result = await MUTATIONS[name](cluster)
        assert cluster.time_s - began_s < 5, "of virtual time"
        repair = {"kill": cluster.faults.restart, "pause": cluster.faults.resume}.get(fault)
        await (repair(failed[0]) if repair else cluster.faults.heal())
        await cluster.wait_settled()
        return result, await contents(cluster)

    check(name, *on_a_store(scenario, seed=step))


def test_a_repeat_returns_the_result_of_its_own_commit_although_the_file_has_changed():
    async def scenario(cluster):
        lose_reply(cluster, lambda: cluster.call("n1", "fs", "delete", "/e/f"))
        return await MUTATIONS["move"](cluster)

    assert without_times(on_a_store(scenario)) == undisturbed("move")[0]


def test_a_lost_result_is_an_indefinite_error_at_once():
    async def scenario(cluster):
        lose_reply(cluster)
        began_s = cluster.time_s
        with pytest.raises(Timeout, match="has taken effect") as caught:
            await cluster.db.run(Block().get("far", "t", FAR).add("t", NEAR, 1).result("far"))
        assert not caught.value.definite
        assert cluster.time_s - began_s < 0.5, "of virtual time"
        assert await cluster.db.get("t", NEAR) == 11

    on_a_store(scenario)


@pytest.mark.parametrize("name", ["append", "run"])
def test_a_wait_for_a_lock_leaves_no_unused_id_before_the_commit(name):
    async def scenario(cluster):
        waits = [Conflict("the key is locked")]

        async def time_out_once(commit, *args):
            if waits:
                raise waits.pop()
            return await commit(*args)

        for node in cluster.running().values():
            for shard in node.db._shards:
                shard.committer.commit = functools.partial(time_out_once, shard.committer.commit)
        # Without its version in the header, a repeat can recognize the append only by its id.
        lose_reply(cluster, lambda: cluster.call("n1", "fs", "update", "/d/f", "text/plain"))
        await MUTATIONS[name](cluster)
        assert not waits
        return await cluster.fs.read("/d/f"), await cluster.db.get("t", NEAR)

    assert on_a_store(scenario) == {"append": (b"3+", 10), "run": (b"3", 11)}[name]


async def crowd_out(cluster):
    """Let so many other clients write to every shard that it evicts all earlier sessions."""
    keys = {shard_of(f"c{number}", None, SHARDS): f"c{number}" for number in range(99)}.values()
    await cluster.db.create_container("fs-crowd")
    for _ in range(state_machine.SESSIONS_MAX + 1):
        ids = RequestIds(f"other {cluster.time_s}", cluster._connected().env.wall_ms, IDS_PER_REQUEST)
        for key in keys:
            await cluster.db._store(None).commit((), [Write("set", "fs-crowd", key, 1)], request_id=ids.new())


async def restart_all(cluster):
    for name in cluster.nodes:
        await cluster.faults.kill(name)
        await cluster.faults.restart(name)
        await cluster.wait_settled()


@pytest.mark.slow_except("add-False", "move-False")
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("name", ["add", "append", "run", "move"])
def test_a_client_without_a_session_fails_over_after_evictions(name, restarts, monkeypatch):
    monkeypatch.setattr(state_machine, "SESSIONS_MAX", 12)

    async def scenario(cluster):
        await crowd_out(cluster)
        if restarts:
            await restart_all(cluster)

        async def lose_request(attempt):
            raise Timeout("no answer")

        intercept_first_mutation(cluster, lose_request)
        return await MUTATIONS[name](cluster), await contents(cluster)

    check(name, *on_a_store(scenario, snapshot_entries=16))


@pytest.mark.slow_except("add-reopened", "run-evicted")
@pytest.mark.parametrize("session", ["evicted", "reopened", "restored"])
@pytest.mark.parametrize("name", ["add", "run", "restore"])
def test_the_repeat_of_an_evicted_client_fails_at_once_and_has_no_effect(name, session, monkeypatch):
    monkeypatch.setattr(state_machine, "SESSIONS_MAX", 12)

    async def scenario(cluster):
        lost_s = []

        async def meanwhile():
            await crowd_out(cluster)
            if session != "evicted":  # Other requests of the client open new sessions.
                await cluster.db.set("fs-crowd", NEAR, 1)
                await cluster.fs.update("/d/big", type=(await cluster.fs.header("/d/big"))["type"])
            if session == "restored":
                for _ in range(20):
                    await asyncio.gather(*(cluster.db.set("fs-crowd", f"c{number}", 2) for number in range(9)))
                await restart_all(cluster)
            lost_s.append(cluster.time_s)

        lose_reply(cluster, meanwhile)
        with pytest.raises(Forgotten) as caught:
            await MUTATIONS[name](cluster)
        assert not caught.value.definite
        assert cluster.time_s - lost_s[0] < 2, "of virtual time"
        return await contents(cluster)

    assert on_a_store(scenario, snapshot_entries=16) == undisturbed(name)[1]


def test_a_late_first_attempt_of_an_evicted_client_has_no_effect(monkeypatch):
    monkeypatch.setattr(state_machine, "SESSIONS_MAX", 12)

    async def scenario(cluster):
        late = []

        async def hold_back(attempt):
            late.append(attempt)
            raise Timeout("no answer")

        intercept_first_mutation(cluster, hold_back)
        await MUTATIONS["add"](cluster)
        await crowd_out(cluster)
        await asyncio.gather(late[0](), return_exceptions=True)
        return await cluster.db.get("t", NEAR)

    assert on_a_store(scenario) == 11


def test_a_retry_waits_while_unapplied_entries_could_evict_its_session():
    machine = state_machine.ShardMachine(0, 100)
    for index, client in enumerate(["me", "other"], 1):
        apply_wire(machine, ["commit", [client, 1, False, 1], [], []], index)
    retry = ["me", 1, True, 1]
    assert machine.vetted(retry, state_machine.SESSIONS_MAX - 2) == retry
    with pytest.raises(GoStoreError, match="earlier requests"):
        machine.vetted(retry, state_machine.SESSIONS_MAX - 1)


@pytest.mark.parametrize("name", ["move", "run across shards", "add"])
def test_a_mutation_fails_definitely_while_most_nodes_are_isolated(name):
    async def scenario(cluster):
        await cluster.faults.partition(["n1"], ["n2"], ["n3"])
        await cluster.sleep(3)
        with pytest.raises(GoStoreError) as caught:
            await MUTATIONS[name](cluster)
        assert caught.value.definite

    on_a_store(scenario)


def test_a_repeated_mkdir_does_not_set_its_mode_again():
    async def scenario(cluster):
        lose_reply(cluster, lambda: cluster.call("n1", "fs", "update", "/e", "", {"mode": 0o711}))
        await cluster.fs.mkdir("/e", mode=0o700)
        return (await cluster.fs.header("/e"))["mode"]

    assert on_a_store(scenario) == 0o711


def test_a_deletion_below_a_renamed_directory_goes_on_after_a_lost_reply(monkeypatch):
    monkeypatch.setattr(removal, "REMOVE_PAGE", 2)

    async def scenario(cluster):
        await cluster.fs.write_many([(f"/d/sub/{number}", b"x") for number in range(9)])
        for name in "uvw":  # The directory is not in the home shard of all these names.
            await cluster.fs.copy("/d/sub", "/d/tree", recursive=True)
            await cluster.fs.move("/d", f"/{name}")
            lose_reply(cluster)
            await cluster.fs.delete(f"/{name}/tree", recursive=True)
            await cluster.fs.move(f"/{name}", "/d")
            assert not await cluster.fs.exists("/d/tree")

    on_a_store(scenario)


def test_the_table_agrees_with_the_remote_functions():
    with gs.simulate(1) as cluster:
        routes = cluster.running()["n1"].endpoint._dispatcher._routes
        for name, declaration in FUNCTIONS.items():
            _, function = routes[name.encode()]
            takes_repeats = list(inspect.signature(function.run).parameters)[-1] == "repeated"
            assert takes_repeats == (declaration.kind is Kind.NUMBERED or name == "fs.receive"), name
