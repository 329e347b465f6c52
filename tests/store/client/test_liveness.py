"""The store while a fault lasts. ``python -m tests.support.liveness`` runs the whole table."""

import asyncio
import random

import pytest

import gostore as gs
from gostore.store.client.status import health
from gostore.store.comm import Endpoint
from gostore.store.db import state_machine
from tests.support import liveness
from tests.support.checked_load import CALLS, CheckedLoad

QUICK = [("kill", 3), ("link", 3), ("mute", 3), ("onepeer", 5)]
ROWS = [(name, nodes) for name in liveness.FAULTS for nodes in (3, 5)]


@pytest.mark.parametrize(
    ("fault", "nodes", "seconds"),
    [*((*row, 2) for row in QUICK), *(pytest.param(*row, 7, marks=pytest.mark.slow) for row in ROWS)],
)
def test_every_call_keeps_its_bound_and_takes_effect_once(fault, nodes, seconds):
    bound_s = liveness.FAULTS[fault][0]
    # Slower links make the calls fewer, and so the test cheaper. They only make the bound harder to keep.
    load = liveness.simulate(fault, nodes, 1, seconds, latency=0.005 if bound_s <= 2 else 0.01)
    assert load.errors + load.wrong_effects + liveness.too_slow(load, bound_s) == []
    assert load.took_s.keys() >= set(CALLS)


@pytest.mark.slow_except("kill")
@pytest.mark.parametrize("fault", ["kill", "isolate", "link"])
def test_every_call_fails_over_on_real_processes(fault):
    """Other tests share the machine, so the bound is five times that of ``liveness --real``."""
    load = liveness.launch(fault, 5, 1, 6)
    assert load.errors + load.wrong_effects + liveness.too_slow(load, 5 * liveness.FAULTS[fault][0]) == []


def test_the_counters_notice_a_shard_that_does_not_deduplicate(monkeypatch):
    async def lose_replies(run):
        for name in ("n1", "n3"):
            run.cluster.sim.net.links.set(name, run.cluster.sim.net.client, cut=True)

    def wrong_effects():
        return liveness.simulate("replies", 3, 1, 3, ("add", "transaction", "append"), latency=0.01).wrong_effects

    monkeypatch.setitem(liveness.FAULTS, "replies", (5, lose_replies))
    assert not wrong_effects()
    once = state_machine.ShardMachine._once
    monkeypatch.setattr(state_machine.ShardMachine, "_once", lambda self, request, *rest: once(self, None, *rest))
    assert wrong_effects()


@pytest.mark.parametrize(
    ("kind", "planted"),
    [
        ("move", lambda fs, source, target: fs.copy(source, target, overwrite=True)),
        ("delete", lambda fs, path: fs.exists(path)),
        ("append", lambda fs, path, data: fs.exists(path)),
    ],
)
def test_the_load_notices_a_call_with_a_wrong_effect(monkeypatch, kind, planted):
    async def scenario():
        load = CheckedLoad(cluster, 1)
        await load.prepare()
        monkeypatch.setattr(type(cluster.fs), kind, planted)
        await getattr(load, kind)()
        await load.check()
        return load.wrong_effects

    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        assert len(cluster.run(scenario())) == 1


@pytest.fixture
def cluster():
    with gs.simulate(3, seed=1, db={"shards": 2}, hashed=False, routing="connect") as cluster:
        cluster.db.create_container_sync("t")
        cluster.fs.write_sync("/a/b/c", b"x")
        cluster.wait_settled_sync()
        yield cluster


@pytest.fixture
def sent(monkeypatch):
    """The calls of all endpoints, as (from, to, function)."""
    calls, call = [], Endpoint.call

    def record(self, to, service, function, *args, **options):
        calls.append((self.name, to, function))
        return call(self, to, service, function, *args, **options)

    monkeypatch.setattr(Endpoint, "call", record)
    return calls


def roles(cluster):
    leader = cluster.locate_sync("k", container="t")["leader"]
    return leader, *(name for name in cluster.nodes if name != leader)


def test_the_status_names_a_cut_link_of_an_idle_cluster_until_it_is_healed(cluster):
    def statuses():
        return {
            name: cluster.run(cluster._connected().call_node(name, "admin", "status")).value for name in cluster.nodes
        }

    cluster.sleep_sync(2)
    cluster.faults.partition_sync(["n1"], ["n3"])
    cluster.sleep_sync(3)
    [note] = health.notes(statuses())
    assert "between n1 and n3" in note
    assert not health.problems(statuses(), [])
    cluster.faults.heal_sync()
    cluster.sleep_sync(0.5)
    assert not health.notes(statuses())
    cluster.faults.kill_sync("n3")
    cluster.sleep_sync(1)
    assert not cluster.run(cluster._connected().call_node("n1", "admin", "status")).value["cut_links"]


