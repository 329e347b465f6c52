"""fsspec's calls on many files use batches, and do what fsspec's own methods do file by file."""

import asyncio
import itertools
import os
import shutil
from contextlib import suppress
from pathlib import Path

import pytest
from fsspec.asyn import AsyncFileSystem
from fsspec.callbacks import Callback

import gostore as gs
from gostore.common.errors import Timeout, Unavailable, expired_call
from gostore.store.client import fsspec_batches
from gostore.store.client.fsspec import GoStoreFileSystem
from tests.store.client.test_object_batches import count_requests
from tests.store.client.test_true_outcomes import fail_after
from tests.support.store_searches import search

TREE = {"a.txt": b"a", "b.txt": b"", "c": b"c" * 5000, "d/e.txt": b"e", "d/f": b"f", "d/g/h.txt": b"h", "i/j": b"j"}
MANY = {f"/m/d{number % 2}/f{number}": b"%d" % number * (number % 3 * 2000) for number in range(150)}


class FileByFile(GoStoreFileSystem):
    _get, _put, _copy = AsyncFileSystem._get, AsyncFileSystem._put, AsyncFileSystem._copy
    _cat, _du = AsyncFileSystem._cat, AsyncFileSystem._du


def write_locally(top, files):
    for name, data in files.items():
        Path(f"{top}/{name}").parent.mkdir(parents=True, exist_ok=True)
        Path(f"{top}/{name}").write_bytes(data)


def local_tree(top):
    return {str(one.relative_to(top)): one.is_file() and one.read_bytes() for one in Path(top).rglob("*")}


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    local = tmp_path_factory.mktemp("local")
    write_locally(local / "s", TREE)
    (local / "s/empty").mkdir()
    with gs.simulate(1, hashed=False, db={"shards": 1}) as cluster:
        cluster.fs.put_tree_sync(local, "/")
        yield cluster, local


@pytest.fixture
def cluster():
    with gs.simulate(1, hashed=False, db={"shards": 2}) as cluster:
        yield cluster


SOURCES = [
    "s",
    "s/",
    "s/*",
    "s/*.txt",
    "s/**/*.txt",
    "s/d/*.txt",
    "s/**",
    "s/c",
    "s/none",
    "s/n*",
    ["s/c", "s/d", "s/*.txt"],
]
DEPTHS = [{}, {"recursive": True}, {"recursive": True, "maxdepth": 1}, {"recursive": True, "maxdepth": 2}]


@pytest.mark.slow_except("get-s/*", "put-s", "copy-s")
@pytest.mark.parametrize("source", SOURCES, ids=str)
@pytest.mark.parametrize("method", ["get", "put", "copy"])
def test_every_source_goes_where_fsspec_puts_it(shared, tmp_path, method, source):
    cluster, local = shared
    top = f"{local}/" if method == "put" else "/"
    source = top + source if isinstance(source, str) else [top + one for one in source]

    def outcome(fs, target, options):
        out = str(tmp_path / "out") if method == "get" else "/out"
        os.mkdir(out) if method == "get" else fs.mkdir(out)
        error = None
        try:
            getattr(fs, method)(source, out + target, **options)
        except OSError as raised:
            error = type(raised)
        if method == "get":
            found = local_tree(out)
            shutil.rmtree(out)
        else:
            found = {name: one.get("sha256") for name, one in fs.find(out, withdirs=True, detail=True).items()}
            fs.rm(out, recursive=True)
        return error or found

    for target, options in itertools.product(["", "/new", "/new/"], DEPTHS):
        expected = outcome(FileByFile(handle=cluster.fs), target, options)
        assert outcome(cluster.fs.to_fsspec(), target, options) == expected, (target, options)


@pytest.mark.parametrize("path", ["/s/c", ["/s/c"], "/s/*", "/s/*.txt", ["/s/c", "/s/none", "/s/d", "/s/a.txt"], "/no"])
def test_cat_and_du_return_what_fsspec_returns(shared, path):
    def outcome(call, **options):
        try:
            result = call(path, **options)
        except OSError as error:
            return repr(error)
        return [*map(repr, result.items())] if isinstance(result, dict) else repr(result)

    ours, theirs = shared[0].fs.to_fsspec(), FileByFile(handle=shared[0].fs)
    for options in ({}, {"on_error": "omit"}, {"on_error": "return"}, {"start": 1, "end": -1, "on_error": "omit"}):
        assert outcome(ours.cat, **options) == outcome(theirs.cat, **options)
    assert outcome(ours.cat, recursive=True) == outcome(theirs.cat, recursive=True)
    if isinstance(path, str):
        assert outcome(ours.du, total=False) == outcome(theirs.du, total=False)


