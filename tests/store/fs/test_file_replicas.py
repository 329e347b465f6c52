"""Each file has its own number of copies. The tests count them on the simulated disks."""

import asyncio
import hashlib
import json
import random
from collections import Counter
from contextlib import contextmanager
from urllib.request import Request, urlopen

import pytest

import gostore as gs
from gostore.store.api.rest_token import rest_token
from gostore.store.comm.call_constants import TIMEOUT_S
from tests.support.store_oracle import POLICIES, files_on, intact_chunks

CHUNK = 4096
FS = {"chunk_size_bytes": CHUNK, "inline_size_bytes_max": 100}


def content(seed, chunks=5):
    return random.Random(seed).randbytes(chunks * CHUNK)


@contextmanager
def store(nodes=6, fs=(), **settings):
    settings["db"] = {"shards": 2, **settings.get("db", {})}
    with gs.simulate(nodes, seed=1, fs=FS | dict(fs), **settings) as cluster:
        yield cluster


def disks(cluster):
    return {name: intact_chunks(files_on(cluster.sim.node(name).disk._root)) for name in cluster.nodes}


def holders(cluster, data):
    """Return the nodes whose disks have each chunk of this content, under any key."""
    digests = [hashlib.sha256(data[low : low + CHUNK]).hexdigest() for low in range(0, len(data), CHUNK)]
    held = disks(cluster)
    return [[name for name in held for key in held[name] if key.startswith(digest)] for digest in digests]


def copies(cluster, data):
    cluster.wait_settled_sync()
    return {len(names) for names in holders(cluster, data)}


@pytest.mark.parametrize("policy", POLICIES)
def test_files_with_different_numbers_live_side_by_side(policy):
    with store(db={"replication": policy}) as cluster:
        fs = cluster.fs
        for number in (1, 2, 3, 5, 7):
            assert fs.write_sync(f"/{number}", content(number), replicas=number)["replicas"] == number
        assert [copies(cluster, content(number)) for number in (1, 2, 3, 5, 7)] == [{1}, {2}, {3}, {5}, {6}]
        assert fs.check_sync()["health"]["state"] == cluster.snapshot_sync()["health"]["state"] == "healthy"
        assert fs.size_sync(physical=True) == sum(sum(disk.values()) for disk in disks(cluster).values())
        assert fs.read_sync("/2") == content(2)


def test_the_disks_follow_each_change_of_the_number():
    with store() as cluster:
        fs = cluster.fs
        fs.write_sync("/file", content(1), keep=1)
        fs.write_sync("/file", content(2))
        for number in (4, 1, 5, 2):
            assert fs.update_sync("/file", replicas=number)["replicas"] == number
            assert copies(cluster, content(1)) == copies(cluster, content(2)) == {number}
            assert (fs.read_sync("/file"), fs.read_sync("/file", version=1)) == (content(2), content(1))
        fs.delete_sync("/file")
        assert copies(cluster, content(2)) == {0}


@pytest.mark.parametrize("size", [0, 10, 3 * CHUNK, 5_000_000])
def test_the_number_survives_every_other_change(size):
    data = random.Random(1).randbytes(size)
    with store(fs={"chunk_size_bytes": 1 << 20} if size > 1 << 20 else {}) as cluster:
        fs = cluster.fs
        fs.write_sync("/a", b"first", keep=3, replicas=1)
        fs.write_sync("/a", b"second", replicas=5)
        headers = [
            fs.write_sync("/a", data),
            fs.append_sync("/a", b"more"),
            fs.write_at_sync("/a", 1, b"x"),
            fs.truncate_sync("/a", 3),
            fs.update_sync("/a", mode=0o600),
            fs.move_sync("/a", "/d/b"),
            fs.copy_sync("/d/b", "/d/c"),
        ]
        fs.write_many_sync([("/d/b", b"one"), ("/d/c", b"two"), ("/d/new", b"three")])
        fs.copy_sync("/d", "/e", recursive=True)
        headers += [fs.header_sync(f"/{folder}/{name}") for folder in "de" for name in "bc"]
        for header in headers:
            assert header["replicas"] == 5
            assert all(key.endswith("05") and len(key) == 66 for key, _ in header["chunks"])
            assert header["chunks"] or not header["size"], "a header would have only the shard's copies"
        assert "replicas" not in fs.header_sync("/e/new")
        assert copies(cluster, b"two") == {5}
        assert fs.check_sync()["orphans"] == 0


def test_a_restored_version_gets_the_files_present_number():
    with store() as cluster:
        cluster.fs.write_sync("/a", content(1), keep=1, replicas=1)
        cluster.fs.write_sync("/a", content(2), replicas=4)
        assert cluster.fs.restore_sync("/a", 1)["replicas"] == 4
        assert copies(cluster, content(1)) == {4}


