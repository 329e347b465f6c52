"""A removal destroys no data unless the user accepts that, and it ends."""

import asyncio
from functools import partial

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.core.errors import BadRequest
from gostore.services.membership.service import MembershipService

FILES = {f"/{number}": bytes([number]) * 9000 for number in range(12)}
ONE_COPY = {"db": {"shards": 1}, "ring": {"replicas": 1}}


@pytest.fixture(params=["current", "earlier"])
def release(request, monkeypatch):
    """Run the test also with nodes that lack ``cls.drain``."""
    if request.param == "earlier":
        monkeypatch.delattr(MembershipService, "drain")


def node_with_only_chunks(cluster):
    cluster.fs.write_many_sync(FILES.items())
    cluster.wait_settled_sync()
    places = [cluster.locate_file_sync(path) for path in FILES]
    return min({place["chunks"][0]["held"][0] for place in places} - set(places[0]["holders"]))


@pytest.mark.usefixtures("release")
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
    monkeypatch.setattr("gostore.client.decommission.ELECTION_WAIT_S", 1)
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
        (refusal,) = filter(None, getattr(cluster, "run", asyncio.run)(remove_all(cluster, down)))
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


@pytest.mark.slow
def test_the_command_line_has_the_same_guard(tmp_path):
    with gs.launch(3, path=tmp_path, **ONE_COPY) as cluster:
        node = node_with_only_chunks(cluster)
        cluster.faults.kill_sync(node)
        command = ["remove", node, "--at", str(tmp_path)]
        refused = CliRunner().invoke(main, command)
        assert refused.exit_code == 1
        assert "--accept-lost-files" in refused.output
        assert cluster.fs.lost_sync() == []
        assert CliRunner().invoke(main, [*command, "--accept-lost-files"]).exit_code == 0
        cluster.wait_settled_sync()
        assert cluster.fs.lost_sync()
