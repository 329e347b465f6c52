"""What ends a call keeps its outcome unknown if an earlier attempt may have run, and stuck calls hold up no others."""

import asyncio

import pytest

import gostore as gs
from gostore.common.errors import GoStoreError, PreconditionFailed, Timeout, Unavailable
from gostore.common.link_fault import LinkFault
from gostore.store.api.transaction_blocks import Block
from gostore.store.client.coordination import locks
from gostore.store.client.retries import Request
from gostore.store.client.transfer.batch_write import SmallFile
from gostore.store.comm.calls import Leave


@pytest.fixture
def cluster():
    with gs.simulate(3, seed=1, db={"shards": 2}, hashed=False, routing="connect") as cluster:
        cluster.db.create_container_sync("t", separator="/")
        cluster.wait_settled_sync()
        for node in (*cluster.nodes, None):
            cluster.db.set_sync("t", "a/free", 1, via=node)
        yield cluster


@pytest.mark.parametrize("obstacle", ["window", "ended node"])
@pytest.mark.parametrize("earlier", [Unavailable("refused"), Timeout("no answer")])
def test_an_unsent_retry_is_as_definite_as_the_attempt_before(cluster, obstacle, earlier):
    connection = cluster._connected()

    async def retry():
        if obstacle == "window":
            connection.window._has_room = lambda lane: False
            connection.window.waiting_max = 0
        else:
            connection.ended("n1")
        await connection.call("db", "commit", [], [], via="n1", after=earlier)

    with pytest.raises(GoStoreError, match=r"not sent|does not run") as caught:
        cluster.run(retry())
    assert caught.value.definite == earlier.definite


def test_an_interrupted_change_of_a_tree_stays_indefinite(cluster):
    cluster.fs.write_sync("/a/b", b"x")
    steps = []

    def refuse_later_steps(node, function):
        steps.append(function)
        if steps.count("duplicate") > 1:
            raise Unavailable("no leader")

    before_each_request(cluster, refuse_later_steps)
    with pytest.raises(Unavailable) as caught:
        cluster.fs.copy_sync("/a", "/c", recursive=True, overwrite=True)
    assert not caught.value.definite


@pytest.mark.parametrize("fault", ["kill", "isolate"])
def test_a_block_leaves_a_failed_node(cluster, fault):
    cluster.run(getattr(cluster.faults, fault)(cluster._connected().leader("t", "a/free")))
    began_s = cluster.time_s
    for _ in cluster.nodes:
        cluster.db.run_sync(Block().let("one", 1).add("t", "a/free", 1))
    assert cluster.time_s - began_s < 3, "of virtual time"
    assert cluster.db.get_sync("t", "a/free") == 4


@pytest.mark.parametrize(
    ("kind", "count"), [("get", 20), ("get", 200), ("scan", 20), pytest.param("set", 200, marks=pytest.mark.slow)]
)
def test_calls_that_wait_for_a_locked_key_do_not_block_its_shard(cluster, kind, count):
    async def call(key):
        if kind == "scan":
            return [found async for found in cluster.db.keys("t", prefix=key)]
        return await (cluster.db.get("t", key) if kind == "get" else cluster.db.set("t", key, 1))

    async def scenario():
        for node in cluster.running().values():
            shard, *place = node.db.database.find_place(["t", "a/locked"])
            node.db._shards[shard].machine.locks.acquire("x", [], [tuple(place)])
        stuck = asyncio.gather(*(call("a/locked") for _ in range(count)), return_exceptions=True)
        for _ in range(3):
            await asyncio.sleep(1.2)
            async with asyncio.timeout(1):  # of virtual time
                await call("a/free")
        assert not stuck.done()
        stuck.cancel()
        await asyncio.gather(stuck, return_exceptions=True)

    cluster.run(scenario())


