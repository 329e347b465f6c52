"""A removal destroys no data unless the user accepts that, and it ends."""

import asyncio
from contextlib import suppress
from functools import partial
from hashlib import sha256

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.common.errors import BadRequest, GoStoreError, Timeout, Unavailable
from gostore.store.db.raft import RaftReplication

FILES = {f"/{number}": bytes([number]) * 9000 for number in range(12)}
ONE_COPY = {"db": {"shards": 1}, "ring": {"replicas": 1}}


def node_with_only_chunks(cluster):
    cluster.fs.write_many_sync(FILES.items())
    cluster.wait_settled_sync()
    places = [cluster.locate_file_sync(path) for path in FILES]
    return min({place["chunks"][0]["held"][0] for place in places} - set(places[0]["holders"]))


@pytest.mark.parametrize("fault", ["kill", "isolate"])
def test_a_node_with_last_copies_stays_even_if_its_failure_is_not_detected_yet(fault):
    with gs.simulate(4, seed=1, hashed=False, **ONE_COPY) as cluster:
        node = node_with_only_chunks(cluster)
        getattr(cluster.faults, f"{fault}_sync")(node)
        with pytest.raises(BadRequest, match=r"last copies of /\d+ and \d+ more: start it again, .*accept_lost_files"):
            cluster.remove_node_sync(node)
        cluster.faults.heal_sync()
        cluster.faults.restart_sync(node)
        cluster.wait_settled_sync()
        cluster.remove_node_sync(node)
        assert {path: cluster.fs.read_sync(path) for path in FILES} == FILES


def test_a_node_that_dies_during_its_handover_stays():
    async def scenario(cluster, node):
        for other in set(cluster.nodes) - {node}:
            await cluster.faults.slow_disk(other, 0.2)
        removal = asyncio.ensure_future(cluster.remove_node(node))
        await cluster.wait_state(node, "leaving")
        await cluster.faults.kill(node)
        with pytest.raises(BadRequest, match="last copies"):
            await removal

    with gs.simulate(4, seed=1, hashed=False, fs={"repairs_in_flight_max": 1}, **ONE_COPY) as cluster:
        cluster.fs.write_many_sync((f"/more{number}", b"%04d" % number * 3000) for number in range(40))
        cluster.run(scenario(cluster, node_with_only_chunks(cluster)))


@pytest.fixture(params=["simulated", pytest.param("real", marks=pytest.mark.slow)])
def start(request, monkeypatch):
    monkeypatch.setattr("gostore.store.client.decommission.ELECTION_WAIT_S", 1)
    return gs.launch if request.param == "real" else partial(gs.simulate, seed=1, hashed=False)


def kill_a_quorum(cluster):
    cluster.fs.write_many_sync(FILES.items())
    cluster.wait_settled_sync()
    down = cluster.db.shards_sync()[0]["holders"][:2]
    for node in down:
        cluster.faults.kill_sync(node)
    return down


def test_only_one_of_two_offline_replicas_is_removed_even_by_concurrent_calls(start):
    async def remove_all(cluster, nodes):
        return await asyncio.gather(*map(cluster.remove_node, nodes), return_exceptions=True)

    with start(5, db={"shards": 1}) as cluster:
        down = kill_a_quorum(cluster)
        (refusal,) = filter(None, run(cluster, remove_all(cluster, down)))
        assert "shard 0 has no quorum" in str(refusal)
        (kept,) = set(down) & set(cluster.nodes)
        cluster.faults.restart_sync(kept)
        cluster.wait_settled_sync()
        assert {path: cluster.fs.read_sync(path) for path in FILES} == FILES


def test_the_quorum_of_a_shard_is_removed_only_on_request(start):
    with start(5, db={"shards": 1}) as cluster:
        first, second = kill_a_quorum(cluster)
        cluster.faults.lose_disk_sync(second)
        with pytest.raises(BadRequest, match="shard 0 has no quorum"):
            cluster.nodes[first].remove_sync()
        cluster.nodes[first].remove_sync(accept_lost_files=True)
        assert first not in cluster.nodes


def test_an_empty_node_is_removed_although_another_offline_node_has_last_copies(start):
    with start(5, **ONE_COPY) as cluster:
        for path, data in FILES.items():
            cluster.fs.write_sync(path, data)
            place = cluster.locate_file_sync(path)
            if (held := place["chunks"][0]["held"]) != place["holders"]:
                break
        empty = min(set(cluster.nodes) - {*held, *place["holders"]})
        cluster.wait_settled_sync()
        for node in (*held, empty):
            cluster.faults.kill_sync(node)
        with pytest.raises(BadRequest, match=f"last copies of {path}: start it again"):
            cluster.remove_node_sync(*held)
        cluster.remove_node_sync(empty)


