"""``set_many`` and ``get_many`` equal single calls, under every policy and under faults, and observers see them."""

import asyncio
from collections import Counter
from contextlib import suppress

import numpy
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, GoStoreError, NotFound, Timeout, TooLarge, Unavailable
from gostore.common.packing import pack
from gostore.store.api.keyvalue import Write
from gostore.store.api.ring_tokens import shard_of
from gostore.store.client import object_batches
from gostore.store.client.write_groups import WriteGroup
from gostore.store.comm import wire
from gostore.store.db import database
from gostore.store.db.shard_reads import ShardReader
from tests.store.client.test_at_most_once import intercept_first_mutation, lose_reply
from tests.support.store_searches import search
from tests.viz.store_table.test_key_requests import following, texts

SHARDS = 3
CONSISTENCIES = ["linearizable", "stale", "one", "quorum", "all"]
VALUES = {f"k{number}": [number, None, "é", b"x", {"a": 0.5}][number % 5] for number in range(60)}


def on_a_store(scenario, nodes=3, seed=1, services=(), **db):
    async def main(cluster):
        await cluster.db.create_container("c")
        await cluster.wait_settled()
        return await scenario(cluster)

    options = {"routing": "connect", "hashed": False, "latency": 0.002, "services": services}
    with gs.simulate(nodes, seed=seed, db={"shards": SHARDS, **db}, **options) as cluster:
        return cluster.run(main(cluster))


def count_requests(cluster):
    connection = cluster._connected()
    send, requests = connection.send, Counter()
    connection.send = lambda request, *rest: requests.update([request.function]) or send(request, *rest)
    return requests


@pytest.mark.parametrize("via", [None, "n2"])
@pytest.mark.parametrize("replication", ["raft", "primary_backup", "quorum"])
def test_the_bulk_calls_agree_with_single_calls(replication, via):
    async def scenario(cluster):
        db = cluster.db
        await db.set("c", "k1", "old")
        await db.set_many("c", VALUES, via=via)
        assert dict(await db.scan("c")) == VALUES
        keys = [*reversed(VALUES)]
        found = await db.get_many("c", iter(["missing", *keys, "k7"]), via=via)
        assert list(found.items()) == [(key, VALUES[key]) for key in keys]
        assert (await db.set_many("c", {}), await db.get_many("c", [])) == (None, {})

    on_a_store(scenario, replication=replication)


@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_consistency_level_applies_to_every_key(replication):
    async def scenario(cluster):
        db = cluster.db
        await db.set_many("c", VALUES, consistency="all")
        for node in cluster.nodes:
            assert await db.get_many("c", [*VALUES, "none"], consistency="stale", via=node) == VALUES
        with pytest.raises(BadRequest, match="several shards"):
            await db._store(None).commit((), [Write("set", "c", key, 0) for key in VALUES], level="all")
        await cluster.faults.kill("n3")
        await cluster.sleep(10)
        with pytest.raises(Unavailable) as caught:
            await db.set_many("c", dict.fromkeys(VALUES, 0), consistency="all")
        assert caught.value.definite
        with pytest.raises(Unavailable):
            await db.get_many("c", VALUES, consistency="all")
        assert await db.get_many("c", VALUES, consistency="quorum") == VALUES

    on_a_store(scenario, replication=replication)


@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_level_waits_for_no_replica_at_a_node_that_has_not_used_the_container(replication):
    async def scenario(cluster):
        await cluster.db.set("c", "k", 0, consistency="all", via="n2")
        await cluster.wait_settled()
        cluster._machines["n1"].app.db.database.catalogue.forget(["c"])
        await cluster.faults.stop(["n2", "n3"])
        began_s = cluster.sim.now
        with pytest.raises(Unavailable, match="'all' needs 3") as caught:
            await cluster.db.set_many("c", VALUES, consistency="all")
        assert caught.value.definite
        assert cluster.sim.now - began_s < 0.1
        if replication == "quorum":
            await cluster.db.set_many("c", VALUES, consistency="one")
            assert await cluster.db.get_many("c", VALUES, consistency="one") == VALUES

    on_a_store(scenario, replication=replication)