def test_a_write_whose_reply_is_lost_is_relayed_and_takes_effect_once(cluster, sent):
    leader, asked, relay = roles(cluster)
    cluster.db.add_sync("t", "k", 1, via=asked)
    cluster.faults.partition_sync([leader], [asked], one_way=True)
    cluster.db.add_sync("t", "k", 1, via=asked)
    assert (asked, relay, "relay") in sent
    assert cluster.db.get_sync("t", "k", via=asked) == 2


@pytest.mark.parametrize("fault", ["kill", "isolate"])
@pytest.mark.parametrize("change", ["move", "copy_tree", "drop"])
def test_a_mutation_leaves_a_failed_node(cluster, sent, monkeypatch, fault, change):
    connection = cluster._connected()
    monkeypatch.setattr(connection, "leader", lambda *key: "n3")
    order = connection._order
    monkeypatch.setattr(connection, "_order", lambda first=None: order("n3"))
    cluster.run(getattr(cluster.faults, fault)("n3"))
    began_s = cluster.time_s
    function, call = {
        "move": ("rename", lambda: cluster.fs.move("/a/b/c", "/d")),
        "copy_tree": ("duplicate", lambda: cluster.fs.copy("/a", "/d", recursive=True)),
        "drop": ("drop_container", lambda: cluster.db.drop_container("t")),
    }[change]
    cluster.run(call())
    assert cluster.time_s - began_s < 3, "of virtual time"
    assert [to for _, to, called in sent if called == function].count("n3") == 1


def test_reads_and_commits_leave_a_silent_node_before_their_allowance_ends(cluster):
    leader, *_ = roles(cluster)
    connection = cluster._connected()
    connection.allowances._least_s = 6.0
    connection.leader = lambda *key: leader

    async def timed(call):
        began_s = cluster.time_s
        await call
        return cluster.time_s - began_s

    async def scenario():
        await cluster.db.add("t", "k", 1)
        await cluster.faults.pause(leader)
        return await asyncio.gather(timed(cluster.db.get("t", "k")), timed(cluster.db.add("t", "k", 1)))

    read_s, commit_s = cluster.run(scenario())
    assert max(read_s, commit_s) < 3, "of virtual time"


def test_calls_that_need_seconds_at_every_node_succeed(cluster, sent):
    cluster.faults.delay_sync(0.4)
    cluster.sleep_sync(5)
    began_s = cluster.time_s
    assert cluster.fs.check_sync()["files"] == 1
    assert cluster.time_s - began_s > 1.5
    assert [function for *_, function in sent].count("check") == 1
    assert cluster.fs.read_sync("/a/b/c") == b"x"


@pytest.mark.parametrize("kind", ["get", "set", "write", "move"])
def test_an_error_without_a_majority_begins_with_that_cause(cluster, kind):
    cluster.faults.kill_sync("n2")
    cluster.faults.kill_sync("n3")
    cluster.sleep_sync(5)
    calls = {
        "get": lambda: cluster.db.get_sync("t", "k"),
        "set": lambda: cluster.db.set_sync("t", "k", 1),
        "write": lambda: cluster.fs.write_sync("/f", b"x"),
        "move": lambda: cluster.fs.move_sync("/a", "/b"),
    }
    with pytest.raises(
        gs.GoStoreError, match=r"^no majority of the nodes is reachable: no answer from n2, n3"
    ) as caught:
        calls[kind]()
    assert caught.value.definite or kind == "write"
    assert caught.value.definite or "never sent" not in caught.value.message


def test_file_calls_go_to_the_leader_of_their_directory(sent):
    with gs.simulate(3, seed=1, hashed=False, routing="connect") as cluster:
        directories = ["", "/a", "/a/b", "/c/d/e", "/f/g", "/h"]
        for directory in directories:
            cluster.fs.write_sync(f"{directory}/x", b"x")
        cluster.wait_settled_sync()
        cluster.sleep_sync(5)
        cluster.fs.exists_sync("/x")  # fetches the leaders
        for directory in directories:
            leader = cluster.locate_file_sync(f"{directory}/x")["leader"]
            sent.clear()
            cluster.fs.write_sync(f"{directory}/x", b"y")
            cluster.fs.read_sync(f"{directory}/x")
            cluster.fs.list_sync(directory or "/")
            cluster.fs.delete_sync(f"{directory}/x")
            assert {to for _, to, function in sent if function in ("store", "read", "list", "delete")} == {leader}


@pytest.mark.slow_except("4194304")
@pytest.mark.parametrize("size_bytes", [4 << 20, 900_000])
def test_uploads_leave_a_node_with_a_slow_uplink(size_bytes):
    bandwidth = dict.fromkeys(("n1", "n2", "n4", "n5"), 1e8) | {"n3": 1e5}
    with gs.simulate(5, seed=1, bandwidth=bandwidth, hashed=False, routing="connect") as cluster:
        cluster.fs.write_sync("/first", b"1")
        cluster.wait_settled_sync()
        cluster._connected().leader = lambda *key: "n3"
        began_s = cluster.time_s
        for number in range(5):
            cluster.fs.write_sync(f"/file{number}", random.Random(number).randbytes(size_bytes))
        assert cluster.time_s - began_s <= 30, "of virtual time"