def test_the_setting_is_the_default_of_new_files_and_leaves_the_metadata_alone():
    with store(5, fs={"replicas": 2}) as cluster:
        fs = cluster.fs
        fs.write_sync("/large", content(1))
        fs.append_sync("/log", b"line")
        fs.write_many_sync([("/d/a", b"a"), ("/d/b", b"b")])
        fs.write_sync("/own", b"own", replicas=4)
        fs.write_sync("/own", b"still its own")
        assert [copies(cluster, data) for data in (content(1), b"line", b"a", b"still its own")] == [{2}, {2}, {2}, {4}]
        assert fs.write_sync("/link", "/large", type="inode/symlink")["inline"]
        assert len(cluster.locate_file_sync("/large")["owners"]) == 3
        for name in cluster.nodes:
            cluster.faults.kill_sync(name)
            assert fs.read_sync("/large") == content(1)
            cluster.faults.restart_sync(name)
            cluster.wait_settled_sync()


def test_bulk_uploads_and_directories_take_a_number(tmp_path):
    (tmp_path / "sub").mkdir()
    files = {"a": b"small a", "b": b"small b", "sub/large": content(1, 80)}
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    with store() as cluster:
        fs = cluster.fs
        fs.write_many_sync([("/many/a", b"many a"), ("/many/b", b"many b"), ("/alone", b"alone")], replicas=4)
        fs.put_tree_sync(tmp_path, "/tree", replicas=2)
        assert [copies(cluster, data) for data in (b"many a", b"alone", *files.values())] == [{4}, {4}, {2}, {2}, {2}]
        parts = []
        assert fs.update_sync("/tree", replicas=1, mode=0o700, progress=parts.append)["mode"] == 0o700
        assert [copies(cluster, data) for data in (b"many a", *files.values())] == [{4}, {1}, {1}, {1}]
        assert sum(parts) == fs.size_sync("/tree") == fs.size_sync("/tree", physical=True)


def test_a_backup_restores_the_numbers(tmp_path):
    with store() as cluster:
        cluster.fs.write_sync("/d/one", content(1), replicas=1)
        cluster.fs.write_sync("/d/five", b"tiny", replicas=5)
        cluster.fs.write_sync("/d/usual", content(3))
        cluster.fs.sync_down_sync("/d", tmp_path)
    assert json.loads((tmp_path / ".gostore-attributes.json").read_text("utf-8"))["version"] == 2
    with store() as cluster:
        cluster.fs.sync_up_sync(tmp_path, "/d")
        assert [copies(cluster, data) for data in (content(1), b"tiny", content(3))] == [{1}, {5}, {3}]


def test_the_physical_size_counts_versions_and_headers_but_a_shared_chunk_once():
    with store() as cluster:
        fs = cluster.fs
        fs.write_sync("/d/a", content(1), replicas=2, keep=1)
        fs.copy_sync("/d/a", "/d/b")
        fs.write_sync("/d/a", content(2))
        fs.write_sync("/d/tiny", b"12345")
        assert fs.size_sync("/d", physical=True) == 2 * 2 * 5 * CHUNK + 3 * 5
        assert fs.size_sync("/d/b", physical=True) == 2 * fs.size_sync("/d/b")


@pytest.mark.parametrize("number", [0, 8, -1, 2.0, True, "2"])
def test_a_wrong_number_changes_nothing(number):
    with store(3) as cluster:
        fs = cluster.fs
        fs.write_sync("/a", b"old")
        for call in (fs.write, fs.append):
            with pytest.raises(gs.BadRequest, match="from 1 to 7"):
                cluster.run(call("/a", b"new", replicas=number))
        with pytest.raises(gs.BadRequest, match="from 1 to 7"):
            fs.update_sync("/a", replicas=number)
        with pytest.raises(gs.BadRequest, match="from 1 to 7"):
            fs.write_many_sync([("/d/a", b"a"), ("/d/b", b"b")], replicas=number)
        assert [(entry["name"], entry["version"]) for entry in fs.list_sync("/")] == [("a", 1)]
        assert not cluster.running()["n1"].cls.view.has_file_replicas