@pytest.mark.parametrize("level", ["one", "all"])
@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_level_works_in_a_container_that_was_created_again_without_its_separator(replication, level):
    async def scenario(cluster):
        db, values = cluster.db, {f"a/{key}": value for key, value in VALUES.items()}
        await db.create_container("s", separator="/")
        for node in cluster.nodes:
            await db.get("s", "k", via=node)
        await db.drop_container("s")
        await db.create_container("s")
        for node in cluster.nodes:
            await db.set_many("s", values, consistency=level, via=node)
        assert await db.get_many("s", values, consistency="all") == values

    on_a_store(scenario, replication=replication)


def test_each_shard_gets_one_request_also_with_a_separator():
    async def scenario(cluster):
        await cluster.db.create_container("s", separator="/")
        requests = count_requests(cluster)
        await cluster.db.set_many("c", VALUES)
        await cluster.db.get_many("c", VALUES)
        assert (requests["commit"], requests["get_many"], requests["get"]) == (SHARDS, SHARDS, 0)
        await cluster.db.set_many("s", {f"one/{key}": 1 for key in VALUES})
        assert requests["commit"] == SHARDS + 1

    on_a_store(scenario)


@pytest.mark.parametrize(("nodes", "via"), [(3, None), (5, "n2")])
@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_each_shard_gets_one_read_at_every_level_also_through_a_node_without_its_replica(replication, nodes, via):
    async def scenario(cluster):
        await cluster.db.set_many("c", VALUES, consistency="all")
        requests = count_requests(cluster)
        for consistency in CONSISTENCIES:
            assert await cluster.db.get_many("c", [*VALUES, "none"], consistency=consistency, via=via) == VALUES
        assert requests["get_many"] + requests["get_many_at"] == SHARDS * len(CONSISTENCIES)
        assert requests["get"] == requests["get_at"] == 0

    on_a_store(scenario, nodes=nodes, replication=replication)


@pytest.mark.parametrize("consistency", CONSISTENCIES)
@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_node_that_is_cut_off_answers_only_the_reads_that_may_be_stale(replication, consistency):
    async def scenario(cluster):
        db = cluster.db
        await db.set_many("c", VALUES, consistency="all")
        alone = (await db.shards())[0]["primary"]
        await cluster.faults.partition([alone], [name for name in cluster.nodes if name != alone])
        cluster._machines[alone].app.db.database.catalogue.forget(["c"])
        cluster._connected().routes._routes.clear()
        if consistency in ("stale", "one"):
            assert await db.get_many("c", VALUES, consistency=consistency, via=alone) == VALUES
        else:
            with pytest.raises(Unavailable):
                await db.get_many("c", VALUES, consistency=consistency, via=alone)

    on_a_store(scenario, replication=replication, shards=1)


@pytest.mark.parametrize("consistency", ["linearizable", "stale"])
def test_a_read_is_batched_although_the_cached_separator_is_outdated(consistency):
    async def scenario(cluster):
        db, values = cluster.db, {f"a/{key}": value for key, value in VALUES.items()}
        await db.create_container("s", separator="/")
        await db.get_many("s", values)
        routes = cluster._connected().routes._routes
        outdated = routes["s"]
        await db.drop_container("s")
        await db.create_container("s")
        await db.set_many("s", values, consistency="all")
        routes["s"] = outdated
        requests = count_requests(cluster)
        assert await db.get_many("s", values, consistency=consistency) == values
        assert requests.total() == 1

    on_a_store(scenario)


def test_large_values_take_few_round_trips_and_do_not_split_the_small_ones(monkeypatch):
    monkeypatch.setattr(database, "BULK_SIZE_BYTES_MAX", 10_000)
    values = {"first": bytes(9_900)} | {f"large{n}": bytes(2_000) for n in range(80)} | VALUES

    async def scenario(cluster):
        await cluster.db.set_many("c", values)
        began_s = cluster.time_s
        await cluster.db.get_many("c", VALUES)
        round_s = cluster.time_s - began_s
        requests = count_requests(cluster)
        assert await cluster.db.get_many("c", values) == values
        assert requests.total() < 30  # Four of the large values fit into a reply.
        assert cluster.time_s - began_s < 8 * round_s, "of virtual time"

    on_a_store(scenario, shards=1)


