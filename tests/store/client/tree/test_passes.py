"""A copy of a tree that returns normally has every file that existed throughout, whatever other programs do."""

import asyncio
import itertools
import os
import random
from contextlib import suppress

import pytest

import gostore as gs
from gostore.store.client.tree import copy, local_scans, passes, validated_listing
from tests.store.client.test_fsspec_batches import local_tree, write_locally

DOWNLOADS = {
    "get_tree": lambda fs, local: fs.get_tree("/t", local),
    "sync_down": lambda fs, local: fs.sync_down("/t", local, delete=True),
}


@pytest.fixture
def cluster():
    with gs.simulate(1, seed=1, hashed=False, db={"shards": 2}) as cluster:
        yield cluster


def after_each_listing(monkeypatch, change):
    async def listed(fs, path):
        listing = await validated_listing.list_validated(fs, path)
        await change()
        return listing

    monkeypatch.setattr(passes, "list_validated", listed)


def once(change):
    calls = itertools.count()

    async def first_time():
        if not next(calls):
            await change()

    return first_time


def contents(local):
    return {name: data for name, data in local_tree(local).items() if data and not name.startswith(".")}


async def write_steadily(fs):
    """Create, append to, replace and delete files and directories without a pause."""
    for number in itertools.count():
        await fs.write(f"/t/new/{number}/draft", b"draft")
        await fs.append("/t/log", b"line")
        await fs.move(f"/t/new/{number}/draft", "/t/state", overwrite=True)
        await fs.delete(f"/t/new/{number}")


@pytest.mark.slow_except("0-raft-sync_down")
@pytest.mark.parametrize("download", DOWNLOADS)
@pytest.mark.parametrize(("seed", "policy"), [(0, "raft"), (1, "raft"), (2, "quorum"), (3, "primary_backup")])
def test_a_backup_beside_steady_writes_and_moves_has_every_file(tmp_path, seed, policy, download):
    rng = random.Random(seed)
    places = {f"precious {number}": f"/t/{number}/deep/inner" for number in range(4)}

    async def move_each(fs):
        for name, folder in places.items():
            await asyncio.sleep(rng.uniform(0, 0.03))
            places[name] = f"/t/{rng.randrange(4)}/{rng.choice(['', 'deep/'])}{rng.random()}"
            if rng.random() < 0.5:
                await fs.move(folder, places[name])
            else:
                await fs.append(f"{folder}/file", b",")
                await fs.move(f"{folder}/file", f"{places[name]}/file")

    async def scenario(fs):
        await fs.write_many([(f"{folder}/file", name) for name, folder in places.items()])
        writer = asyncio.ensure_future(write_steadily(fs))
        for _ in range(3):
            await asyncio.gather(DOWNLOADS[download](fs, tmp_path), move_each(fs))
            assert {data.decode().rstrip(",") for data in contents(tmp_path).values()} >= places.keys()
        assert not writer.done()
        writer.cancel()

    with gs.simulate(3, seed=seed, hashed=False, latency=0.002, db={"shards": 2, "replication": policy}) as cluster:
        cluster.run(scenario(cluster.fs))


def test_a_listing_is_refused_after_a_move_that_leaves_no_trace_in_the_directories(cluster):
    fs = cluster.fs

    async def scenario():
        await fs.write_many([("/t/a/file", b"1"), ("/t/b/other", b"2"), ("/elsewhere/x", b"3")])
        listing = await validated_listing.list_tree(fs, "/t")
        await fs.write_many([(f"/elsewhere/{number}/x", b"") for number in range(8)])
        assert await validated_listing._is_confirmed(fs, listing)
        await fs.move("/elsewhere/x", "/t/b/x")
        await fs.move("/t/b/x", "/elsewhere/x")
        assert not await validated_listing._is_confirmed(fs, listing)

    cluster.run(scenario())


@pytest.mark.parametrize("path", ["/", "/t/", "/t/a/../."])
def test_a_cut_gives_the_same_listing_as_the_nodes(cluster, monkeypatch, path):
    cluster.fs.write_many_sync([("/t/a/b/c.txt", b"1"), ("/t/large", bytes(9000)), ("/outside/x", b"")])
    cluster.fs.mkdir_sync("/t/empty", mode=0o700)
    cluster.fs.update_sync("/t/large", type="text/plain", keep=1)
    expected = cluster.run(validated_listing.list_validated(cluster.fs, path))
    monkeypatch.setattr(validated_listing, "_repeat_until_confirmed", lambda *arguments: asyncio.sleep(0, ({}, False)))
    assert cluster.run(validated_listing.list_validated(cluster.fs, path)) == expected


