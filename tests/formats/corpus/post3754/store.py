"""Programs that meet outages, conditions, calls on trees and garbage collection."""

import asyncio
import functools
import pickle

import gostore as gs
from gostore.core.errors import GoStoreError, Timeout, Unavailable


def on_a_store(nodes=3, **db):
    """Turn an async function of a cluster into a program."""

    def decorate(function):
        async def run():
            async with gs.simulate(nodes, seed=1, db={"shards": 1, **db}) as cluster:
                await cluster.db.create_container("bank")
                await cluster.db.set("bank", "alice", 100)
                return await function(cluster)

        return functools.wraps(function)(lambda: asyncio.run(run()))

    return decorate


async def outcome(call):
    try:
        await call
    except GoStoreError as error:
        return type(error).__name__, error.definite
    return "done"


async def lose_the_majority(cluster):
    await cluster.faults.kill("n1")
    await cluster.faults.kill("n2")
    await cluster.sleep(10)


@on_a_store()
async def program_error_of_an_outage(cluster):
    await lose_the_majority(cluster)
    try:
        await cluster.db.add("bank", "alice", 1)
    except Timeout as error:
        errors = (error, pickle.loads(pickle.dumps(error)))
        return [(type(one).__name__, one.code, one.definite) for one in errors]


@on_a_store()
async def program_handlers_of_an_outage(cluster):
    await lose_the_majority(cluster)
    try:
        await cluster.db.add("bank", "alice", 1)
    except Unavailable:
        return "no effect"
    except Timeout:
        return "unknown effect"


@on_a_store(replication="quorum")
async def program_conditions_under_quorum(cluster):
    db = cluster.db
    version = await db.set("bank", "bob", 1)
    return [
        await outcome(db.set("bank", "bob", 2, if_version=version)),
        await outcome(db.set("bank", "bob", 3, if_version=version)),
        await outcome(db.delete("bank", "bob", if_version=version)),
        await outcome(db.set("bank", "eve", 1, if_version=0)),
        await outcome(db.set("missing", "eve", 1, if_version=0)),
        await db.get("bank", "bob"),
    ]


@on_a_store(1)
async def program_refused_tree_calls(cluster):
    fs = cluster.fs
    await fs.write_many([("/a/one", b"1"), ("/a/deep/two", b"2")])
    await fs.copy("/a", "/b", recursive=True)
    return [
        await outcome(fs.copy("/a", "/b", recursive=True)),
        await outcome(fs.copy("/missing", "/c", recursive=True)),
        await outcome(fs.delete("/missing", recursive=True)),
        await outcome(fs.mkdir_many(["/a/one/below"])),
        await outcome(fs.write_many([("/a/deep", b"x")])),
        await fs.delete("/b", recursive=True),
        await fs.exists("/b"),
    ]


@on_a_store(1)
async def program_half_of_many_writes(cluster):
    async def files():
        yield "/a/one", b"1"
        await cluster.sleep(1)
        yield "/a", b"a directory"

    return await outcome(cluster.fs.write_many(files())), await cluster.fs.exists("/a/one")


@on_a_store(1)
async def program_collection(cluster):
    fs = cluster.fs
    await fs.write("/large", bytes(100_000))
    await fs.delete("/large")
    await cluster.sleep(5)
    alone = (await fs.check())["orphans"]
    await fs.write_many((f"/small/{number}", b"x") for number in range(300))
    for number in range(3):
        await fs.write("/large", bytes([number]) * 100_000)
        await cluster.sleep(2)
    await cluster.wait_settled()
    return alone, (await fs.check())["orphans"]
