"""Programs that call the store: errors under faults, removal, transactions, concurrent calls, loads and services."""

import asyncio
import copy
import functools
import json
import pickle
import pprint

import msgpack
import networkx as nx

import gostore as gs
from gostore.core.errors import GoStoreError, Unavailable

CONTENT = b"0123456789" * 3000
ACCOUNTS = [f"account {number}" for number in range(6)]


def on_a_store(nodes=3, **options):
    """Turn an async function of a cluster into a program. The store has a file and six accounts."""

    def decorate(function):
        async def run():
            async with gs.simulate(nodes, seed=1, db={"shards": 4}, **options) as cluster:
                await cluster.fs.write("/docs/a.txt", CONTENT)
                await cluster.db.create_container("bank")
                for account in ACCOUNTS:
                    await cluster.db.set("bank", account, 100)
                await cluster.wait_settled()
                return await function(cluster)

        return functools.wraps(function)(lambda: asyncio.run(run()))

    return decorate


async def outcome(call):
    try:
        await call
    except GoStoreError as error:
        return type(error).__name__, error.definite
    return "ok"


async def transfer(t):
    t.set("bank", ACCOUNTS[0], await t.get("bank", ACCOUNTS[0]) - 5)
    for account in ACCOUNTS[1:]:
        t.add("bank", account, 1)
    return "moved"


async def balances(db):
    return [await db.get("bank", account) for account in ACCOUNTS]


async def outcomes_of_each_kind(cluster):
    return {
        "get": await outcome(cluster.db.get("bank", ACCOUNTS[0])),
        "set": await outcome(cluster.db.set("bank", "new", 1)),
        "scan": await outcome(cluster.db.scan("bank")),
        "transact": await outcome(cluster.db.transact(transfer)),
        "read": await outcome(cluster.fs.read("/docs/a.txt")),
        "write": await outcome(cluster.fs.write("/docs/b.txt", b"b")),
        "move": await outcome(cluster.fs.move("/docs/a.txt", "/docs/c.txt")),
    }


@on_a_store()
async def program_calls_after_a_crash(cluster):
    await cluster.faults.kill("n3")
    return await outcomes_of_each_kind(cluster)


@on_a_store()
async def program_errors_without_a_majority(cluster):
    await cluster.faults.kill("n2")
    await cluster.faults.kill("n3")
    await cluster.sleep(10)
    return await outcomes_of_each_kind(cluster)


@on_a_store(1)
async def program_errors_without_a_node(cluster):
    await cluster.faults.kill("n1")
    return await outcomes_of_each_kind(cluster)


@on_a_store()
async def program_errors_of_requests(cluster):
    calls = [
        cluster.db.get("missing", "key"),
        cluster.db.create_container("bank"),
        cluster.db.set("bank", ACCOUNTS[0], 1, if_version=0),
        cluster.db.set("bank", "large", bytes(2**21)),
        cluster.fs.read("/missing"),
        cluster.fs.size("/missing"),
        cluster.fs.read("/docs"),
        cluster.fs.delete("/docs"),
        cluster.fs.delete("/missing"),
        cluster.fs.move("/missing", "/other"),
        cluster.fs.copy("/docs/a.txt", "/docs/a.txt/below"),
        cluster.fs.mkdir("/docs", exist_ok=False),
    ]
    return [await outcome(call) for call in calls]


@on_a_store(5)
async def program_removal_of_a_running_and_a_dead_node(cluster):
    await cluster.remove_node("n5")
    await cluster.wait_settled()
    await cluster.faults.kill("n4")
    await cluster.nodes["n4"].remove()
    unknown = await outcome(cluster.remove_node("n9"))
    return list(cluster.nodes), unknown, await balances(cluster.db), await cluster.fs.read("/docs/a.txt") == CONTENT


@on_a_store()
async def program_removal_down_to_one_node(cluster):
    outcomes = [await outcome(cluster.remove_node(name)) for name in ("n3", "n2", "n1")]
    return outcomes, await balances(cluster.db), await cluster.fs.read("/docs/a.txt") == CONTENT


@on_a_store()
async def program_results_of_commits(cluster):
    reader = cluster.db.transaction()
    seen = await balances(reader), await reader.get("bank", "absent"), len(await reader.scan("bank"))
    read = await reader.commit()
    writer = cluster.db.transaction()
    await transfer(writer)
    written = await writer.commit()
    return seen, type(read).__name__, type(written).__name__, await balances(cluster.db)