def test_scans_of_the_chunks_move_to_a_node_without_a_cut_link(cluster):
    cluster.fs.write_sync("/a", bytes(range(250)) * 100)
    cluster.wait_settled_sync()
    cluster.faults.partition_sync(["n1"], ["n3"])
    began_s = cluster.time_s
    for _ in cluster.nodes:
        assert cluster.fs.check_sync()["health"]["state"] == "healthy"
    for _ in cluster.nodes:
        assert not cluster.fs.lost_sync()
    assert cluster.time_s - began_s < 3, "of virtual time"


def test_calls_time_out_while_all_nodes_are_cut_off_and_only_a_named_node_refuses():
    async def fail(call, after_s):
        await asyncio.sleep(after_s)
        with pytest.raises(GoStoreError) as raised:
            await call
        error = raised.value
        return isinstance(error, Timeout), isinstance(error, Unavailable), error.definite

    async def main(cluster):
        await cluster.db.create_container("c")
        await cluster.faults.partition(["n1"], ["n2"], ["n3"])
        calls = [cluster.db.get("c", "k") for _ in range(4)] + [cluster.db.set("c", "k", 1) for _ in range(4)]
        return await asyncio.gather(*map(fail, [*calls, cluster.db.get("c", "k", via="n1")], range(9)))

    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        *unnamed, named = cluster.run(main(cluster))
    assert len(unnamed) == 8
    assert all(is_timeout and is_unavailable == definite for is_timeout, is_unavailable, definite in unnamed)
    assert named == (False, True, True)


def cut_client(cluster, node):
    for direction in ("in", "out"):
        cluster._connected().endpoint.links.set(node, LinkFault(drop=1.0), direction)


def before_each_request(cluster, action):
    connection = cluster._connected()
    send = connection._send

    async def observed(node, service, function, *args, **options):
        action(node, function)
        return await send(node, service, function, *args, **options)

    connection._send = observed


@pytest.mark.parametrize("opens_first", [True, False])
def test_a_watch_is_relayed_to_a_leader_that_the_client_cannot_reach(cluster, opens_first):
    leader = cluster.locate_sync("a/free", container="t")["leader"]
    follower = next(node for node in cluster.nodes if node != leader)

    async def scenario():
        watch = cluster.db.watch("t", key="a/free")
        if opens_first:
            await watch.open()
        cut_client(cluster, leader)
        async with watch:
            for value, bound_s in enumerate([4, 0.1, 0.1, 0.1]):  # of virtual time
                await cluster.db.set("t", "a/free", value, via=follower)
                assert (await asyncio.wait_for(anext(watch), bound_s)).value == value
                await asyncio.sleep(2.5)

    cluster.run(scenario())


def test_a_lock_is_handed_over_although_the_client_cannot_reach_its_leader():
    with gs.simulate(3, seed=1, db={"shards": 1}, hashed=False, routing="connect") as cluster:

        async def hold():
            async with cluster.db.lock("door"):
                await asyncio.sleep(1)

        async def scenario():
            await hold()
            await cluster.wait_settled()
            cut_client(cluster, (await cluster.locate("any", container=locks.CONTAINER))["leader"])
            await asyncio.wait_for(asyncio.gather(hold(), hold(), hold()), 8)  # of virtual time

        cluster.run(scenario())


@pytest.mark.parametrize("step", ["backup_begin", "backup_rows", "put_in_place"])
def test_backup_and_restore_leave_a_node_that_falls_silent(cluster, step, tmp_path):
    cut = []

    def cut_once(node, function):
        if function == step and not cut:
            cut.append(node)
            cut_client(cluster, node)

    before_each_request(cluster, cut_once)
    began_s = cluster.time_s
    cluster.db.backup_sync(tmp_path / "x")
    cluster.db.set_sync("t", "a/free", 2)
    cluster.db.restore_sync(tmp_path / "x", replace=True)
    assert cut
    assert cluster.time_s - began_s < 3, "of virtual time"
    assert cluster.db.get_sync("t", "a/free") == 1


