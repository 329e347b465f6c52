"""Version 1 of the data of a store on a user's replicated log stays readable.

The sample is the directory of one node on the library's Raft, with the files ``/small`` and ``/large``.
"""

import shutil
from pathlib import Path

import pytest

import gostore as gs


@pytest.mark.processes
def test_a_store_on_a_log_starts_from_version_1(tmp_path: Path) -> None:
    shutil.copytree(Path(__file__).parent / "log_v1", tmp_path / "cluster")
    with gs.launch(path=tmp_path / "cluster", policies={"replication": gs.algorithms.Raft}) as cluster:
        cluster.wait_settled_sync()
        assert cluster.fs.read_sync("/small") == b"small"
        assert cluster.fs.read_sync("/large") == b"large" * 100
