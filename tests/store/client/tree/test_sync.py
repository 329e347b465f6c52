"""What a synchronisation must never delete: what it could not read."""

from __future__ import annotations

import builtins
import fcntl
import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import gostore as gs
from gostore.clusters import Testbed
from gostore.common.errors import BadRequest, Conflict, NotFound, Unavailable
from gostore.store.client.cluster_file import write_record
from gostore.store.client.connection import Connection
from gostore.store.client.transfer.local_files import OF_A_CLUSTER, Entry
from gostore.store.client.tree import copy as trees
from gostore.store.client.tree.sync import plan
from gostore.store.comm import Reply
from tests.support.incomplete_copies import incomplete

Close = Callable[..., None]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Testbed]:
    with gs.simulate(3, seed=4) as cluster:
        yield cluster


@pytest.fixture
def close(monkeypatch: pytest.MonkeyPatch) -> Close:
    """Make local directories and files unreadable, also for root."""
    closed: list[bytes] = []

    def refusing(function: Any) -> Any:
        def call(path: Any, *args: Any, **options: Any) -> Any:
            if isinstance(path, (str, bytes, os.PathLike)) and os.fsencode(path) in closed:
                raise PermissionError(13, "Permission denied", path)
            return function(path, *args, **options)

        return call

    monkeypatch.setattr(os, "scandir", refusing(os.scandir))
    monkeypatch.setattr(builtins, "open", refusing(open))
    return lambda *paths: closed.extend(map(os.fsencode, paths))


def fill(root: Path, *names: str) -> None:
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)


def test_the_backup_of_an_unreadable_directory_stays(cluster: Testbed, tmp_path: Path, close: Close) -> None:
    fill(tmp_path, "docs/a", "docs/deep/b", "docs-old", "gone/c", "file")
    cluster.fs.sync_up_sync(tmp_path, "/backup", delete=True)
    os.rename(tmp_path / "gone", tmp_path / "new")
    close(tmp_path / "docs")
    done = incomplete(cluster.fs.sync_up_sync, tmp_path, "/backup", delete=True)
    assert done["deleted"] == 1
    assert done["skipped"] == [[str(tmp_path / "docs"), "it cannot be read: Permission denied"]]
    assert [entry["name"] for entry in cluster.fs.list_sync("/backup")] == ["docs", "docs-old", "file", "new"]
    assert cluster.fs.read_sync("/backup/docs/deep/b") == b"docs/deep/b"
    close(tmp_path)
    assert incomplete(cluster.fs.sync_up_sync, tmp_path, "/backup", delete=True)["deleted"] == 0


def test_the_backup_of_an_unreadable_file_stays(cluster: Testbed, tmp_path: Path, close: Close) -> None:
    """Also where the cluster has a directory of its name, and where only the checksum could tell a difference."""
    fill(tmp_path, "same", "other/below")
    cluster.fs.sync_up_sync(tmp_path, "/files")
    (tmp_path / "other" / "below").unlink()
    (tmp_path / "other").rmdir()
    fill(tmp_path, "other")
    os.utime(tmp_path / "same", ns=(1, 1))
    close(tmp_path / "same", tmp_path / "other")
    done = incomplete(cluster.fs.sync_up_sync, tmp_path, "/files", delete=True)
    assert (done["deleted"], len(done["skipped"])) == (0, 2)
    assert cluster.fs.read_sync("/files/same") == b"same"
    assert cluster.fs.read_sync("/files/other/below") == b"other/below"


