"""Programs that call the store: every mutation, conditional writes, transactions, removal and the weaker policies."""

import asyncio
import functools

import gostore as gs
from gostore.core.errors import GoStoreError
from gostore.core.transaction_blocks import Block, var


def on_a_store(nodes=3, *, db=None, **options):
    """Turn an async function of a cluster into a program. The store has two files and two accounts."""

    def decorate(function):
        async def run():
            async with gs.simulate(nodes, seed=1, db={"shards": 4, **(db or {})}, **options) as cluster:
                await cluster.fs.write("/docs/a.txt", b"first", keep=3)
                await cluster.fs.write("/docs/a.txt", b"second")
                await cluster.fs.write("/docs/deep/b.txt", b"b")
                await cluster.db.create_container("bank")
                await cluster.db.set("bank", "alice", 100)
                await cluster.db.set("bank", "bob", {"balance": 100, "tags": ["x", "y"]})
                await cluster.wait_settled()
                return await function(cluster)

        return functools.wraps(function)(lambda: asyncio.run(run()))

    return decorate


def described(result):
    """Return a result without its versions and times."""
    if isinstance(result, dict):
        return [result[key] for key in ("path", "name", "directory", "size", "type")], sorted(result)
    return result


async def outcome(call, describe=described):
    try:
        return describe(await call)
    except GoStoreError as error:
        return type(error).__name__, error.definite


def kind_of(result):
    return type(result).__name__


async def tree(fs, path="/"):
    listed = {}
    for entry in await fs.list(path):
        below = f"{path.rstrip('/')}/{entry['name']}"
        listed[entry["name"]] = await (tree(fs, below) if entry["directory"] else fs.read(below))
    return listed


def transfer_block():
    block = Block().get("before", "bank", "alice").add("bank", "alice", -5).add("bank", "bob", 5, ["balance"])
    return block.set("bank", "copy", var("before")).result("before")


async def mutate_files(fs):
    first = (await fs.versions("/docs/a.txt"))[-1]["version"]
    return {
        "append": await outcome(fs.append("/docs/a.txt", b"+")),
        "write_at": await outcome(fs.write_at("/docs/a.txt", 1, b"E")),
        "restore": await outcome(fs.restore("/docs/a.txt", first)),
        "truncate": await outcome(fs.truncate("/docs/a.txt", 4)),
        "update": await outcome(fs.update("/docs/a.txt", type="text/x-note", meta={"by": "me"})),
        "prune": await outcome(fs.prune("/docs/a.txt", 1)),
        "mkdir": await outcome(fs.mkdir("/new/inner", exist_ok=False)),
        "copy": await outcome(fs.copy("/docs/a.txt", "/new/copy.txt")),
        "move": await outcome(fs.move("/new/copy.txt", "/new/inner/moved.txt")),
        "overwrite": await outcome(fs.move("/new/inner/moved.txt", "/docs/a.txt", overwrite=True)),
        "copy tree": await outcome(fs.copy("/docs", "/new/tree", recursive=True)),
        "move tree": await outcome(fs.move("/new/tree", "/tree")),
        "delete": await outcome(fs.delete("/tree/a.txt")),
        "delete directory": await outcome(fs.delete("/new/inner")),
        "delete tree": await outcome(fs.delete("/docs", recursive=True)),
    }, await tree(fs)


async def mutate_objects(db):
    return {
        "run": await outcome(db.run(transfer_block())),
        "set": await outcome(db.set("bank", "bob", "z", "tags", 1), kind_of),
        "add": await outcome(db.add("bank", "alice", 0.5), kind_of),
        "delete": await outcome(db.delete("bank", "bob", "tags", 0), kind_of),
        "create": await outcome(db.create_container("spare")),
        "drop": await outcome(db.drop_container("spare")),
    }, list(await db.scan("bank"))


@on_a_store()
async def program_results_of_mutations(cluster):
    return await mutate_files(cluster.fs), await mutate_objects(cluster.db)


