"""Calls on trees know a file by its identity, whatever takes its name, and show a directory at one instant."""

import asyncio
import itertools
import os

import pytest

import gostore as gs
from gostore.store.api.keyvalue import Write
from gostore.store.api.listing_entries import PAUSE_S_MAX
from gostore.store.client import fsspec_literal_paths
from gostore.store.client.file_operations import FileOperations
from gostore.store.client.transfer.upload import FileWriter
from gostore.store.client.tree import steps, validated_listing
from gostore.store.db import mvcc
from gostore.store.fs import FsService
from gostore.store.fs.namespace.removal import count_key
from gostore.store.fs.namespace.sharding import INTENTS
from gostore.store.fs.namespace.tree import Tree
from gostore.store.user_services.node_api import NodeLoopRunner
from tests.store.client.test_fsspec_batches import write_locally
from tests.store.client.tree.test_passes import after_each_listing, once

PACKED_S = 499_162_500


@pytest.fixture
def cluster():
    with gs.simulate(1, seed=1, hashed=False, db={"shards": 2}) as cluster:
        yield cluster


@pytest.fixture
def small_pages(monkeypatch):
    children = Tree.children
    monkeypatch.setattr(Tree, "children", lambda tree, path, start="", limit=0: children(tree, path, start, 2))


@pytest.fixture(params=["named", "unknown"])
def step_replies(request, monkeypatch):
    """After a lost reply, or from a node of the last release, the client does not learn which file a step has met."""
    learn = FileWriter._learn

    def without_ids(writer, path, reply):
        reply.pop("file_ids", None)
        learn(writer, path, reply)

    if request.param == "unknown":
        monkeypatch.setattr(FileWriter, "_learn", without_ids)


async def rotate(fs):
    await fs.move("/t/d/log", "/t/archive/log.1")
    await fs.write("/t/d/log", b"new")


async def replace_directory(fs):
    await fs.move("/t/d", "/t/archive")
    await fs.write("/t/d/log", b"new")


async def replace_by_directory(fs):
    await fs.move("/t/d/log", "/t/archive/log.1")
    await fs.mkdir("/t/d/log")


@pytest.mark.parametrize("change", [rotate, replace_directory, replace_by_directory])
@pytest.mark.parametrize("others", [0, 2])
@pytest.mark.parametrize("call", ["copy", "copy by a node, as for REST", "update"])
def test_a_file_whose_name_is_taken_is_followed(cluster, monkeypatch, step_replies, change, others, call):
    fs = cluster.fs
    fs.write_many_sync([("/t/d/log", b"old"), *((f"/t/d/{number}", b"") for number in range(others))])
    node = cluster.running()["n1"]  # The change runs in the loop of the process that lists the tree.
    changer = FileOperations(NodeLoopRunner(None), lambda: node._connection) if "node" in call else fs
    after_each_listing(monkeypatch, once(lambda: change(changer)))
    archived = "archive/log" if change is replace_directory else "archive/log.1"
    if call == "copy":
        assert fs.copy_sync("/t", "/copy", recursive=True) == fs.header_sync("/copy")
        assert fs.read_sync(f"/copy/{archived}") == b"old"
    elif call != "update":
        assert cluster.call_sync("n1", "fs", "duplicate", "/t", "/copy", True) == fs.header_sync("/copy")
        assert fs.read_sync(f"/copy/{archived}") == b"old"
    else:
        fs.update_sync("/t", replicas=2)
        assert fs.header_sync(f"/t/{archived}")["replicas"] == 2


def test_a_copy_notices_names_that_are_swapped_only_during_its_step(cluster, monkeypatch):
    fs = cluster.fs
    fs.write_many_sync([("/t/a", b"a"), ("/t/b", b"b")])
    fs.write_sync("/other", b"x")
    check = steps.check_reached_file

    async def swap():
        for paths in (("/t/a", "/spare"), ("/other", "/t/a"), ("/spare", "/other")):
            await fs.move(*paths)

    swap_back = once(swap)

    async def check_after_swap(*arguments):
        await swap_back()
        await check(*arguments)

    after_each_listing(monkeypatch, once(swap))
    monkeypatch.setattr(steps, "check_reached_file", check_after_swap)
    fs.copy_sync("/t", "/copy", recursive=True)
    assert fs.read_sync("/copy/a") == b"a"