def test_the_last_replica_of_a_leaderless_shard_stays(start):
    db = {"shards": 1, "replication": "quorum", "read_quorum": 1, "write_quorum": 1}
    with start(3, db=db, ring={"replicas": 1}) as cluster:
        cluster.fs.write_sync("/a", b"small")
        cluster.wait_settled_sync()
        (node,) = cluster.db.shards_sync()[0]["holders"]
        cluster.faults.kill_sync(node)
        with pytest.raises(BadRequest, match="last copies"):
            cluster.remove_node_sync(node)


def test_a_removal_ends_although_files_are_deleted_meanwhile():
    async def scenario(cluster):
        await cluster.fs.write_many((f"/old{path}", data) for path, data in FILES.items())
        await cluster.wait_settled()
        await cluster.faults.slow_disk("n3", 1)
        removal = asyncio.ensure_future(cluster.remove_node("n2"))
        await cluster.wait_state("n2", "leaving")
        await cluster.fs.delete("/old", recursive=True)
        await asyncio.sleep(3)
        await cluster.faults.slow_disk("n3", 0)
        await removal
        await cluster.wait_settled()
        assert (await cluster.fs.check())["orphans"] == 0

    with gs.simulate(5, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.run(scenario(cluster))


def run(cluster, coroutine):
    return getattr(cluster, "run", asyncio.run)(coroutine)


def read_files(cluster):
    return {path: cluster.fs.read_sync(path) for path in FILES}


def test_no_group_shrinks_onto_a_node_whose_failure_is_not_detected_yet(start):
    async def scenario(cluster):
        await cluster.faults.lose_disk("n3")
        removal = asyncio.ensure_future(cluster.remove_node("n2"))
        await cluster.wait_state("n3", "offline")
        assert not removal.done()
        await cluster.faults.restart("n3")
        await removal

    with start(3, db={"shards": 2}) as cluster:
        cluster.fs.write_many_sync(FILES.items())
        cluster.wait_settled_sync()
        run(cluster, scenario(cluster))
        cluster.wait_settled_sync()
        assert read_files(cluster) == FILES


def test_an_isolated_node_does_not_say_that_a_reused_name_has_left(start):
    with start(4, **ONE_COPY) as cluster:
        cluster.remove_node_sync(cluster.add_node_sync("n5").name)
        cluster.wait_settled_sync()
        isolated = "n2" if cluster.db.shards_sync()[0]["primary"] == "n3" else "n3"
        cluster.faults.isolate_sync(isolated)
        cluster.add_node_sync("n5")
        cluster.add_node_sync("n6")
        cluster.wait_state_sync(isolated, "offline")
        cluster.fs.write_many_sync(FILES.items())
        for name in ("n5", "n6"):  # The isolated node knows one of them as left, and the other not at all.
            with pytest.raises((Unavailable, Timeout)):
                cluster.call_sync(isolated, "cls", "drain", name)
        cluster.remove_node_sync("n5")
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        assert read_files(cluster) == FILES


def test_a_crashed_node_is_replaced_in_every_group_and_chunk_before_its_disk_is_erased(start):
    with start(4, db={"shards": 1}, ring={"replicas": 3}) as cluster:
        cluster.fs.write_many_sync(FILES.items())
        cluster.wait_settled_sync()
        leader, crashed, second = cluster.db.shards_sync()[0]["replicas"]
        (spare,) = set(cluster.nodes) - {leader, crashed, second}
        cluster.faults.delay_sync(0.15, target=spare)
        cluster.faults.kill_sync(crashed)
        cluster.remove_node_sync(crashed)
        cluster.faults.lose_disk_sync(second)
        cluster.faults.heal_sync()
        cluster.faults.restart_sync(second)
        cluster.wait_settled_sync()
        assert read_files(cluster) == FILES


def test_a_crashed_node_keeps_its_disk_until_its_chunks_have_all_their_copies():
    files = {f"/{number}": bytes([number]) * 100_000 for number in range(20)}
    with gs.simulate(4, seed=1, hashed=False, db={"shards": 1}, ring={"replicas": 2}, bandwidth=100_000) as cluster:
        for path, data in files.items():
            cluster.fs.write_sync(path, data)
        cluster.wait_settled_sync()
        crashed, second = sorted(set(cluster.nodes) - set(cluster.db.shards_sync()[0]["replicas"]))
        cluster.faults.kill_sync(crashed)
        cluster.remove_node_sync(crashed)
        assert cluster.can_spare(second)


@pytest.mark.parametrize("replicas", [2, 3])
def test_a_crashed_node_is_removed_although_the_only_spare_disk_is_full(replicas):
    with gs.simulate(replicas + 1, seed=1, hashed=False, db={"shards": 1}, ring={"replicas": replicas}) as cluster:
        cluster.fs.write_sync("/a", bytes(50_000))
        cluster.wait_settled_sync()
        crashed, *others = cluster.locate_file_sync("/a")["chunks"][0]["held"]
        (spare,) = set(cluster.nodes) - {crashed, *others}
        cluster.faults.full_disk_sync(spare, 40_000)
        cluster.faults.kill_sync(crashed)
        cluster.remove_node_sync(crashed)
        assert crashed not in cluster.nodes
        assert cluster.fs.read_sync("/a") == bytes(50_000)
        assert "1 chunk with fewer copies than configured, because a disk is full" in cluster.nodes[others[0]].logs()


def test_a_full_spare_disk_does_not_hide_that_a_crashed_node_has_the_last_intact_copy():
    contents = {f"/{number}": bytes([number]) * 50_000 for number in range(60)}
    with gs.simulate(3, seed=1, hashed=False, db={"shards": 1}, ring={"replicas": 2}) as cluster:
        for path, content in contents.items():
            cluster.fs.write_sync(path, content)
        cluster.wait_settled_sync()
        survivor, spare = cluster.run(cluster._connected().call("db", "shards")).value[0]["replicas"]
        (crashed,) = set(cluster.nodes) - {survivor, spare}
        shared = [path for path in contents if spare not in cluster.locate_file_sync(path)["chunks"][0]["held"]]
        # The spare refuses the first copy, so repair never tries to send the last chunk.
        key, path = max((sha256(contents[path]).hexdigest(), path) for path in shared)
        cluster.faults.corrupt_sync(survivor, f"*{key}", 100)
        cluster.faults.full_disk_sync(spare, 40_000)
        cluster.faults.kill_sync(crashed)
        with pytest.raises(BadRequest, match=path):
            cluster.remove_node_sync(crashed)
        cluster.faults.restart_sync(crashed)
        assert cluster.fs.read_sync(path) == contents[path]


def test_a_file_that_is_lost_already_does_not_hasten_a_removal():
    with gs.simulate(4, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.fs.write_sync("/lost", FILES["/1"])
        cluster.wait_settled_sync()
        for name in cluster.locate_file_sync("/lost")["chunks"][0]["held"]:
            cluster.faults.corrupt_sync(name, "blobs/*/*")
        with pytest.raises(GoStoreError):
            cluster.fs.read_sync("/lost")
        leader, crashed, second = cluster.db.shards_sync()[0]["replicas"]
        (spare,) = set(cluster.nodes) - {leader, crashed, second}
        cluster.faults.slow_disk_sync(spare, 0.5)
        cluster.faults.kill_sync(crashed)
        cluster.remove_node_sync(crashed)
        assert crashed not in cluster.db.shards_sync()[0]["replicas"]


def test_a_crashed_node_is_removed_although_new_chunks_always_lack_a_copy():
    async def write(cluster, writer):
        for number in range(10_000):
            await cluster.fs.write(f"/{writer}", b"%d %d " % (writer, number) * 15_000)

    async def scenario(cluster):
        await cluster.fs.write("/a", FILES["/1"])
        await cluster.faults.kill("n4")
        await cluster.wait_settled()
        await cluster.faults.slow_disk("n3", 0.3)
        writers = [asyncio.ensure_future(write(cluster, writer)) for writer in range(6)]
        await asyncio.sleep(1)
        assert (await cluster.fs.check())["under_replicated"]
        await asyncio.wait_for(cluster.remove_node("n4"), 10)
        for writer in writers:
            writer.cancel()

    with gs.simulate(4, seed=1, db={"shards": 2}, latency=0.02, hashed=False) as cluster:
        cluster.run(scenario(cluster))


def test_a_shard_without_a_quorum_does_not_hasten_a_removal_in_the_others(monkeypatch):
    monkeypatch.setattr("gostore.store.client.decommission.ELECTION_WAIT_S", 0)
    with gs.simulate(5, seed=1, db={"shards": 6}, hashed=False) as cluster:
        crashed, _ = kill_a_quorum(cluster)
        cluster.faults.delay_sync(0.1)
        cluster.remove_node_sync(crashed)
        served = [shard for shard in cluster.db.shards_sync() if shard["primary"]]
        assert served
        assert not [shard for shard in served if crashed in shard["replicas"]]


def masters_of(cluster):
    changes = [event.data for event in cluster.events if event.kind == "raft_configuration"]
    return [change for change in changes if change["group"] == "masters"][-1]


@pytest.mark.parametrize("accept_lost_files", [False, True])
def test_an_offline_node_leaves_only_after_the_masters_have_replaced_it(accept_lost_files):
    with gs.simulate(4, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.wait_settled_sync()
        crashed = masters_of(cluster)["voters"][1]
        cluster.faults.kill_sync(crashed)
        at_departure = []
        cluster.events.subscribe(
            lambda event: event.data["state"] == "left" and at_departure.append(masters_of(cluster)), ["member"]
        )
        cluster.remove_node_sync(crashed, accept_lost_files=accept_lost_files)
        assert crashed not in at_departure[0]["voters"] + at_departure[0]["outgoing"]


def test_one_bare_request_still_expels_an_offline_master():
    with gs.simulate(3, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.faults.kill_sync("n3")
        cluster.wait_state_sync("n3", "offline")
        cluster.call_sync("n2", "cls", "remove", "n3")
        assert cluster.call_sync("n1", "cls", "remove", "n3") is True


@pytest.mark.parametrize("replication", ["raft", "primary_backup", "quorum"])
@pytest.mark.parametrize(("nodes", "warnings"), [(3, 1), (4, 0)])
def test_a_harmless_removal_of_a_crashed_node_works_and_logs_a_lack_of_copies(replication, nodes, warnings):
    with gs.simulate(nodes, seed=1, db={"shards": 2, "replication": replication}, hashed=False) as cluster:
        cluster.fs.write_sync("/a", FILES["/1"])
        cluster.faults.kill_sync("n2")
        cluster.remove_node_sync("n2")
        logs = "".join(cluster.nodes[name].logs() for name in cluster.nodes)
        assert logs.count("fewer copies than configured: 2 instead of ring.replicas = 3") == warnings
        assert cluster.fs.read_sync("/a") == FILES["/1"]


def test_a_removal_that_times_out_says_that_the_node_is_leaving_and_a_restart_keeps_it(monkeypatch):
    monkeypatch.setattr("gostore.store.client.decommission.RETIRE_TIMEOUT_S", 5)
    with gs.simulate(3, seed=1, db={"shards": 1}, hashed=False) as cluster:
        cluster.wait_settled_sync()
        cluster.faults.kill_sync("n3")
        with pytest.raises(Timeout, match=r"start them .* Nothing was erased, and n2 is leaving.* restart n2 to keep"):
            cluster.remove_node_sync("n2")
        for name in ("n2", "n3"):
            cluster.faults.restart_sync(name)
        cluster.wait_settled_sync()
        assert sorted(cluster.db.shards_sync()[0]["replicas"]) == ["n1", "n2", "n3"]


@pytest.mark.parametrize("offline", ["n2", "n3"])
def test_a_waiting_removal_ends_when_the_offline_node_is_removed_too(offline):
    async def scenario(cluster):
        await cluster.wait_settled()
        await cluster.faults.kill(offline)
        await cluster.wait_state(offline, "offline")
        (leaving,) = {"n2", "n3"} - {offline}
        waiting = asyncio.ensure_future(cluster.remove_node(leaving))
        await cluster.wait_state(leaving, "leaving")
        await cluster.remove_node(offline)
        await waiting

    with gs.simulate(3, seed=1, db={"shards": 4}, hashed=False) as cluster:
        cluster.run(scenario(cluster))
        assert list(cluster.nodes) == ["n1"]


def test_a_node_that_was_declared_dead_while_leaving_can_be_removed_at_once():
    async def scenario(cluster):
        await cluster.fs.write_many(FILES.items())
        await cluster.faults.slow_disk("n4", 0.3)
        await cluster.call("n4", "cls", "drain", "n4")
        await cluster.wait_state("n4", "leaving")
        await cluster.faults.pause("n4")
        await cluster.wait_state("n4", "offline")
        await cluster.faults.slow_disk("n4", 0)
        await cluster.faults.resume("n4")
        await cluster.wait_state("n4", "online")
        await asyncio.wait_for(cluster.remove_node("n4"), 10)

    with gs.simulate(4, seed=1, db={"shards": 2}, hashed=False) as cluster:
        cluster.run(scenario(cluster))


def test_a_node_that_has_handed_over_its_data_acknowledges_no_chunk():
    """A writer with an outdated view would count a copy that is about to be erased."""

    async def scenario(cluster):
        node = cluster.running()["n4"]
        await cluster.faults.slow_disk("n1", 0.2)  # The master takes long to commit the departure.
        await cluster.faults.slow_disk("n2", 0.2)
        removal = asyncio.ensure_future(cluster.remove_node("n4"))
        while not node.cls.has_drained:  # noqa: ASYNC110  # The node publishes no event for this.
            await asyncio.sleep(0.01)
        with pytest.raises(Unavailable, match="accepts no more chunks"):
            await cluster._connected().call_node("n4", "chunks", "put", sha256(b"late").hexdigest(), data=b"late")
        await removal

    with gs.simulate(4, seed=1, hashed=False, **ONE_COPY) as cluster:
        cluster.run(asyncio.wait_for(scenario(cluster), 20))


@pytest.mark.parametrize("replication", ["raft", "quorum"])
def test_a_mirror_deletes_nothing_during_a_removal_and_a_lost_disk(replication, tmp_path):
    async def scenario(cluster):
        await cluster.fs.write_many((f"/data{path}", b"small") for path in FILES)
        await cluster.wait_settled()
        await cluster.fs.sync_down("/data", tmp_path)
        await cluster.faults.lose_disk("n3")
        removal = asyncio.ensure_future(cluster.remove_node("n2"))
        for _ in range(8):
            with suppress(GoStoreError, TimeoutError):
                await asyncio.wait_for(cluster.fs.sync_down("/data", tmp_path, delete=True), 1)
            assert len(list(tmp_path.iterdir())) == len(FILES)
            await asyncio.sleep(0.5)
        await cluster.faults.restart("n3")
        await removal
        await cluster.wait_settled()
        assert (await cluster.fs.sync_down("/data", tmp_path, delete=True))["same"] == len(FILES)

    with gs.simulate(3, seed=1, db={"shards": 2, "replication": replication}, hashed=False) as cluster:
        cluster.run(scenario(cluster))


class WrappedRaft:
    """Reports the status of Raft, but is no subclass of it."""

    def __init__(self, group):
        self.raft = RaftReplication(group)

    async def start(self):
        await self.raft.start()

    def on_view(self, view):
        self.raft.on_view(view)

    async def propose(self, payload, deadline_s):
        return await self.raft.propose(payload, deadline_s)

    async def read_barrier(self, deadline_s):
        await self.raft.read_barrier(deadline_s)

    async def handle(self, source, message, data):
        return await self.raft.handle(source, message, data)

    @property
    def role(self):
        return self.raft.role

    @property
    def primary(self):
        return self.raft.primary

    def status(self):
        return self.raft.status()


def test_a_crashed_node_is_removed_under_a_class_that_wraps_raft():
    with gs.simulate(4, seed=1, hashed=False, db={"shards": 1}, policies={"replication": WrappedRaft}) as cluster:
        cluster.fs.write_sync("/a", b"1")
        node = cluster.locate_file_sync("/a")["leader"]
        cluster.faults.kill_sync(node)
        cluster.remove_node_sync(node)
        assert cluster.fs.read_sync("/a") == b"1"


def test_the_command_line_has_the_same_guard(tmp_path):
    with gs.launch(3, path=tmp_path, **ONE_COPY) as cluster:
        node = node_with_only_chunks(cluster)
        cluster.faults.kill_sync(node)
        command = ["remove", node, "--at", str(tmp_path)]
        refused = CliRunner().invoke(main, command)
        assert refused.exit_code == 1
        assert "--accept-lost-files" in refused.output
        with pytest.raises(gs.Unavailable, match="away=True"):
            cluster.fs.lost_sync()
        assert CliRunner().invoke(main, [*command, "--accept-lost-files"]).exit_code == 0
        cluster.wait_settled_sync()
        assert cluster.fs.lost_sync()