def test_a_read_waits_for_a_locked_key_and_reads_the_others_in_batches():
    async def scenario(cluster):
        async def ask_shard(function, *args):
            return await cluster.call(leader, "db", "shard", 0, function, list(args))

        await cluster.db.set_many("c", VALUES)
        leader = (await cluster.db.shards())[0]["primary"]
        physical = cluster.running()[leader].db.local_containers()["c"]
        await ask_shard("prepare", "0.9.999", 0, [], [["set", physical, "k0", [], pack("new")]])
        requests = count_requests(cluster)
        reading = asyncio.ensure_future(cluster.db.get_many("c", VALUES))
        await asyncio.wait([reading], timeout=0.5)  # of virtual time
        await ask_shard("decide", "0.9.999", True)
        assert await reading == VALUES | {"k0": "new"}
        assert requests["get"] == 1

    on_a_store(scenario, shards=1)


def test_the_groups_keep_within_the_limits_of_transactions_and_replies():
    values = {f"k{number}": bytes([number]) * size for number, size in enumerate([900_000] * 5 + [5_000] * 60)}

    async def scenario(cluster):
        await cluster.db.set_many("c", values)
        requests = count_requests(cluster)
        assert await cluster.db.get_many("c", list(values)[5:]) == dict(list(values.items())[5:])
        assert (requests["get_many"], requests["get"]) == (3, 0)
        assert await cluster.db.get_many("c", values) == values

    on_a_store(scenario, shards=1, transaction_operations_max=20)


@pytest.mark.parametrize("lease", ["", "1.2"])
def test_a_group_equals_the_list_of_its_writes(lease):
    writes = [Write("set", "c", key, value, lease=lease) for key, value in VALUES.items()]
    group = WriteGroup("c", [*VALUES], [*VALUES.values()], lease, 0)
    assert ([*group], group[-1], group[3:9]) == (writes, writes[-1], writes[3:9])
    assert group.to_wire() == [write.to_wire() for write in writes]


@pytest.mark.parametrize(("count", "size_bytes"), [(500, 10), (2, 100_000)])
def test_a_large_group_is_serialized_once(count, size_bytes, monkeypatch):
    values = {f"large{number}": bytes(size_bytes) for number in range(count)}
    pack_arguments, packed = wire.pack_arguments, []

    async def scenario(cluster):
        monkeypatch.setattr(wire, "pack_arguments", lambda args: packed.append(pack_arguments(args)) or packed[-1])
        await cluster.db.set_many("c", values)
        assert sum(b"large1" in one for one in packed) == 1
        assert dict(await cluster.db.scan("c")) == values

    on_a_store(scenario, nodes=1, shards=1)


@pytest.mark.parametrize(
    ("key", "value", "error", "text"),
    [
        (7, 1, BadRequest, "key = 7"),
        ("", 1, BadRequest, "not empty"),
        ("\ud800", 1, BadRequest, "UTF-8"),
        pytest.param("long" * 257, 1, TooLarge, "key has 1028 bytes.*'longlong", id="long key"),
        pytest.param("é" * 513, 1, TooLarge, "key has 1026 bytes.*'éé", id="long in UTF-8"),
        ("last", {"a": {1}}, BadRequest, "c 'last': at .a: a set cannot be stored"),
        ("last", float("nan"), BadRequest, "NaN"),
        ("last", [0.5] * 200, TooLarge, "c 'last'"),
    ],
)
def test_one_bad_item_is_named_and_nothing_is_written(key, value, error, text):
    async def scenario(cluster):
        with pytest.raises(error, match=text) as caught:
            await cluster.db.set_many("c", {**VALUES, key: value})
        assert caught.value.definite
        assert caught.value.details["written"] == caught.value.details["uncertain"] == await cluster.db.scan("c") == []

    on_a_store(scenario, nodes=1, value_size_bytes_max=1024)