@pytest.mark.parametrize("moved", ["/VERSION", ""])
@pytest.mark.parametrize("side", ["stored", "local"])
@pytest.mark.parametrize("upload", [True, False])
def test_a_sync_notices_a_move_on_either_side(cluster, tmp_path, moved, side, upload):
    fs = cluster.fs
    for name, text in (("current", b"1.0.1"), ("next", b"1.0.2")):
        write_locally(tmp_path, {f"{name}/VERSION": text})
        os.utime(tmp_path / name / "VERSION", (PACKED_S, PACKED_S))
        fs.put_tree_sync(tmp_path / name, f"/{name}")
    for old, new in ((f"/current{moved}", "/former"), (f"/next{moved}", f"/current{moved}")):
        fs.move_sync(old, new) if side == "stored" else os.rename(f"{tmp_path}{old}", f"{tmp_path}{new}")
    local = tmp_path / "current"
    assert (fs.sync_up_sync(local, "/current") if upload else fs.sync_down_sync("/current", local))["copied"] == 1
    expected = b"1.0.2" if (side == "local") == upload else b"1.0.1"
    assert fs.read_sync("/current/VERSION") == (local / "VERSION").read_bytes() == expected


@pytest.mark.parametrize("pause_s_max", [0, PAUSE_S_MAX], ids=["cut", "pause"])
@pytest.mark.parametrize(
    ("policy", "history"),
    [("raft", 4096), *(pytest.param(*case, marks=pytest.mark.slow) for case in (("raft", 1), ("quorum", 4096)))],
)
def test_sizes_and_listings_show_a_file_that_keeps_moving_once(monkeypatch, small_pages, policy, history, pause_s_max):
    monkeypatch.setattr(validated_listing, "PAUSE_S_MAX", pause_s_max)
    monkeypatch.setattr(mvcc, "HISTORY_CHANGES_MAX", history)

    async def move(fs, *places):
        for old, new in itertools.pairwise(itertools.cycle(places)):
            await fs.move(old, new)

    async def scenario(fs):
        await fs.write_many([(f"/spool/{name}", b"x") for name in "abcdefg"])
        await fs.write("/jobs/waiting/job", bytes(1000))
        await fs.mkdir("/jobs/done/today")
        for number in range(2):
            await fs.write("/jobs/versions", bytes(10_000 * number + 5), keep=1)
            await fs.write(f"/jobs/shared{number}", b"y" * 500, replicas=2)
        physical = await fs.size("/jobs", physical=True)
        places = [("/spool/a", "/spool/z"), ("/jobs/waiting/job", "/jobs/done/today/job")]
        movers = [asyncio.ensure_future(move(fs, *pair)) for pair in places]
        for _ in range(8):
            assert len(await fs.list("/spool")) == 7
            assert await fs.size("/jobs") == 1000 + 10_005 + 2 * 500
            assert await fs.size("/jobs", physical=True) == physical
        assert all(mover.cancel() for mover in movers)

    with gs.simulate(3, seed=1, hashed=False, db={"shards": 2, "replication": policy}) as store:
        store.run(scenario(store.fs))


def test_a_tree_that_keeps_changing_has_a_size_while_a_shard_that_it_does_not_use_is_down():
    async def move(fs, top):
        for old, new in itertools.pairwise(itertools.cycle("ab")):
            await fs.move(f"{top}/{old}/job", f"{top}/{new}/job")

    async def scenario(store):
        fs = store.fs
        tops = [f"/{number}" for number in range(8)]
        await fs.write_many({f"{top}/{name}": bytes(5) for top in tops for name in ("a/job", "b/other")})
        await store.wait_settled()
        await store.faults.kill((await store.db.shards())[2]["primary"])  # The root directory lies in another shard.
        sizes = await asyncio.gather(*map(fs.size, tops), return_exceptions=True)
        assert any(isinstance(size, gs.Unavailable) for size in sizes)
        top = tops[sizes.index(10)]
        mover = asyncio.ensure_future(move(fs, top))
        for physical in (False, True) * 3:
            async with asyncio.timeout(PAUSE_S_MAX):
                assert await fs.size(top, physical=physical) == 10
        assert mover.cancel()

    with gs.simulate(4, seed=1, hashed=False, db={"shards": 4}, ring={"replicas": 1}) as store:
        store.run(scenario(store))