def test_local_files_that_cannot_be_read_stay(
    cluster: Testbed, tmp_path: Path, close: Close, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.fs.write_sync("/down/both", b"1")
    fill(tmp_path, "mine/closed/a", "mine/open/b", "c")
    close(tmp_path / "mine" / "closed")
    assert incomplete(cluster.fs.sync_down_sync, "/down", tmp_path, delete=True)["deleted"] == 2
    monkeypatch.undo()
    files = {path.relative_to(tmp_path).as_posix() for path in tmp_path.glob("**/*") if path.is_file()}
    assert files == {"both", "mine/closed/a"}


def test_what_is_in_the_way_stays_until_its_successor_is_there(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.fs.write_sync("/way/a", b"from the cluster")
    fill(tmp_path, "a/mine")

    async def fail(*_: Any) -> None:
        raise Unavailable("no replica answers")

    with monkeypatch.context() as patch:
        patch.setattr(cluster.fs._reader, "_read", fail)
        with pytest.raises(Unavailable):
            cluster.fs.sync_down_sync("/way", tmp_path, delete=True)
    assert (tmp_path / "a" / "mine").read_text() == "a/mine"
    assert os.listdir(tmp_path) == ["a"]
    cluster.fs.sync_down_sync("/way", tmp_path, delete=True)
    assert (tmp_path / "a").read_text() == "from the cluster"
    assert os.listdir(tmp_path) == ["a"]


@pytest.mark.parametrize(
    ("unread", "dropped"),
    [([], ["a", "ab", "b"]), ([""], []), (["a"], ["ab", "b"]), (["a/x"], ["a/y", "ab", "b"]), (["b/c/d"], ["a", "ab"])],
)
def test_a_local_directory_goes_only_if_all_of_it_was_read(
    unread: list[str], dropped: list[str], tmp_path: Path
) -> None:
    kinds = {"a": "dir", "a/x": "dir", "a/y": "file", "ab": "file", "b": "dir", "b/c": "dir"}
    here = {path: Entry(path, os.fsencode(tmp_path), kind, os.stat(tmp_path)) for path, kind in kinds.items()}
    assert list(plan(here, {}, upload=False, delete=True, unread=unread).drop) == dropped


def test_the_cluster_in_a_project_is_neither_copied_nor_replaced(cluster: Testbed, tmp_path: Path) -> None:
    """As it was once stored, when it was not left out yet."""
    fill(tmp_path, "a", "d/b", ".gostore/n1/wal/1", "gone/.gostore/n1/wal/1")
    cluster.fs.put_tree_sync(tmp_path, "/project")
    for place in (tmp_path / ".gostore", tmp_path / "gone" / ".gostore"):
        write_record(place, {"secret": "s", "nodes": {}}, durable=False)
        (place / "n1" / "wal" / "1").write_text("what the cluster has acknowledged since")
    cluster.fs.delete_sync("/project/gone", recursive=True)
    left_out = [[str(tmp_path / ".gostore"), OF_A_CLUSTER]]
    both = [*left_out, [str(tmp_path / "gone" / ".gostore"), OF_A_CLUSTER]]
    fill(tmp_path, "a")
    for delete in (False, True):
        assert cluster.fs.sync_down_sync("/project", tmp_path, delete=delete)["skipped"] == both
        assert cluster.fs.sync_up_sync(tmp_path, "/project", delete=delete)["skipped"] == both
    assert cluster.fs.get_tree_sync("/project", tmp_path)["skipped"] == left_out
    assert cluster.fs.put_tree_sync(tmp_path, "/project")["skipped"] == both
    for place in (tmp_path / ".gostore", tmp_path / "gone" / ".gostore"):
        assert (place / "n1" / "wal" / "1").read_text() == "what the cluster has acknowledged since"
    assert not cluster.fs.exists_sync("/project/.gostore/cluster.json")
    assert cluster.fs.read_sync("/project/.gostore/n1/wal/1") == b".gostore/n1/wal/1"
    saved = cluster.fs.put_tree_sync(tmp_path / ".gostore", "/saved")  # it was named itself
    assert saved["files"] == 3
    assert "skipped" not in saved


@pytest.mark.parametrize("way", ["get_tree_sync", "sync_down_sync"])
def test_a_cluster_is_restored_only_while_it_is_stopped(cluster: Testbed, tmp_path: Path, way: str) -> None:
    write_record(tmp_path, {"secret": "s", "nodes": {}}, durable=False)
    cluster.fs.write_sync("/restored/n1/place", "1")
    cluster.fs.write_sync("/restored/n1/anchor", "")
    with open(tmp_path / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(BadRequest, match="running cluster; stop that first"):
            getattr(cluster.fs, way)("/restored", tmp_path)
    for _ in range(2):
        assert "skipped" not in getattr(cluster.fs, way)("/restored", tmp_path)
    assert (tmp_path / "n1" / "place").read_text() == "1"


@pytest.mark.parametrize("way", ["get_tree_sync", "sync_down_sync"])
def test_what_vanishes_or_cannot_be_had_leaves_the_rest(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    """A directory that is removed after it was listed, a file that is always busy, and a local pipe."""
    for name in ("a", "busy", "d/f", "pipe", "z"):
        cluster.fs.write_sync(f"/rest/{name}", name)
    os.mkfifo(tmp_path / "pipe")
    listing, reading = cluster.fs.list, cluster.fs._reader._read

    async def vanishing(path: str, **options: Any) -> Any:
        if path.rstrip("/").endswith("/d"):
            raise NotFound(f"{path} does not exist")
        return await listing(path, **options)

    async def busy(path: str, *arguments: Any) -> Any:
        if path.endswith("/busy"):
            raise Conflict(f"{path} was replaced while it was read")
        return await reading(path, *arguments)

    async def alone(fs: Any, paths: list[str]) -> list[None]:
        return [None] * len(paths)

    monkeypatch.setattr(
        "gostore.store.client.transfer.batch_read.read_together", alone
    )  # as a node does for a file that it cannot give
    monkeypatch.setattr(cluster.fs, "list", vanishing)
    monkeypatch.setattr(cluster.fs._reader, "_read", busy)
    done = incomplete(getattr(cluster.fs, way), "/rest", tmp_path)
    assert {os.path.basename(name) for name, _ in done["skipped"]} == {"busy", "pipe"}
    assert sorted(path.name for path in tmp_path.iterdir() if path.is_file()) == ["a", "z"]
    with pytest.raises(NotFound):
        getattr(cluster.fs, way)("/none", tmp_path)


def test_what_was_removed_meanwhile_need_not_be_deleted(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.fs.write_sync("/removed/d/f", b"1")
    deleting = cluster.fs.delete

    async def late(path: str, **options: Any) -> int:
        await deleting(path, **options)
        return await deleting(path, **options)

    monkeypatch.setattr(cluster.fs, "delete", late)
    fill(tmp_path, "a")
    assert cluster.fs.sync_up_sync(tmp_path, "/removed", delete=True) == {"copied": 1, "deleted": 1, "same": 0}


@pytest.mark.parametrize("way", ["put_tree_sync", "sync_up_sync"])
def test_a_file_that_changes_after_it_was_listed_has_its_new_time(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    fill(tmp_path, "d/g", "f")
    making = trees.mkdir_in_batches

    async def change(*arguments: Any) -> Any:  # the files come after the directories
        (tmp_path / "f").write_text("F")
        os.utime(tmp_path / "f", ns=(10**18, 10**18))
        return await making(*arguments)

    monkeypatch.setattr(trees, "mkdir_in_batches", change)
    getattr(cluster.fs, way)(tmp_path, f"/changing-{way}")
    assert cluster.fs.read_sync(f"/changing-{way}/f") == b"F"
    assert cluster.fs.header_sync(f"/changing-{way}/f")["modified_ns"] == 10**18


@pytest.fixture
def user() -> Iterator[Path]:
    """A directory of a user whom permissions bind, as which the test goes on; root is not bound."""
    with tempfile.TemporaryDirectory() as name:
        if os.getuid():
            yield Path(name)
            return
        os.chown(name, 65534, 65534)
        os.setresuid(65534, 65534, 0)
        try:
            yield Path(name)
        finally:
            os.setresuid(0, 0, 0)


def test_read_only_directories_follow_and_stay_read_only(cluster: Testbed, user: Path) -> None:
    fs = cluster.fs
    for name in ("d/old", "d/e/f", "d/gone/x", "d/same/f"):
        fs.write_sync(f"/closed/{name}", name)
    for name in ("d", "d/e", "d/gone", "d/same"):
        fs.mkdir_sync(f"/closed/{name}", mode=0o555)
    fs.mkdir_sync("/closed/plain")
    assert fs.sync_down_sync("/closed", user)["copied"] == 4
    (user / "plain").chmod(0o500)
    fs.write_sync("/closed/d/old", "new")
    fs.write_sync("/closed/d/e/g", "new")
    fs.write_sync("/closed/plain/f", "new")
    fs.delete_sync("/closed/d/gone", recursive=True)
    for way in (lambda: fs.get_tree_sync("/closed", user), lambda: fs.sync_down_sync("/closed", user, delete=True)):
        assert "skipped" not in way()
        assert (user / "d" / "old").read_text() == (user / "plain" / "f").read_text() == "new"
        modes = [(user / name).stat().st_mode & 0o777 for name in ("d", "d/e", "d/same", "plain")]
        assert modes == [0o555, 0o555, 0o555, 0o500]
        fs.write_sync("/closed/d/e/h", "new")
        fs.write_sync("/closed/plain/g", "new")
    assert sorted(os.listdir(user / "d")) == ["e", "old", "same"]
    assert sorted(os.listdir(user / "plain")) == ["f", "g"]


def test_only_what_has_arrived_is_counted(cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("a", "refused", "z"):
        (tmp_path / name).write_text(name)
    write = cluster.fs.write

    async def picky(path: str, *arguments: Any, **options: Any) -> Any:
        if path.endswith("/refused"):
            raise BadRequest("this one not")
        return await write(path, *arguments, **options)

    async def alone(files: Any, replicas: Any) -> bool:
        return False

    monkeypatch.setattr(cluster.fs, "write", picky)
    monkeypatch.setattr(cluster.fs._writer, "write_together", alone)
    done = incomplete(cluster.fs.sync_up_sync, tmp_path, "/counted")
    assert (done["copied"], len(done["skipped"])) == (2, 1)
    assert len(cluster.fs.list_sync("/counted")) == 2
    done = incomplete(cluster.fs.put_tree_sync, tmp_path, "/counted")
    assert (done["files"], done["bytes"], len(done["skipped"])) == (2, 2, 1)


@pytest.mark.parametrize("upload", [True, False])
def test_a_new_content_with_the_old_size_and_date_is_found(cluster: Testbed, tmp_path: Path, upload: bool) -> None:
    """As tar, unzip, ``cp -p`` and package managers leave it."""
    file, moment = tmp_path / "version", (499_162_500, 499_162_500)
    copy = cluster.fs.sync_up_sync if upload else lambda here, there: cluster.fs.sync_down_sync(there, here)
    for text in ("1.2.3", "1.2.4"):
        if upload:
            file.write_text(text)
            os.utime(file, moment)
        else:
            cluster.fs.write_sync("/dated/version", text.encode(), modified_ns=moment[0] * 10**9)
        assert copy(tmp_path, "/dated")["copied"] == 1
        assert cluster.fs.read_sync("/dated/version") == file.read_bytes() == text.encode()
        assert copy(tmp_path, "/dated")["same"] == 1


def test_what_differs_is_found_among_what_does_not(cluster: Testbed, tmp_path: Path) -> None:
    here, copy, where = tmp_path / "here", tmp_path / "copy", "/differs"
    names = [f"d{number}/e/f{part}" for number in range(40) for part in range(3)]
    fill(here, *names, "top", "x/other", "x/gone")
    os.symlink("top", here / "link")
    count = len(names) + 4
    assert cluster.fs.sync_up_sync(here, where) == {"copied": count, "deleted": 0, "same": 0}
    assert cluster.fs.sync_up_sync(here, where) == {"copied": 0, "deleted": 0, "same": count}
    assert cluster.fs.sync_down_sync(where, copy) == {"copied": count, "deleted": 0, "same": 0}

    known = (here / "d7/e/f1").stat()
    (here / "d7/e/f1").write_text("D7/E/F1")
    os.utime(here / "d7/e/f1", ns=(known.st_atime_ns, known.st_mtime_ns))
    (here / "d8/e/f1").write_text("longer than before")
    (here / "x/gone").unlink()
    (here / "link").unlink()
    os.symlink("x", here / "link")
    fill(here, "d9/e/new", "y/new")
    for way in (
        lambda: cluster.fs.sync_up_sync(here, where, delete=True),
        lambda: cluster.fs.sync_down_sync(where, copy, delete=True),
    ):
        assert way() == {"copied": 5, "deleted": 1, "same": count - 4}
        assert way() == {"copied": 0, "deleted": 0, "same": count + 1}
    for name in [*names, "top", "x/other", "d9/e/new", "y/new"]:
        assert (copy / name).read_bytes() == (here / name).read_bytes()
    assert os.readlink(copy / "link") == "x"
    assert not (copy / "x/gone").exists()


def test_a_directory_that_is_made_while_it_is_looked_for_is_listed(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node that is asked for many directories does not know it yet, however often it is asked."""
    asking = Connection.call
    fill(tmp_path / "here", "a/b", "c")
    cluster.fs.put_tree_sync(tmp_path / "here", "/new")

    async def ask(self: Any, service: str, function: str, *args: Any, **options: Any) -> Any:
        if function == "list_together" and args[0][0][0] == "/new":
            return Reply({"folders": [["/new", None]], "left": [], "indices": {}})
        return await asking(self, service, function, *args, **options)

    monkeypatch.setattr(Connection, "call", ask)
    assert cluster.fs.get_tree_sync("/new", tmp_path / "copy") == {"files": 2, "bytes": 4}
    assert (tmp_path / "copy/a/b").exists()
