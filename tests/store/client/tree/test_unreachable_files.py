"""A file whose chunks are out of reach stops no call on other files, and every error names it."""

import random

import pytest

import gostore as gs

CHUNK = 4096
CONTENT = b"".join(b"%063d\n" % number for number in range(12 * CHUNK // 64))
OTHERS = {f"{folder}/{number}": b"%d" % number * number * 3000 for folder in ("a", "z") for number in range(3)}


@pytest.fixture(scope="module")
def cluster():
    """One node is down. It has the only copy of ``away`` in each directory of ``/t``, and of a part of ``/striped``."""
    with gs.simulate(3, seed=1, hashed=False, db={"shards": 1}, fs={"chunk_size_bytes": CHUNK}) as cluster:
        cluster.fs.write_many_sync([(f"/t/{name}", content) for name, content in OTHERS.items()])
        cluster.fs.write_many_sync([("/t/a/0away", b"away"), ("/t/z/0away", b"away")], replicas=1)
        cluster.fs.write_sync("/striped", CONTENT, replicas=1)
        cluster.fs.copy_sync("/t", "/to_move", recursive=True)
        cluster.fs.copy_sync("/t", "/to_update", recursive=True)
        cluster.faults.kill_sync(cluster.fs.stat_sync("/t/a/0away")["place"]["chunks"][0]["held"])
        cluster.wait_settled_sync()
        yield cluster


def failing(call, top="/t"):
    with pytest.raises(gs.IncompleteCopy, match=f"{top}/a/0away") as caught:
        call()
    assert sorted(name.partition(top)[2] for name, _ in caught.value.details["failures"]) == ["/a/0away", "/z/0away"]


def stored(cluster, top):
    files = cluster.fs.to_fsspec()
    return {path.removeprefix(f"{top}/"): files.cat(path) for path in files.find(top)}


def downloaded(top):
    return {path.relative_to(top).as_posix(): path.read_bytes() for path in top.glob("*/*")}


def test_a_call_on_one_file_names_it(cluster, tmp_path):
    fs = cluster.fs
    for call in [
        fs.read_sync,
        lambda path: fs.get_sync(path, tmp_path),
        lambda path: fs.copy_sync(path, "/copy"),
        lambda path: fs.move_sync(path, "/moved"),
        lambda path: fs.update_sync(path, replicas=2),
        lambda path: fs.to_fsspec().get(path, tmp_path),
    ]:
        with pytest.raises(gs.Unavailable, match="/t/a/0away"):
            call("/t/a/0away")


def test_fsspec_transfers_the_other_files(cluster, tmp_path):
    files = cluster.fs.to_fsspec()
    failing(lambda: files.get("/t", tmp_path / "t", recursive=True))
    failing(lambda: files.copy("/t", "/fsspec", recursive=True))
    failing(lambda: files.mv("/to_move/*", "/arrived", recursive=True), "/to_move")
    assert downloaded(tmp_path / "t") == stored(cluster, "/fsspec") == stored(cluster, "/arrived") == OTHERS


@pytest.mark.parametrize("cache_type", ["readahead", "blockcache", "none"])
def test_an_open_file_reads_exactly_the_chunks_that_survive(cluster, cache_type):
    is_held = [bool(chunk["held"]) for chunk in cluster.fs.stat_sync("/striped")["place"]["chunks"]]
    assert 0 < sum(is_held) < 12
    with cluster.fs.to_fsspec().open("/striped", cache_type=cache_type) as file:
        assert file.cache.name == cache_type
        for number in random.Random(1).sample(range(12), 12):
            start = file.seek(number * CHUNK)
            if is_held[number]:
                assert file.readline() + file.read(CHUNK - 128) + file.readline() == CONTENT[start : start + CHUNK]
            else:
                with pytest.raises(gs.Unavailable, match="/striped"):
                    file.read(1)
                assert file.tell() == start
        file.seek(0, 2)
        assert file.read() == file.readline() == b""


@pytest.mark.parametrize("download", ["get_tree_sync", "sync_down_sync"])
def test_a_download_has_the_other_files(cluster, tmp_path, download):
    failing(lambda: getattr(cluster.fs, download)("/t", tmp_path))
    assert downloaded(tmp_path) == OTHERS


def test_a_sync_keeps_the_earlier_copy_of_a_moved_file_that_it_cannot_read(cluster, tmp_path):
    (tmp_path / "former_name").write_bytes(b"away")
    failing(lambda: cluster.fs.sync_down_sync("/t", tmp_path, delete=True))
    assert (tmp_path / "former_name").read_bytes() == b"away"


def test_a_copy_and_an_update_reach_the_other_files(cluster):
    failing(lambda: cluster.fs.copy_sync("/t", "/native", recursive=True))
    assert stored(cluster, "/native") == OTHERS
    failing(lambda: cluster.fs.update_sync("/to_update", replicas=2), "/to_update")
    assert {cluster.fs.header_sync(f"/to_update/{name}")["replicas"] for name in OTHERS} == {2}


def test_a_node_that_copies_a_tree_for_http_reaches_the_other_files(cluster):
    failing(lambda: cluster.run(cluster._connected().call("fs", "duplicate", "/t", "/http", True)))
    assert stored(cluster, "/http") == OTHERS


def test_a_file_with_two_offline_copies_is_skipped_but_a_shard_that_is_down_ends_the_call(tmp_path):
    with gs.simulate(5, seed=3, hashed=False, latency=0.1, db={"shards": 1}) as cluster:
        fs = cluster.fs
        fs.write_many_sync([(f"/t/{number}", b"%d" % number) for number in range(40)], replicas=2)
        places = {number: fs.stat_sync(f"/t/{number}")["place"] for number in range(40)}
        held = {number: set(place["chunks"][0]["held"]) for number, place in places.items()}
        voters = set(places[0]["holders"])
        down = next(nodes for nodes in held.values() if len(nodes & voters) < 2)
        cluster.faults.kill_sync(sorted(down))
        cluster.sleep_sync(10)
        away = sorted(f"/t/{number}" for number, nodes in held.items() if nodes == down)
        for call in (lambda: fs.get_tree_sync("/t", tmp_path), lambda: fs.copy_sync("/t", "/c", recursive=True)):
            with pytest.raises(gs.IncompleteCopy) as caught:
                call()
            assert sorted(name for name, _ in caught.value.details["failures"]) == away
        assert len(list(tmp_path.glob("[0-9]*"))) == len(fs.list_sync("/c")) == 40 - len(away)
        cluster.faults.kill_sync(sorted(voters - down)[:2])
        with pytest.raises((gs.Unavailable, gs.Timeout)):
            fs.get_tree_sync("/t", tmp_path)
