"""A stored cluster and a backup whose files have several numbers of copies stay readable."""

import shutil
from pathlib import Path

import pytest

import gostore as gs

SAMPLES = Path(__file__).with_name("file_replicas_v3")
FILES = {"usual": b"usual" * 100, "one": b"1" * 4096 + b"one", "two": b"two", "four": b"four", "empty": b""}
NUMBERS = {"usual": None, "one": 1, "two": 2, "four": 4, "empty": 7}


def assert_files_are_whole(cluster):
    assert {name: cluster.fs.read_sync(f"/d/{name}") for name in FILES} == FILES
    assert {entry["name"]: entry.get("replicas") for entry in cluster.fs.list_sync("/d")} == NUMBERS


@pytest.mark.processes
def test_a_cluster_starts_from_version_3(tmp_path):
    shutil.copytree(SAMPLES / "cluster", tmp_path / "cluster")
    with gs.launch(path=tmp_path / "cluster") as cluster:
        cluster.wait_settled_sync()
        assert_files_are_whole(cluster)
        assert cluster.fs.read_sync("/d/two", version=1) == b"former"
        assert cluster.call_sync("n1", "cls", "state", 0)["view"]["version"] == 3
        for name, copies in {"usual": 3, "one": 1, "two": 2, "four": 4}.items():
            assert {len(chunk["held"]) for chunk in cluster.locate_file_sync(f"/d/{name}")["chunks"]} == {copies}
        assert cluster.fs.check_sync()["health"]["state"] == "healthy"


def test_a_backup_of_version_2_restores_the_numbers():
    with gs.simulate(3, db={"shards": 1}) as cluster:
        cluster.fs.put_tree_sync(SAMPLES / "backup", "/d")
        assert_files_are_whole(cluster)