@on_a_store()
async def program_results_of_mutations_after_a_crash(cluster):
    await cluster.faults.kill("n1")
    return await mutate_files(cluster.fs), await mutate_objects(cluster.db)


@on_a_store()
async def program_errors_of_mutations(cluster):
    fs, db = cluster.fs, cluster.db
    calls = [
        fs.move("/docs/a.txt", "/docs/deep/b.txt"),
        fs.move("/docs", "/docs/deep/inside"),
        fs.move("/docs/a.txt", "/other", if_match="wrong"),
        fs.copy("/docs/a.txt", "/docs/deep/b.txt"),
        fs.copy("/docs", "/other"),
        fs.copy("/missing", "/other", recursive=True),
        fs.delete("/missing", recursive=True),
        fs.delete("/docs/a.txt", if_match="wrong"),
        fs.delete("/docs", recursive=True, if_match="wrong"),
        fs.update("/missing", type="text/plain"),
        fs.update("/docs/a.txt", mode=0o600, if_match="wrong"),
        fs.restore("/docs/a.txt", 10**6),
        fs.prune("/missing"),
        fs.mkdir("/docs/a.txt/below", exist_ok=False),
        fs.truncate("/missing"),
        fs.move("/docs/a.txt", 7),
        db.drop_container("missing"),
        db.run(Block().add("missing", "key", 1)),
        db.run(Block().add("bank", "bob", 1)),
        db.run(transfer_block(), via="n9"),
        db.add("bank", "bob", 1, "tags"),
    ]
    outcomes = []
    for call in calls:
        try:
            outcomes.append(await outcome(call))
        except TypeError:
            outcomes.append("TypeError")
    return outcomes, await tree(fs)


async def outcomes_without_quorum(cluster):
    fs, db = cluster.fs, cluster.db
    return {
        "delete": await outcome(fs.delete("/docs/a.txt")),
        "copy": await outcome(fs.copy("/docs/a.txt", "/c")),
        "update": await outcome(fs.update("/docs/a.txt", mode=0o600)),
        "restore": await outcome(fs.restore("/docs/a.txt", 1)),
        "prune": await outcome(fs.prune("/docs/a.txt")),
        "mkdir": await outcome(fs.mkdir("/new", exist_ok=False)),
        "copy tree": await outcome(fs.copy("/docs", "/tree", recursive=True)),
        "delete tree": await outcome(fs.delete("/docs", recursive=True)),
        "run": await outcome(db.run(transfer_block())),
        "drop": await outcome(db.drop_container("bank")),
        "conditional": await outcome(db.set("bank", "new", 1, if_version=0)),
    }


@on_a_store()
async def program_mutations_without_a_majority(cluster):
    await cluster.faults.kill("n2")
    await cluster.faults.kill("n3")
    await cluster.sleep(10)
    return await outcomes_without_quorum(cluster)


@on_a_store(1)
async def program_mutations_without_a_node(cluster):
    await cluster.faults.kill("n1")
    return await outcomes_without_quorum(cluster)


@on_a_store()
async def program_conditional_writes(cluster):
    db = cluster.db
    version = (await db.get_versioned("bank", "alice"))[1]
    newer = await db.set("bank", "alice", 1, if_version=version)
    calls = [
        db.set("bank", "alice", 2, if_version=version),
        db.add("bank", "alice", 2, if_version=0),
        db.delete("bank", "alice", if_version=newer + 1000),
        db.set("bank", "absent", 2, if_version=newer),
        db.set("missing", "key", 2, if_version=0),
        db.set("bank", "alice", 2, if_version=-1),
        db.set("bank", "alice", 2, if_version="7"),
        db.add("bank", "bob", 1, "tags", if_version=0),
        db.delete("bank", "absent", if_version=0),
        db.delete("bank", "alice", if_version=newer),
        db.set("bank", "alice", 3, if_version=newer),
        db.add("bank", "alice", 4, if_version=0),
    ]
    return newer > version, [await outcome(call, kind_of) for call in calls], await db.get("bank", "alice")