def test_wrong_arguments_are_refused():
    async def scenario(cluster):
        db = cluster.db
        for error, text, call in [
            (BadRequest, "for one key, use get", db.get_many("c", "key")),
            (BadRequest, "key = 1", db.get_many("c", [1])),
            (BadRequest, r"use dict\(\)", db.set_many("c", [("k", 1)])),
            (BadRequest, "container", db.set_many(["c"], {"k": 1})),
            (NotFound, "none", db.get_many("none", ["k"])),
            (NotFound, "none", db.get_many("none", ["k"], consistency="stale")),
            (BadRequest, "container", db.get_many(["c"], ["k"])),
            (BadRequest, "choose one of", db.get_many("c", ["k"], consistency="some")),
            (NotFound, "none", db.set_many("none", {"k": 1})),
        ]:
            with pytest.raises(error, match=text):
                await call

    on_a_store(scenario, nodes=1)


def test_numpy_scalars_and_a_lease_work_as_in_set():
    async def scenario(cluster):
        async with cluster.db.lease(5) as lease:
            await cluster.db.set_many("c", {str(n): [n] for n in numpy.arange(9)}, lease=lease)
            assert await cluster.db.get_many("c", numpy.array(["3", "8"])) == {"3": [3], "8": [8]}
        assert await cluster.db.scan("c") == []

    on_a_store(scenario)


@gs.service("loader")
class Loader:
    def __init__(self, node):
        self.node = node

    @gs.remote
    async def load(self, values):
        await self.node.db.set_many("c", values)
        return await self.node.db.get_many("c", values)


def test_a_service_makes_bulk_calls_within_the_limits_of_its_cluster():
    async def scenario(cluster):
        assert await cluster.call("n2", "loader", "load", VALUES) == VALUES

    on_a_store(scenario, services=[Loader], transaction_operations_max=10)


# faults


def test_a_group_whose_reply_is_lost_does_not_undo_a_later_write():
    async def scenario(cluster):
        lose_reply(cluster, meanwhile=lambda: cluster.db.set("c", "k0", "later"))
        await cluster.db.set_many("c", VALUES)
        assert await cluster.db.get_many("c", VALUES) == VALUES | {"k0": "later"}

    on_a_store(scenario)


def test_a_first_attempt_that_arrives_after_its_repeat_has_no_effect():
    async def scenario(cluster):
        late = []

        async def hold_back(attempt):
            late.append(attempt)
            raise Timeout("no answer")

        intercept_first_mutation(cluster, hold_back)
        await cluster.db.set_many("c", dict.fromkeys(VALUES, "first"))
        await cluster.db.set_many("c", VALUES)
        await asyncio.gather(late[0](), return_exceptions=True)
        assert await cluster.db.get_many("c", VALUES) == VALUES

    on_a_store(scenario)


@pytest.mark.parametrize("step", [1, *(pytest.param(step, marks=pytest.mark.slow) for step in (0, 2, 3, 4, 5, 6))])
@pytest.mark.parametrize("fault", ["power_cut", "isolate", "lossy"])
@pytest.mark.parametrize("call", ["set_many", "get_many"])
def test_a_bulk_call_survives_a_fault_at_any_step(call, fault, step, monkeypatch):
    monkeypatch.setattr(object_batches, "KEYS_MAX", 8)

    async def scenario(cluster):
        async def fail():
            await asyncio.sleep(0.003 + 0.002 * step)
            if fault == "lossy":
                await cluster.faults.loss(0.2)
                await cluster.faults.duplicate(0.3)
            else:
                await getattr(cluster.faults, fault)(leader)

        leader = (await cluster.db.shards())[0]["primary"]
        await cluster.db.set_many("c", VALUES if call == "get_many" else dict.fromkeys(VALUES, "old"))
        result, _ = await asyncio.gather(getattr(cluster.db, call)("c", VALUES), fail())
        assert (result or await cluster.db.get_many("c", VALUES)) == VALUES

    on_a_store(scenario, seed=step)