def test_no_call_on_many_files_sends_a_request_for_each(cluster, tmp_path):
    fs = cluster.fs.to_fsspec()
    write_locally(tmp_path, MANY)
    requests = count_requests(cluster)
    for call in [
        lambda: fs.pipe(MANY),
        lambda: fs.put(f"{tmp_path}/m", "/put/m", recursive=True),
        lambda: fs.copy("/m", "/tree/m", recursive=True),
        lambda: fs.copy("/m/*/f*", "/pattern/m/"),
        lambda: fs.copy(list(MANY), [f"/list{path}.bak" for path in MANY]),
        lambda: fs.get("/m", f"{tmp_path}/tree/m", recursive=True),
        lambda: fs.get("/m/*/f*", f"{tmp_path}/pattern/m/", recursive=True),
        lambda: fs.cat("/m/*/f*"),
        lambda: fs.du("/m"),
    ]:
        requests.clear()
        call()
        assert requests.total() < 20, requests
    for top, suffix in [("", ""), ("/put", ""), ("/tree", ""), ("/pattern", ""), ("/list", ".bak")]:
        assert fs.cat(f"{top}/m/*/*") == {top + path + suffix: data for path, data in MANY.items()}
    assert local_tree(tmp_path / "tree/m") == local_tree(tmp_path / "pattern/m") == local_tree(tmp_path / "m")
    assert fs.info("/put/m/d0/f0").keys() == {*fs.info("/m/d0/f0"), "mode"}
    requests.clear()
    fs.mv("/m/d0/*", "/moved/")
    assert requests.total() < 20, requests
    assert fs.cat("/moved/*") == {path.replace("/m/d0", "/moved"): MANY[path] for path in MANY if "/d0/" in path}
    fs.mkdir("/target/f8")
    with pytest.raises(IsADirectoryError, match="/target/f8"):
        fs.mv("/moved/*", "/target/")
    assert fs.ls("/target", detail=False) == ["/target/f8"]


class Progress(Callback):
    def __init__(self):
        super().__init__()
        self.files = []

    def branched(self, source, target, **options):
        self.files.append(Callback())
        return self.files[-1]


@pytest.mark.parametrize("method", ["put", "get"])
def test_a_callback_counts_each_file_and_byte_once(cluster, tmp_path, method):
    files = {"a": b"a", "b": b"bb", "large": bytes(300_000), "d/alone": b"ccc"}
    write_locally(tmp_path / "in", files)
    cluster.fs.put_tree_sync(tmp_path / "in", "/in")
    progress = Progress()
    tops = (f"{tmp_path}/in", "/out") if method == "put" else ("/in", f"{tmp_path}/out")
    getattr(cluster.fs.to_fsspec(), method)(*([f"{top}/{name}" for name in files] for top in tops), callback=progress)
    assert (progress.size, progress.value) == (4, 4)
    assert sorted((one.size, one.value) for one in progress.files) == [(size, size) for size in (1, 2, 3, 300_000)]


def test_one_bad_file_gets_its_own_error(cluster, tmp_path):
    fs = cluster.fs.to_fsspec()
    fs.pipe({"/d/a": b"a", "/d/b": b"b", "/d/sub/c": b"c"})
    with pytest.raises(IsADirectoryError, match="/d/sub"):
        fs.pipe({"/d/sub": b"", "/d/x": b""})
    with pytest.raises(FileExistsError, match="/d/a"):
        fs.pipe({"/d/a": b"new", "/d/y": b""}, mode="create")
    with pytest.raises(FileNotFoundError, match="/d/0"):
        fs.get(["/d/0", "/d/a"], [f"{tmp_path}/0", f"{tmp_path}/a"])
    with pytest.raises(FileNotFoundError, match="none"):
        fs.put([f"{tmp_path}/a", f"{tmp_path}/none"], ["/p/a", "/p/none"])
    with pytest.raises(FileNotFoundError, match="/d/0"):
        fs.copy(["/d/0", "/d/a"], ["/e/0", "/e/a"])
    with pytest.raises(FileNotFoundError, match="/d/0"):
        fs.copy(["/d/0", "/d/b"], ["/e/0", "/e/b"], recursive=True)
    assert fs.cat("/e/*") == {"/e/a": b"a", "/e/b": b"b"}