def test_a_batch_of_files_pauses_after_a_refusal_for_overload(cluster):
    cluster.fs.mkdir_sync("/d")
    began_s = cluster.time_s
    refused = []

    def refuse(node, function):
        if function == "store_together" and cluster.time_s < began_s + 1:
            refused.append(node)
            raise Unavailable("overloaded", overloaded=True)

    before_each_request(cluster, refuse)
    files = [SmallFile(path=f"/d/{name}", data=b"x", type="", attributes={}) for name in "ab"]
    assert cluster.run(cluster.fs._writer.write_together(files))
    assert 1 < len(refused) <= 5
    assert cluster.fs.read_sync("/d/b") == b"x"


def test_a_mutation_needs_no_other_request(cluster):
    cluster.sleep_sync(1)
    cluster.faults.delay_sync(0.001)
    sent = []
    before_each_request(cluster, lambda node, function: sent.append(function))
    cluster.db.run_sync(Block().add("t", "a/free", 1))
    assert sent == ["run"]


def test_a_node_reports_its_status_after_a_restart_that_the_client_has_missed(cluster):
    cluster.call_sync("n1", "admin", "status")
    cluster.faults.kill_sync("n1")
    cluster.faults.restart_sync("n1")
    assert cluster.call_sync("n1", "admin", "status")["shard_count"] == 2


@pytest.mark.parametrize("fault", ["kill", "pause", "isolate"])
def test_a_block_leaves_a_node_that_has_failed_unannounced(cluster, fault):
    connection = cluster._connected()
    getattr(cluster.faults, f"{fault}_sync")(connection.leader("t", "a/free"))
    cluster.sleep_sync(4)
    began_s = cluster.time_s
    cluster.db.run_sync(Block().add("t", "a/free", 1))
    assert cluster.time_s - began_s < 2
    assert cluster.db.get_sync("t", "a/free") == 2


@pytest.mark.processes
def test_a_block_leaves_a_leader_that_another_client_has_just_isolated(tmp_path):
    with gs.launch(3, path=tmp_path / "store", db={"shards": 1}) as cluster, gs.connect(tmp_path / "store") as other:
        cluster.db.create_container_sync("t")
        cluster.wait_settled_sync()
        (shard,) = cluster.db.shards_sync()
        cluster._connected().leader = lambda *place: shard["primary"]
        other.cluster.faults.isolate_sync(shard["primary"])
        sent = []
        before_each_request(cluster, lambda node, function: sent.append((node, function)))
        cluster.db.run_sync(Block().add("t", "k", 1))
        assert [node for node, function in sent if function == "run"][-1] != shard["primary"]
        assert cluster.db.get_sync("t", "k") == 1


def test_a_block_fails_definitely_after_most_nodes_have_crashed_unannounced(cluster):
    connection = cluster._connected()
    followers = [node for node in cluster.nodes if node != connection.leader("t", "a/free")]
    for node in followers:
        cluster.faults.kill_sync(node)
    cluster.sleep_sync(4)
    with pytest.raises(GoStoreError, match="no majority") as caught:
        cluster.db.run_sync(Block().add("t", "a/free", 1))
    assert caught.value.definite


def test_waiting_file_writes_go_to_a_leader_that_becomes_known_meanwhile(cluster):
    cluster.fs.write_sync("/d/first", b"x", via="n1")
    asked = []
    before_each_request(cluster, lambda node, function: function == "store" and asked.append(node))

    async def burst():
        await asyncio.gather(*(cluster.fs.write(f"/d/{number}", b"x") for number in range(40)))

    cluster.run(burst())
    assert len(set(asked[-20:])) == 1


def test_a_node_that_has_answered_its_probes_after_a_long_pause_is_left_as_soon_as_before(cluster):
    async def scenario():
        for _ in range(2):
            await cluster.call("n1", "admin", "ping")
            await cluster.faults.pause("n1")
            with pytest.raises(Timeout, match="n1 stopped answering"):
                await cluster._connected().call_node("n1", "admin", "ping", timeout_s=2, leave=Leave.GONE)
            await asyncio.sleep(20)
            await cluster.faults.resume("n1")
            await asyncio.sleep(1)

    cluster.run(scenario())


