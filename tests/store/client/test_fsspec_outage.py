"""The fsspec adapter when it cannot work: during an outage, and with a release of fsspec that is too old."""

from __future__ import annotations

import importlib
import pickle
import sys
from collections.abc import Iterator

import fsspec.utils
import pytest

import gostore as gs
from gostore.common.errors import GoStoreError, NotSupported
from gostore.store.client.fsspec import GoStoreFileSystem


@pytest.fixture(scope="module")
def unavailable() -> Iterator[GoStoreFileSystem]:
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        files = cluster.fs.to_fsspec()
        files.pipe_file("/data/a.csv", b"kept")
        assert [files.isfile(path) for path in ("/data/a.csv", "/data", "/none", "/data/a.csv/b")] == [True] + [
            False
        ] * 3
        cluster.faults.kill_sync(["n1", "n2"])
        yield files


@pytest.mark.parametrize(
    "method", ["isfile", "isdir", "exists", "lexists", "find", "glob", "du", "size", "cat", "walk"]
)
def test_no_method_denies_a_stored_file_during_an_outage(unavailable: GoStoreFileSystem, method: str) -> None:
    with pytest.raises(GoStoreError):
        list(getattr(unavailable, method)("/data/a.csv"))


def test_a_mapper_does_not_deny_a_stored_key_during_an_outage(unavailable: GoStoreFileSystem) -> None:
    with pytest.raises(GoStoreError):
        assert "a.csv" in unavailable.get_mapper("/data")


@pytest.mark.parametrize("by_url", [False, True])
def test_a_mapper_reports_a_deletion_that_fails_during_an_outage(unavailable: GoStoreFileSystem, by_url: bool) -> None:
    mapper = pickle.loads(pickle.dumps(unavailable.get_mapper("/data")))
    if by_url:
        mapper = fsspec.get_mapper("gostore://data", **unavailable.storage_options)
    with pytest.raises(GoStoreError):
        del mapper["a.csv"]
    with pytest.raises(GoStoreError):
        mapper.clear()


@pytest.mark.parametrize("root", ["/", "/data"])
def test_a_mapper_deletes_its_keys_and_ignores_only_what_is_missing(root: str) -> None:
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        mapper = cluster.fs.to_fsspec().get_mapper(root)
        mapper.clear()
        mapper.update({"a": b"1", "b[1]": b"2", "c/d": b"3"})
        del mapper["a"]
        with pytest.raises(KeyError):
            del mapper["a"]
        assert sorted(mapper) == ["b[1]", "c/d"]
        mapper.clear()
        assert not mapper


def test_an_old_fsspec_is_refused_with_the_version_that_is_needed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(fsspec.utils, "check_contained")
    monkeypatch.delitem(sys.modules, "gostore.store.client.fsspec_literal_paths")
    with pytest.raises(NotSupported, match=r"needs fsspec 2027\.1 or later"):
        importlib.import_module("gostore.store.client.fsspec_literal_paths")


@pytest.mark.parametrize("call", ["copy", "copy to a list", "get", "cat", "mv"])
def test_a_recursive_call_reports_a_named_source_that_is_missing(tmp_path, call: str) -> None:
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        fs = cluster.fs.to_fsspec()
        fs.pipe("/data/a", b"a")
        targets = {"copy to a list": [["/x", "/y"]], "get": [f"{tmp_path}/"], "cat": []}.get(call, ["/backup/"])
        with pytest.raises(FileNotFoundError, match="/data/B"):
            getattr(fs, call.split(maxsplit=1)[0])(["/data/a", "/data/B"], *targets, recursive=True)
        assert fs.exists("/data/a")
