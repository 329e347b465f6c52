"""A client asks a replica first wherever any replica can serve the call, and a stale view costs only time."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

import gostore as gs
from gostore.store.comm.call_constants import FRESH_S
from gostore.store.db.service import DbService

LATENCY_S = 0.01
KEYS = [f"{number}/key" for number in range(12)]
SIZES = [3, 9, pytest.param(27, marks=pytest.mark.slow)]


class LastNodes:
    """A placement that no ring resembles."""

    def __init__(self, nodes, replicas, tokens_per_node):
        self.names = sorted(nodes)[-replicas:]

    def owners(self, key):
        return self.names


def simulate(nodes, replication="raft", **settings):
    return gs.simulate(nodes, seed=1, latency=LATENCY_S, db={"shards": 4, "replication": replication}, **settings)


async def fill(cluster):
    await cluster.db.create_container("c", separator="/")
    await cluster.db.set_many("c", dict.fromkeys(KEYS, 1), consistency="all")
    await cluster.wait_settled()


async def round_trips(call):
    """Return the most round trips between nodes that ``call(key)`` takes. The client is next to every node."""
    now = asyncio.get_running_loop().time
    most = 0
    for key in KEYS * 2:
        began_s = now()
        await call(key)
        most = max(most, round((now() - began_s) / (2 * LATENCY_S)))
    return most


def record_nodes(cluster, function):
    connection = cluster._connected()
    send, nodes = connection._send, Counter()

    def record(node, service, name, *args, **options):
        nodes[node] += name == function
        return send(node, service, name, *args, **options)

    connection._send = record
    return nodes


@pytest.mark.parametrize("nodes", SIZES)
@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_call_takes_no_more_round_trips_than_its_replicas_need(nodes, replication):
    async def scenario():
        db = cluster.db
        await fill(cluster)
        for level in ("one", "stale"):
            assert await round_trips(lambda key, level=level: db.get("c", key, consistency=level)) == 0
        assert await round_trips(lambda key: db.get_many("c", [key], consistency="one")) == 0
        assert await round_trips(lambda key: db.scan("c", key, consistency="one")) == 0
        assert await round_trips(lambda key: db.get("c", key)) == 1
        assert await round_trips(lambda key: db.set("c", key, 2)) == 1
        assert await round_trips(lambda _: asyncio.gather(*(db.set("c", key, 3) for key in KEYS))) == 1

    with simulate(nodes, replication) as cluster:
        cluster.run(scenario())


def test_the_replicas_of_a_users_placement_take_turns_and_via_overrules_them():
    async def scenario():
        await fill(cluster)
        asked = record_nodes(cluster, "get_at")
        for key in KEYS:
            await cluster.db.get("c", key, consistency="one")
        await cluster.db.get("c", KEYS[0], consistency="one", via="n1")
        assert +asked == {"n1": 1, "n3": 4, "n4": 4, "n5": 4}

    with simulate(5, placement=LastNodes) as cluster:
        cluster.run(scenario())


def test_a_stale_view_costs_only_time():
    async def scenario():
        await fill(cluster)
        await cluster.install("placement", None)
        await cluster.faults.kill("n5")
        for key in KEYS:
            assert await cluster.db.get("c", key) == 1
        await cluster.faults.restart("n5")
        await cluster.wait_settled()
        await asyncio.sleep(FRESH_S)
        await round_trips(lambda key: cluster.db.get("c", key))
        assert await round_trips(lambda key: cluster.db.get("c", key)) == 1

    with simulate(5, "quorum", placement=LastNodes, routing="connect") as cluster:
        cluster.run(scenario())


def test_nodes_that_name_no_replicas_are_asked_in_turn(monkeypatch):
    monkeypatch.delattr(DbService, "shard_owners")

    async def scenario():
        await fill(cluster)
        asked = record_nodes(cluster, "get")
        assert [await cluster.db.get("c", key) for key in KEYS] == [1] * len(KEYS)
        assert len(+asked) == 4

    with simulate(4, "quorum") as cluster:
        cluster.run(scenario())


@pytest.mark.parametrize("level", ["stale", pytest.param("one", marks=pytest.mark.slow)])
@pytest.mark.parametrize("call", ["get", "get_many", "scan"])
def test_a_read_at_one_replica_does_not_wait_behind_reads_that_need_a_majority(call, level):
    def read(consistency):
        key = [KEYS[0]] if call == "get_many" else KEYS[0]
        return getattr(cluster.db, call)("c", key, consistency=consistency, via="n1")

    async def scenario():
        await fill(cluster)
        await cluster.faults.kill(["n2", "n3"])
        stuck = asyncio.gather(*(read("linearizable") for _ in range(200)), return_exceptions=True)
        for _ in range(8):
            await asyncio.sleep(0.33)
            async with asyncio.timeout(LATENCY_S):
                await asyncio.gather(*(read(level) for _ in range(4)))
        assert not stuck.done()

    with simulate(3) as cluster:
        cluster.run(scenario())