def test_an_erased_node_costs_only_the_chunks_with_one_copy():
    data = {1: content(1, 20), 2: content(2), 5: content(5)}
    with store() as cluster:
        fs = cluster.fs
        for number, file in data.items():
            fs.write_sync(f"/{number}", file, replicas=number)
        cluster.wait_settled_sync()
        doomed = [names == ["n2"] for names in holders(cluster, data[1])]
        cluster.faults.lose_disk_sync("n2")
        assert (copies(cluster, data[2]), copies(cluster, data[5])) == ({2}, {5})
        began_s = cluster.time_s
        with pytest.raises(gs.Unavailable, match="n2"):
            fs.read_sync("/1", doomed.index(True) * CHUNK, CHUNK)
        assert cluster.time_s - began_s < 1, "no repair can help, so the call does not wait"
        cluster.faults.restart_sync("n2")
        cluster.wait_settled_sync()
        assert ([file["path"] for file in fs.lost_sync()], fs.check_sync()["lost"]) == (["/1"], sum(doomed))
        with pytest.raises(gs.Corrupt, match="/1 is missing"):
            fs.update_sync("/1", replicas=3)
        for low in (index * CHUNK for index, is_doomed in enumerate(doomed) if not is_doomed):
            assert fs.read_sync("/1", low, CHUNK) == data[1][low : low + CHUNK]
        assert copies(cluster, data[1]) == {0, 1}


def test_a_removal_moves_single_copies_and_never_gives_one_up():
    with store() as cluster:
        cluster.fs.write_sync("/1", content(1, 30), replicas=1)
        cluster.remove_node_sync("n6")
        assert copies(cluster, content(1, 30)) == {1}
        cluster.faults.kill_sync("n2")
        cluster.wait_settled_sync()
        with pytest.raises(gs.GoStoreError, match="n2"):
            cluster.remove_node_sync("n2")
        cluster.faults.restart_sync("n2")
        assert cluster.fs.read_sync("/1") == content(1, 30)


def test_the_copies_are_spread_over_the_zones():
    with store(7, zones=3) as cluster:
        for number, spread in {2: [1, 1], 3: [1, 1, 1], 5: [1, 2, 2]}.items():
            cluster.fs.write_sync(f"/{number}", content(number, 12), replicas=number)
            cluster.wait_settled_sync()
            for names in holders(cluster, content(number, 12)):
                assert sorted(Counter(cluster.zones[name] for name in names).values()) == spread


class FirstNodes:
    def __init__(self, nodes, replicas, tokens_per_node):
        self.names = tuple(sorted(nodes)[:replicas])

    def owners(self, key):
        return self.names


def test_a_users_placement_is_built_for_each_number():
    with store() as cluster:
        cluster.fs.write_sync("/2", content(2), replicas=2)
        cluster.install_sync("placement", FirstNodes)
        cluster.fs.write_sync("/4", content(4), replicas=4)
        cluster.wait_settled_sync()
        assert holders(cluster, content(2)) == 5 * [["n1", "n2"]]
        assert holders(cluster, content(4)) == 5 * [["n1", "n2", "n3", "n4"]]


class OneOrThreeNodes:
    def __init__(self, nodes, replicas, tokens_per_node):
        self.names = tuple(sorted(nodes)[: 1 if replicas == 1 else 3])

    def owners(self, key):
        return self.names


def test_a_placement_that_cannot_place_the_stored_files_is_not_installed():
    with store() as cluster:
        cluster.fs.write_sync("/2", content(2), replicas=2)
        with pytest.raises(gs.PolicyError, match="returned 3 owners; expected 2"):
            cluster.install_sync("placement", OneOrThreeNodes)
        assert copies(cluster, content(2)) == {2}


def test_health_counts_the_copies_that_no_node_is_left_for():
    with store(5) as cluster:
        cluster.faults.kill_sync("n1")  # The first use also works while the former master is down.
        cluster.wait_settled_sync()
        cluster.fs.write_sync("/5", content(5), replicas=5)
        cluster.sleep_sync(3)
        assert cluster.snapshot_sync()["health"]["chunks"]["missing"] == 5
        cluster.faults.restart_sync("n1")
        assert copies(cluster, content(5)) == {5}