def test_a_recursive_deletion_at_a_node_that_is_cut_off_ends_within_the_timeout(cluster):
    cluster.fs.write_sync("/tree/a", b"x")
    cluster.faults.isolate_sync("n1")
    with pytest.raises(Timeout):
        cluster.run(asyncio.wait_for(cluster.fs.delete("/tree", recursive=True, via="n1"), 35))  # of virtual time


def test_a_burst_and_a_download_of_a_tree_time_out_without_a_majority(cluster, tmp_path):
    async def fail():
        calls = [cluster.fs.mkdir(f"/{number}", exist_ok=False) for number in range(20)]
        return await asyncio.gather(*calls, cluster.fs.sync_down("/tree", tmp_path), return_exceptions=True)

    cluster.fs.write_sync("/tree/a", b"x")
    cluster.faults.kill_sync("n2")
    cluster.faults.kill_sync("n3")
    cluster.sleep_sync(5)
    errors = cluster.run(fail())
    assert all(isinstance(error, Timeout) and isinstance(error, Unavailable) and error.definite for error in errors)
    assert any("unsent" in error.details for error in errors)


def test_a_move_is_unavailable_while_all_nodes_answer_but_none_has_a_majority(cluster):
    cluster.fs.write_sync("/a", b"x")
    cluster.faults.partition_sync(["n1"], ["n2"], ["n3"])
    with pytest.raises(Unavailable) as caught:
        cluster.fs.move_sync("/a", "/b")
    assert caught.value.definite


@pytest.mark.parametrize("survivor", ["n1", "n2", "n3"])
def test_a_conditional_write_sends_no_commit_after_the_majority_has_been_killed(cluster, survivor):
    for node in sorted(set(cluster.nodes) - {survivor}):
        cluster.faults.kill_sync(node)
    cluster._connected().is_usable = lambda node: node == survivor  # as a launched cluster tells its client
    sent = []
    before_each_request(cluster, lambda node, function: sent.append(function))
    with pytest.raises(Timeout):
        cluster.db.set_sync("t", "a/free", 2, if_version=1)
    assert "get" in sent
    assert not {"commit", "commits"} & set(sent)


def test_a_wrong_version_is_reported_before_an_ended_lease(cluster):
    lease = cluster.db.lease_sync(5)
    lease.revoke_sync()
    with pytest.raises(PreconditionFailed):
        cluster.db.set_sync("t", "a/free", 2, if_version=0, lease=lease)


def test_a_conditional_write_stays_indefinite_if_its_lease_ends_before_the_repeat(cluster):
    connection = cluster._connected()
    send = connection._send
    lost = []

    async def lose_first_commit(node, service, function, *args, **options):
        reply = await send(node, service, function, *args, **options)
        if function in ("commit", "commits") and not lost:
            lost.append(reply)
            await asyncio.sleep(4)
            raise Timeout("the reply was lost")
        return reply

    _, version = cluster.db.get_versioned_sync("t", "a/free")
    lease = cluster.db.lease_sync(2)
    connection._send = lose_first_commit
    with pytest.raises(GoStoreError) as caught:
        cluster.db.set_sync("t", "a/free", 2, if_version=version, lease=lease)
    assert not cluster.db.exists_sync("t", "a/free"), "the write has taken effect, and ended with its lease"
    assert not caught.value.definite


@pytest.mark.parametrize("ending", ["sent", "unsent"])
def test_a_long_read_that_nodes_have_refused_stays_definite_when_the_deadline_ends_its_last_attempt(ending):
    request = Request("fs", "check", (False,), node="n1")
    request.record(gs.Unavailable("shard 2 has no reachable leader"))
    request.record(gs.Timeout("no answer in time", definite=ending == "unsent"))
    error = request.final_error([], 6)
    assert (type(error), error.definite, request.may_have_run) == (gs.Unavailable, True, False)