@on_a_store()
async def program_conflicts_of_readers(cluster):
    outcomes = []
    for key in (ACCOUNTS[3], "absent", "in the range", "unrelated"):
        reader = cluster.db.transaction()
        await balances(reader)
        await reader.get("bank", "absent")
        await reader.scan("bank", "in ")
        await cluster.db.set("bank", key, 7)
        outcomes.append(await outcome(reader.commit()))
    return outcomes


@on_a_store()
async def program_concurrent_transactions(cluster):
    results = await asyncio.gather(*(cluster.db.transact(transfer) for _ in range(4)))
    return results, await balances(cluster.db)


@on_a_store()
async def program_concurrent_calls_keep_their_own_outcomes(cluster):
    db = cluster.db
    calls = [db.add("bank", ACCOUNTS[number % 6], 1) for number in range(60)]
    calls += [db.set("bank", "once", number, if_version=0) for number in range(3)]
    calls += [db.set("missing", "key", 1), db.get("missing", "key"), db.get("bank", "absent")]
    outcomes = await asyncio.gather(*map(outcome, calls))
    return set(outcomes[:60]), sorted(map(str, outcomes[60:63])), outcomes[63:], await balances(db)


@on_a_store()
async def program_concurrent_reads_return_separate_values(cluster):
    await cluster.db.set("bank", "list", [1])
    values = await asyncio.gather(*(cluster.db.get("bank", "list") for _ in range(20)))
    values[-1].append(2)
    return values[-3:], [key async for key in cluster.db.keys("bank")]


@on_a_store()
async def program_load(cluster):
    table = await cluster.load(None, "ycsb-a", clients=2, count=20, keys=10)
    reads = await cluster.load("n2", ("db.get", "bank", ACCOUNTS[0]), clients=1, count=3)
    return len(table), set(table.outcome), len(await cluster.db.scan("ycsb")), list(reads.result), set(reads.node)


@on_a_store()
async def program_keys_of_a_load(cluster):
    load = await cluster.start_load(None, "ycsb-b", rate=20, seconds=1, keys=5)
    table = await load.wait()
    parts = {"table": table, "attrs": table.attrs, "timeline": load.timeline(), "totals": await cluster.totals()}
    return [f"{name}.{key}" for name, part in parts.items() for key in part]


@gs.service("shop")
class Shop:
    def __init__(self, node):
        self.node = node
        self.starts = 0

    async def on_start(self):
        self.node.start(self.fail())

    async def fail(self):
        self.starts += 1
        raise ValueError("the task has failed")

    @gs.remote
    async def describe(self, account):
        return self.starts, await self.node.db.get("bank", account)

    @gs.remote
    async def refuse(self, after_a_write):
        if after_a_write:
            await self.node.db.add("bank", ACCOUNTS[0], 1)
        raise Unavailable("busy", definite=True)


@on_a_store(services=[Shop])
async def program_service(cluster):
    await cluster.sleep(10)
    refusals = [await outcome(cluster.call_owner("key", "shop", "refuse", wrote)) for wrote in (False, True)]
    unknown = await outcome(cluster.call("n1", "shop", "missing"))
    return refusals, unknown, len(cluster.node_failures()), await cluster.call("n2", "shop", "describe", ACCOUNTS[0])


def program_graph_view():
    graph = nx.path_graph(3)
    view = gs.GraphView(graph, layout="ring", title="A path")
    before = repr(view), view.graph is graph, len(view.picture["nodes"])
    graph.add_edge(2, 3)
    view.graph = graph
    view.pulse(2, 3)
    return before, repr(view), len(view.picture["nodes"])


@on_a_store()
async def program_results_are_plain_values(cluster):
    results = {
        "write": await cluster.fs.write("/docs/b.txt", b"b"),
        "list": await cluster.fs.list("/docs"),
        "stat": await cluster.fs.stat("/docs/a.txt"),
        "scan": await cluster.db.scan("bank"),
        "shards": await cluster.db.shards(),
        "totals": await cluster.totals(),
    }
    described = {}
    for name, result in results.items():
        kind = dict if isinstance(result, dict) else list
        plain = kind(result)
        forms = (repr, str, pprint.pformat, json.dumps, msgpack.packb, copy.deepcopy)
        is_plain = isinstance(result, kind) and all(form(result) == form(plain) for form in forms)
        described[name] = kind.__name__, is_plain, pickle.loads(pickle.dumps(result)) == plain
    return described