@on_a_store()
async def program_a_failed_condition_names_the_versions(cluster):
    version = (await cluster.db.get_versioned("bank", "alice"))[1]
    try:
        await cluster.db.set("bank", "alice", 2, if_version=version + 50)
    except GoStoreError as error:
        return sorted(error.details), "alice" in str(error), str(version) in str(error)


@on_a_store()
async def program_racing_conditional_writes(cluster):
    version = (await cluster.db.get_versioned("bank", "alice"))[1]
    calls = [cluster.db.add("bank", "alice", 1, if_version=version) for _ in range(6)]
    outcomes = await asyncio.gather(*(outcome(call, kind_of) for call in calls))
    return sorted(map(str, outcomes)), await cluster.db.get("bank", "alice")


@on_a_store()
async def program_transact(cluster):
    db = cluster.db
    attempts = []

    async def disturbed(t):
        attempts.append(await t.get("bank", "alice"))
        if len(attempts) < 3:
            await db.add("bank", "alice", 1)
        t.set("bank", "seen", attempts[-1])
        return len(attempts)

    async def always_disturbed(t):
        t.set("bank", "seen", await t.get("bank", "alice"))
        await db.add("bank", "alice", 1)

    async def failing(t):
        t.set("bank", "never", 1)
        raise KeyError("mine")

    async def aborting(t):
        t.set("bank", "never", 1)
        t.abort()
        return "aborted"

    async def committing(t):
        t.add("bank", "own", 1)
        return kind_of(await t.commit())

    results = [await db.transact(disturbed), await outcome(db.transact(always_disturbed, attempts_max=2))]
    results += [await db.transact(aborting), await db.transact(committing)]
    results.append(await db.transact(lambda t: t.add("bank", "plain", 2)))
    results.append(await outcome(db.transact(lambda t: t.set("bank", "alice", 0, if_version=0))))
    results.append(await outcome(db.transact(disturbed, attempts_max=0)))
    try:
        await db.transact(failing)
    except KeyError as error:
        results.append(repr(error))
    return results, attempts, list(await db.scan("bank"))


def program_transact_from_a_script():
    def double(t):
        t.set("bank", "alice", 2 * t.get_sync("bank", "alice"))
        return "doubled"

    async def increment(t):
        t.set("bank", "alice", 1 + await t.get("bank", "alice"))

    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "alice", 10)
        results = cluster.db.transact_sync(double), cluster.db.transact_sync(increment)
        return results, cluster.db.get_sync("bank", "alice")


@on_a_store(4)
async def program_removal_and_a_reused_name(cluster):
    await cluster.remove_node("n4")
    await cluster.add_node("n4")
    await cluster.wait_settled()
    await cluster.faults.kill("n2")
    await cluster.sleep(10)
    await cluster.remove_node("n2")
    await cluster.wait_settled()
    return sorted(cluster.nodes), await cluster.db.get("bank", "alice"), await tree(cluster.fs)


@on_a_store()
async def program_removal_without_a_majority(cluster):
    await cluster.faults.kill("n2")
    await cluster.faults.kill("n3")
    await cluster.sleep(10)
    refused = await outcome(cluster.remove_node("n3"))
    await cluster.faults.restart("n2")
    await cluster.faults.restart("n3")
    await cluster.wait_settled()
    return refused is None, await cluster.db.get("bank", "alice")


@on_a_store()
async def program_stale_read_of_an_isolated_node(cluster):
    await cluster.faults.isolate("n3")
    await cluster.db.set("bank", "alice", 101, via="n1")
    stale = await cluster.db.get("bank", "alice", consistency="stale", via="n3")
    return stale, await outcome(cluster.db.get("bank", "alice", via="n3")), await cluster.db.get("bank", "alice")