@pytest.mark.parametrize(("failure", "applies"), [(Unavailable("refused"), False), (Timeout("no reply"), True)])
def test_an_error_lists_the_keys_that_were_and_may_have_been_written(failure, applies, monkeypatch):
    monkeypatch.setattr(object_batches, "KEYS_MAX", 4)
    monkeypatch.setattr(object_batches, "IN_FLIGHT", 3)

    async def fail_for_k20(operation, proceed):
        if "k20" not in (write.key for write in operation.arguments.get("writes", ())):
            return await proceed()
        if applies:
            await proceed()
        raise failure

    async def scenario(cluster):
        cluster._connected().observers.append(fail_for_k20)
        with pytest.raises(type(failure), match="set_many may be incomplete") as caught:
            await cluster.db.set_many("c", VALUES)
        written, uncertain = caught.value.details["written"], caught.value.details["uncertain"]
        assert not caught.value.definite
        assert ("k20" in uncertain, "k20" in written) == (applies, False)
        assert 0 < len(written) < len(VALUES) - 4, "the call stops"
        assert sorted(await cluster.db.get_many("c", VALUES)) == sorted(written + uncertain)

    on_a_store(scenario)


def test_without_a_majority_the_error_covers_every_key_that_appears_later():
    async def scenario(cluster):
        async def split_first(attempt):
            await cluster.faults.partition(["n1"], ["n2"], ["n3"])
            return await attempt()

        intercept_first_mutation(cluster, split_first)
        with pytest.raises(GoStoreError) as caught:
            await cluster.db.set_many("c", VALUES)
        await cluster.faults.heal()
        await cluster.wait_settled()
        stored = await cluster.db.get_many("c", VALUES)
        assert not caught.value.details["written"]
        assert caught.value.details["uncertain"]
        assert set(stored) <= set(caught.value.details["uncertain"])

    on_a_store(scenario)


# observers


@pytest.mark.parametrize("outcome", ["holds", "violated"])
def test_a_history_shows_a_bulk_read_of_old_values(outcome, monkeypatch):
    read = ShardReader._values
    cache = {}

    def read_from_cache(reader, container, keys, size_bytes_max):
        return cache.setdefault(repr(keys), read(reader, container, keys, size_bytes_max))

    async def scenario(cluster):
        async def request(number):
            await cluster.db.set_many("c", {f"k{key}": number for key in range(9)})
            await cluster.db.get_many("c", [f"k{key}" for key in range(9)])

        await cluster.load(None, request, clients=2, count=6, record=True)
        assert sum(operation.kind == "read" for operation in cluster.history) == 6 * 9
        return gs.check(cluster.history).outcome

    if outcome == "violated":
        monkeypatch.setattr(ShardReader, "_values", read_from_cache)
    assert on_a_store(scenario) == outcome


def test_a_followed_key_shows_its_part_of_the_bulk_calls():
    with following() as (cluster, view, _, _):
        cluster.db.set_many_sync("bank", {"ann": 1, "bob": 31})
        cluster.db.get_many_sync("bank", ["ann", "bob"])
        assert texts(view) == ["T1 set 31 → committed", "get → 31"]


@pytest.mark.parametrize("assumes_atomicity", [True, False])
def test_the_fault_search_stops_set_many_between_two_shards(assumes_atomicity):
    keys = list({shard_of(key, None, 2): key for key in VALUES}.values())

    async def workload(cluster):
        with suppress(gs.GoStoreError):
            await cluster.db.set_many("c", dict.fromkeys(keys, 1))
        with suppress(gs.GoStoreError):
            await cluster.db.get_many("c", keys)

    async def check(cluster):
        assert len(await cluster.db.get_many("c", keys)) != 1 or not assumes_atomicity

    found = search(workload, check, db={"shards": 2})
    assert found.outcome == ("violated" if assumes_atomicity else "holds")
    assert "db.get_many('c', [" in str(found) or not assumes_atomicity


def test_set_many_finishes_on_a_link_that_needs_longer_than_a_timeout_for_it():
    values = {f"k{number}": bytes([number]) * 100_000 for number in range(50)}
    with gs.simulate(3, seed=1, bandwidth=125_000, hashed=False, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.db.set_many_sync("c", values)
        assert cluster.db.get_many_sync("c", ["k0", "k49"]) == {key: values[key] for key in ("k0", "k49")}