def test_a_scan_gives_the_same_listing_as_the_nodes(cluster, monkeypatch, small_pages):
    fs = cluster.fs
    fs.write_many_sync([("/t/plain.txt", "a"), ("/t/accent.txt", "é"), ("/t/large", bytes(9000))])
    fs.append_sync("/t/large", b"x")
    fs.write_sync("/t/rich", b"x", meta={"a": "b"}, keep=1, replicas=2, mode=0o600, modified_ns=10**20)
    fs.mkdir_sync("/t/d", mode=0o700, modified_ns=5)
    expected = fs.list_sync("/t")
    ask = fs._ask
    monkeypatch.setattr(
        fs, "_ask", lambda name, *args, **more: asyncio.sleep(0) if name == "unchanged" else ask(name, *args, **more)
    )
    assert fs.list_sync("/t") == expected


@pytest.mark.parametrize("is_reused", [False, True])
def test_a_recursive_deletion_counts_every_entry_after_lost_replies(monkeypatch, is_reused):
    remove = FsService.remove

    async def lose_reply(node, path, **options):
        removed = await remove(node, path, **options)
        if is_reused:
            key = count_key(node.tree, options["request"])
            await node.tree.transactions.commit([], [Write("set", INTENTS, key, ["another request", 7])])
        raise gs.Timeout(f"the reply about {removed.entries} entries is lost")

    with gs.simulate(3, seed=1, hashed=False, db={"shards": 2}) as store:
        store.fs.write_many_sync((f"/t/{number % 3}/{number}", b"") for number in range(200))
        monkeypatch.setattr(FsService, "remove", lose_reply)
        assert store.fs.delete_sync("/t", recursive=True) == 204
        assert store.fs.check_sync()["intents"] == 0


@pytest.mark.parametrize("call", ["copy", "get"])
def test_fsspec_reports_a_rotated_log_but_copies_beside_a_deletion(cluster, monkeypatch, tmp_path, call):
    fs = cluster.fs.to_fsspec()
    fs.pipe({"/t/d/log": b"old", "/t/d/scratch": b""})
    changes = [rotate] if call == "get" else [lambda files: files.delete("/t/d/scratch"), rotate]
    check = fsspec_literal_paths.check_distinct_targets

    async def change_after_listing(*arguments):
        await changes.pop(0)(cluster.fs)
        await check(*arguments)

    monkeypatch.setattr(fsspec_literal_paths, "check_distinct_targets", change_after_listing)
    if call == "copy":
        fs.copy("/t", "/first", recursive=True)
    with pytest.raises(gs.IncompleteCopy, match=r"moved to /t/archive/log\.1"):
        getattr(fs, call)("/t", "/copy" if call == "copy" else str(tmp_path), recursive=True)


def test_fsspec_reports_a_source_that_is_renamed_during_a_copy_or_before_a_commit(cluster, monkeypatch):
    fs = cluster.fs.to_fsspec()
    fs.pipe("/t/a", b"a")
    check = fsspec_literal_paths.check_distinct_targets

    async def rename_after_listing(*arguments):
        await cluster.fs.move("/t", "/u")
        await check(*arguments)

    monkeypatch.setattr(fsspec_literal_paths, "check_distinct_targets", rename_after_listing)
    with pytest.raises(gs.IncompleteCopy, match="cannot be listed again"):
        fs.copy("/t", "/copy", recursive=True)
    cluster.fs.move_sync("/u", "/t")
    with pytest.raises(FileNotFoundError), fs.transaction:
        fs.copy("/t", "/copy", recursive=True)