@on_a_store(db={"shards": 1, "replication": "primary_backup"})
async def program_an_isolated_primary_serves_an_old_value(cluster):
    await cluster.sleep(5)
    primary = (await cluster.db.shards())[0]["primary"]
    other = next(name for name in cluster.nodes if name != primary)
    await cluster.faults.isolate(primary)
    await cluster.sleep(5)
    await cluster.db.set("bank", "alice", 101, via=other)
    return [await outcome(cluster.db.get("bank", "alice", via=name)) for name in (primary, other)]


def program_mutations_under_the_weaker_policies():
    async def run(policy):
        async with gs.simulate(3, seed=1, db={"shards": 2, "replication": policy}) as cluster:
            db = cluster.db
            await db.create_container("c")
            calls = [
                db.set("c", "k", 1),
                db.add("c", "k", 1),
                db.set("c", "new", 1, if_version=0),
                db.set("c", "k", 1, if_version=0),
                db.run(Block().get("k", "c", "k").set("c", "k", 7).result("k")),
                db.transact(lambda t: t.add("c", "k", 1)),
                db.delete("c", "new"),
            ]
            outcomes = [await outcome(call, kind_of) for call in calls]
            return outcomes, await outcome(db.get("c", "k")), await outcome(db.drop_container("c"))

    return {policy: asyncio.run(run(policy)) for policy in ("primary_backup", "quorum")}


@on_a_store()
async def program_live_graphs(cluster):
    def leaders(cluster):
        graph = cluster.graph("ring")
        graph.add_node("mine", color="red")
        return graph

    shown = {}
    for kind in ("ring", "replicas", "gossip", leaders):
        view = cluster.view(kind)
        name = getattr(kind, "__name__", kind)
        is_current = set(view.graph) == set(leaders(cluster) if kind is leaders else cluster.graph(kind))
        shown[name] = isinstance(view, gs.GraphView), repr(view), view.error, is_current, len(view.graph)
        view.close()
    return shown


@on_a_store()
async def program_a_live_graph_follows_a_join(cluster):
    view = cluster.view("gossip", layout="ring", update_s=0.5)
    await cluster.add_node()
    await cluster.wait_settled()
    view.refresh()
    names = sorted(view.graph), len(view.picture["nodes"])
    view.close()
    return names


@on_a_store()
async def program_keys_of_graphs(cluster):
    keys = set()
    for kind in ("ring", "replicas", "gossip"):
        graph = cluster.graph(kind)
        keys |= {f"{kind}.node.{key}" for _, data in graph.nodes(data=True) for key in data}
        keys |= {f"{kind}.edge.{key}" for *_, data in graph.edges(data=True) for key in data}
    return sorted(keys)


async def create_counter(cluster):
    await cluster.db.create_container("c")


async def count_promptly(cluster):
    for _ in range(4):
        began_s = cluster.time_s
        await cluster.db.add("c", "k", 1)
        assert cluster.time_s - began_s < 0.5, "slow"
        await cluster.sleep(1)


def search(**options):
    return gs.search_faults(3, count_promptly, setup=create_counter, db={"shards": 1}, **options)


def program_a_token_replays_its_schedule():
    token = "gf1.eNqbysA8sWVJYkl88WkHDu3tHPaZi5aX5pVk5oAFzoDA2SXl-UUpS7Izc3JWJhall-am5pUUNy7Jy09JXZRnfNohsQesatLS4tSS0oJFKUkAbcsoww"  # noqa: E501
    replayed = search(replay=token)
    return replayed.seed, replayed.schedule, replayed.token == token


def program_a_search_with_given_faults_finds_an_outage():
    found = search(seeds=5, faults=["kill", "partition"])
    replayed = search(replay=found.token)
    words = {step.word for step in found.schedule}
    return found.outcome, words <= {"kill", "partition"}, replayed.outcome, replayed.schedule == found.schedule