def test_a_download_follows_a_local_link_and_syncs_the_directory(cluster, tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(fsspec_batches, "sync_user_directory", synced.append)
    cluster.fs.write_many_sync([("/d/a", b"a"), ("/d/b", b"b")])
    write_locally(tmp_path, {"real": b"old", "out/other": b""})
    (tmp_path / "out/a").symlink_to(tmp_path / "real")
    cluster.fs.to_fsspec().get("/d/*", f"{tmp_path}/out/")
    assert local_tree(tmp_path) == {"real": b"a", "out": False, "out/a": b"a", "out/b": b"b", "out/other": b""}
    assert synced == [bytes(tmp_path / "out")]


def test_an_outage_ends_an_upload_early_and_gives_each_read_its_own_error(cluster, monkeypatch):
    monkeypatch.setattr(fsspec_batches, "IN_FLIGHT", 1)
    fs = cluster.fs.to_fsspec()
    fs.pipe(MANY)
    fail_after(cluster, ["store", "store_together", "read_together"], 0, expired_call("no majority", Unavailable))
    requests = count_requests(cluster)
    with pytest.raises(Timeout, match="no majority"):
        fs.pipe(MANY)
    assert requests["store_together"] == requests["store"] == 1
    errors = fs.cat(list(MANY), on_error="return").values()
    assert len({id(error) for error in errors if isinstance(error, Unavailable)}) == len(MANY)


def test_a_cancelled_call_leaves_no_batch_behind(cluster):
    running = []
    begun = asyncio.Event()

    async def hold(operation, proceed):
        if operation.name != "fs.write_together":
            return await proceed()
        running.append(operation)
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            running.remove(operation)

    async def scenario():
        cluster._connected().observers.append(hold)
        call = asyncio.ensure_future(cluster.fs.to_fsspec()._pipe(MANY))
        await begun.wait()
        call.cancel()
        await asyncio.wait([call])
        assert not running

    cluster.run(scenario())


def test_a_history_has_each_file_of_a_batch(cluster):
    fs = cluster.fs.to_fsspec()

    async def request(number):
        await fs._pipe({"/d/a": b"%d" % number, "/d/b": b"%d" % number})
        await fs._cat(["/d/a", "/d/b"])

    cluster.load_sync(None, request, clients=1, count=3, record=True)
    assert [operation.kind for operation in cluster.history] == ["write", "write", "read", "read"] * 3
    assert gs.check(cluster.history)


def test_the_fault_search_stops_a_call_between_two_batches():
    async def workload(cluster):
        with suppress(gs.GoStoreError):
            await cluster.fs.to_fsspec()._pipe(dict.fromkeys(["/d/a", "/d/b", "/e/a", "/e/b"], b""))

    async def check(cluster):
        assert await cluster.fs.exists("/d/a") == await cluster.fs.exists("/e/a")

    found = search(workload, check)
    assert found.outcome == "violated"
    assert "fs.write_together" in str(found)


@pytest.mark.skipif(os.name == "nt", reason="Windows has no permission bits")
@pytest.mark.parametrize("pattern", ["", "/*"])
def test_private_files_and_directories_stay_private(cluster, tmp_path, pattern):
    write_locally(tmp_path / "s", {"private/a": b"a", "private/b": b"b", "shared/alone": b"c"})
    modes = {"private": 0o700, "private/a": 0o644, "private/b": 0o600, "shared/alone": 0o600}
    for name, mode in modes.items():
        (tmp_path / "s" / name).chmod(mode)
    fs = cluster.fs.to_fsspec()
    fs.put(f"{tmp_path}/s{pattern}", "/stored", recursive=True)
    fs.copy(f"/stored{pattern}", "/copied", recursive=True)
    fs.get(f"/copied{pattern}", f"{tmp_path}/back", recursive=True)
    assert {name: (tmp_path / "back" / name).stat().st_mode & 0o777 for name in modes} == modes
