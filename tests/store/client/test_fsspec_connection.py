"""Which cluster a file system of fsspec belongs to: by the place it was given, wherever the program goes later."""

from __future__ import annotations

import copy
import os
import pickle
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import fsspec
import pandas
import pytest

import gostore as gs
from gostore.clusters import Testbed
from gostore.common.errors import ConfigError, NotSupported
from gostore.store.client.fsspec import GoStoreFileSystem

pytestmark = pytest.mark.processes


@pytest.fixture(autouse=True)
def _registered() -> None:
    fsspec.register_implementation("gostore", GoStoreFileSystem, clobber=True)  # as the entry point does


@pytest.fixture
def other(tmp_path: Path) -> Iterator[Testbed]:
    with gs.launch(1, path=tmp_path / "other" / ".gostore") as cluster:
        yield cluster


def _names(cluster: Testbed) -> list[str]:
    return [entry["name"] for entry in cluster.fs.list_sync("/")]


def test_a_relative_place_is_that_of_the_current_directory(
    cluster: Testbed, other: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / ".gostore").symlink_to(cluster.fs.at)
    monkeypatch.chdir(tmp_path / "one")
    here = fsspec.filesystem("gostore")
    with fsspec.open("gostore:///first", "w") as file:
        file.write("1")
    monkeypatch.chdir(tmp_path / "other")
    there = fsspec.filesystem("gostore")
    with fsspec.open("gostore:///second", "w") as file:
        file.write("2")
    here.pipe("/third", b"3")
    assert _names(other) == ["second"]
    assert {"first", "third"} <= set(_names(cluster))
    assert here != there
    assert here == cluster.fs.to_fsspec() == GoStoreFileSystem(cluster.fs.at)
    assert len({here, there, cluster.fs.to_fsspec(), other.fs.to_fsspec(), copy.copy(there)}) == 2


def test_it_travels_to_another_process(other: Testbed) -> None:
    other.fs.write_sync("/sent", b"content")
    fs = other.fs.to_fsspec()
    code = "import pickle, sys; sys.stdout.buffer.write(pickle.load(sys.stdin.buffer).cat('/sent'))"
    run = subprocess.run([sys.executable, "-c", code], input=pickle.dumps(fs), cwd="/", capture_output=True, check=True)
    assert run.stdout == b"content"
    assert fsspec.AbstractFileSystem.from_json(fs.to_json()).cat("/sent") == b"content"
    assert other.plan.secret not in fs.to_json()  # type: ignore[attr-defined]


def test_a_directory_may_get_another_cluster(tmp_path: Path) -> None:
    fs = GoStoreFileSystem(tmp_path / "place")
    for name in ("/a", "/b"):
        with gs.launch(1, path=tmp_path / "place"):
            fs.pipe(name, b"")
            assert fs.ls("/", detail=False) == [name]
        subprocess.run(["rm", "-r", str(tmp_path / "place")], check=True)
    with pytest.raises(ConfigError, match="there is no cluster.json"):
        fs.ls("/")


def test_the_error_of_pandas_without_a_cluster_names_the_option_that_works(
    cluster: Testbed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    cluster.fs.write_sync("/remedy.csv", "x\n7\n")
    with pytest.raises(ConfigError) as raised:
        pandas.read_csv("gostore://remedy.csv")
    assert 'storage_options={"at": cluster.fs.at}' in raised.value.message
    assert list(pandas.read_csv("gostore://remedy.csv", storage_options={"at": cluster.fs.at})["x"]) == [7]


def test_a_simulated_cluster_stays_in_its_process() -> None:
    with gs.simulate(1) as one, gs.simulate(1) as two:
        fs = one.fs.to_fsspec()
        fs.pipe("/f", b"1")
        assert pickle.loads(pickle.dumps(fs)).cat("/f") == b"1"
        assert fs == one.fs.to_fsspec() != two.fs.to_fsspec()
        sent = pickle.dumps(fs).replace(f"{os.getpid()}".encode(), b"9" * len(f"{os.getpid()}"))
    with pytest.raises(NotSupported, match="HOST:PORT"):
        pickle.loads(sent).cat("/f")