@pytest.mark.parametrize("download", DOWNLOADS)
def test_a_log_that_is_rotated_after_the_listing_is_followed(cluster, tmp_path, monkeypatch, download):
    fs = cluster.fs
    fs.write_many_sync([("/t/log", b"b"), ("/t/log.1", b"a"), ("/t/deleted", b"x")])

    async def rotate():
        await fs.append("/t/log", b"b")
        await fs.update("/t/log.1", mode=0o600)
        await fs.move("/t/log.1", "/t/log.2")
        await fs.move("/t/log", "/t/log.1")
        await fs.write("/t/log", b"c")
        await fs.delete("/t/deleted")

    after_each_listing(monkeypatch, once(rotate))
    cluster.run(DOWNLOADS[download](fs, tmp_path))
    assert contents(tmp_path) == {"log": b"c", "log.1": b"bb", "log.2": b"a"}


def test_a_copy_and_an_update_follow_a_moved_directory(cluster, monkeypatch):
    fs = cluster.fs
    fs.write_many_sync([("/t/a/1", b"1"), ("/t/a/2", b"2"), ("/t/3", b"3")])
    after_each_listing(monkeypatch, once(lambda: fs.move("/t/a", "/t/b")))
    fs.copy_sync("/t", "/copy", recursive=True)
    assert fs.to_fsspec().find("/copy") == ["/copy/3", "/copy/b/1", "/copy/b/2"]
    after_each_listing(monkeypatch, once(lambda: fs.move("/t/b", "/t/c")))
    fs.update_sync("/t", replicas=2)
    assert [entry["replicas"] for entry in fs.list_sync("/t/c")] == [2, 2]


def test_a_file_that_always_escapes_is_reported_and_keeps_its_earlier_copy(cluster, tmp_path, monkeypatch):
    cluster.fs.write_sync("/t/0", b"precious")
    write_locally(tmp_path, {"earlier": b"precious"})
    names = itertools.pairwise(f"/t/{number}" for number in itertools.count())
    after_each_listing(monkeypatch, lambda: cluster.fs.move(*next(names)))
    with pytest.raises(gs.IncompleteCopy, match="could not be followed"):
        cluster.fs.sync_down_sync("/t", tmp_path, delete=True)
    assert contents(tmp_path) == {"earlier": b"precious"}


def test_a_listing_that_cannot_be_validated_is_copied_but_deletes_nothing(cluster, tmp_path, monkeypatch):
    async def no_cut(*arguments):
        raise gs.Unavailable("a shard is down")

    async def changed(*arguments):
        return False

    monkeypatch.setattr(validated_listing, "read_cut", no_cut)
    monkeypatch.setattr(validated_listing, "_is_confirmed", changed)
    cluster.fs.write_sync("/t/d/a", b"a")
    write_locally(tmp_path, {"earlier": b"precious"})
    with pytest.raises(gs.IncompleteCopy, match="may be missing"):
        cluster.fs.sync_down_sync("/t", tmp_path, delete=True)
    assert contents(tmp_path) == {"earlier": b"precious", "d/a": b"a"}


@pytest.mark.parametrize("is_busy", [False, True])
def test_an_upload_has_a_local_file_that_is_moved_during_its_scan(cluster, tmp_path, monkeypatch, is_busy):
    write_locally(tmp_path, {"done/old": b"1", "inbox/report": b"precious"})
    cluster.fs.sync_up_sync(tmp_path, "/t")
    scan = local_scans.scan
    numbers = itertools.count()

    def disturbed(root, skipped):
        os.utime(tmp_path / "done", ns=(0, 0))  # A change within one tick of the disk's clock leaves the same time.
        for entry in scan(root, skipped):
            yield entry
            if entry.path == "done/old":
                with suppress(FileNotFoundError):
                    (tmp_path / "inbox/report").rename(tmp_path / "done/report")
                if is_busy:
                    (tmp_path / f"done/{next(numbers)}").touch()

    monkeypatch.setattr(local_scans, "scan", disturbed)
    cluster.fs.sync_up_sync(tmp_path, "/t", delete=True)
    assert cluster.fs.read_sync("/t/done/report") == b"precious"


@pytest.mark.skipif(os.name == "nt", reason="a scan has no inode numbers on Windows")
@pytest.mark.parametrize("upload", ["put_tree_sync", "sync_up_sync"])
def test_an_upload_reports_a_local_log_that_is_rotated_after_its_scan(cluster, tmp_path, monkeypatch, upload):
    write_locally(tmp_path, {"log": b"old"})
    make = copy.mkdir_in_batches

    async def rotate(*arguments):
        (tmp_path / "log").rename(tmp_path / "log.1")
        (tmp_path / "log").write_bytes(b"new")
        return await make(*arguments)

    monkeypatch.setattr(copy, "mkdir_in_batches", rotate)
    with pytest.raises(gs.IncompleteCopy, match=r"moved to .*log\.1"):
        getattr(cluster.fs, upload)(tmp_path, "/t")