@pytest.mark.parametrize("crashes", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_change_that_outlasts_the_timeout_reports_progress_and_keeps_concurrent_appends(crashes):
    data = content(1, 300)
    with store() as cluster:
        fs = cluster.fs
        fs.write_sync("/big", data, replicas=2 if crashes else 1)
        for name in cluster.nodes:
            cluster.faults.slow_disk_sync(name, 0.06)
        parts = []

        async def change_while_appending():
            change = asyncio.ensure_future(fs.update("/big", replicas=4, progress=parts.append))
            await asyncio.sleep(2)
            assert parts
            await fs.append("/big", b"more")
            if crashes:
                await asyncio.sleep(TIMEOUT_S)
                (worker,) = (name for name, node in cluster.running().items() if node.fs._replica_changes)
                await cluster.faults.restart(worker)
            return await change

        began_s = cluster.time_s
        assert cluster.run(change_while_appending())["replicas"] == 4
        assert cluster.time_s - began_s > TIMEOUT_S
        assert (sum(parts), min(parts) >= 0) == (len(data), True)
        assert fs.read_sync("/big") == data + b"more"
        assert copies(cluster, data + b"more") == {4}


def test_a_change_fails_in_the_usual_time_if_its_shard_loses_the_majority():
    with store(7, db={"shards": 1}) as cluster:
        cluster.fs.write_sync("/file", content(1, 30), replicas=5)
        (shard,) = cluster.snapshot_sync()["health"]["shards"]
        for name in cluster.nodes:
            cluster.faults.slow_disk_sync(name, 0.06)

        async def change_during_outage():
            change = asyncio.ensure_future(cluster.fs.update("/file", replicas=4))
            await asyncio.sleep(0.5)
            (worker,) = (name for name, node in cluster.running().items() if node.fs._replica_changes)
            await cluster.faults.kill([name for name in shard["voters"] if name != worker][:2])
            await asyncio.wait_for(change, 2 * TIMEOUT_S)

        with pytest.raises(gs.GoStoreError, match="shard 0"):
            cluster.run(change_during_outage())


def test_a_change_that_finds_no_room_leaves_the_file_as_it_was():
    data = random.Random(1).randbytes(5 << 20)
    with store(3, fs={"chunk_size_bytes": 1 << 20}) as cluster:
        etag = cluster.fs.write_sync("/a", data, replicas=1)["etag"]
        for name in cluster.nodes:
            cluster.faults.full_disk_sync(name, 4 << 20)
        with pytest.raises(gs.GoStoreError, match=r"full|space"):
            cluster.fs.update_sync("/a", replicas=3)
        for name in cluster.nodes:
            cluster.faults.full_disk_sync(name, -1)
        cluster.wait_settled_sync()
        assert sum(sum(disk.values()) for disk in disks(cluster).values()) == len(data)
        assert cluster.fs.header_sync("/a")["etag"] == etag


@pytest.mark.slow
def test_a_reader_goes_on_while_the_number_changes():
    data = random.Random(1).randbytes(50 << 20)
    with store(3, fs={"chunk_size_bytes": 1 << 20}) as cluster:
        cluster.fs.write_sync("/a", data, replicas=1)
        pieces = cluster.fs.stream_sync("/a")
        first = next(pieces)
        cluster.fs.update_sync("/a", replicas=2)
        cluster.wait_settled_sync()
        assert first + b"".join(pieces) == data


def test_two_replicas_of_the_shards_get_a_notice(capsys):
    with store(3, fs={"replicas": 2}):
        assert not capsys.readouterr().err
    with store(3, ring={"replicas": 2}):
        assert "a shard stops while either of its two nodes is down" in capsys.readouterr().err


@pytest.mark.processes
def test_rest_and_fsspec_set_and_show_the_number(tmp_path):
    for name in "ab":
        (tmp_path / name).write_bytes(name.encode())
    secret = "the secret of this test"
    with gs.launch(3, secret=secret, db={"shards": 1}) as cluster:
        files = cluster.fs.to_fsspec()
        files.pipe_file("/d/piped", b"piped", replicas=2)
        files.pipe({"/d/x": b"x", "/d/y": b"y"}, replicas=2)
        files.put([str(tmp_path / name) for name in "ab"], ["/d/a", "/d/b"], replicas=2)
        files.put_file(str(tmp_path / "a"), "/d/put", replicas=2)
        for mode in ("w", "xb", "ab"):
            with files.open(f"/d/{mode}", mode, replicas=2) as file:
                file.write(b"opened" if "b" in mode else "opened")
        files.pipe({"/d/x": b"new x", "/d/y": b"new y"})
        files.copy("/d", "/e", recursive=True)
        assert [info["replicas"] for folder in ("/d", "/e") for info in files.ls(folder)] == 18 * [2]

        def ask(method, query, data=None):
            headers = {"Authorization": f"Bearer {rest_token(secret)}"}
            request = Request(f"{cluster.rest_url_sync().rstrip('/')}/r{query}", data, headers, method=method)
            with urlopen(request) as response:
                return json.load(response)

        assert ask("PUT", "?replicas=1", b"12345")["replicas"] == 1
        assert ask("GET", "?part=usage")["physical_bytes"] == 5
        assert ask("PUT", "?part=head", b'{"replicas": 2}')["replicas"] == 2
        assert ask("GET", "?part=usage")["physical_bytes"] == 10
        assert "replicas" not in ask("PUT", "?part=head", b'{"replicas": null}')
        assert ask("GET", "?part=usage")["physical_bytes"] == 15
