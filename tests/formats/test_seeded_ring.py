"""A stored cluster with ``ring.seed`` keeps its ring and its data.

The sample has one node, ``ring={"seed": 5, "replicas": 1, "tokens_per_node": 2}``, one file and one object.
"""

import shutil
from pathlib import Path

import pytest

import gostore as gs

OWNERS = "2121221212121121211121112212222111211211"
"""Which of two nodes owns each of the keys "0" to "39" in version 1. The standard ring differs."""


@pytest.mark.processes
def test_a_cluster_with_a_seeded_ring_starts_from_version_1(tmp_path: Path) -> None:
    shutil.copytree(Path(__file__).parent / "seeded_ring_v1", tmp_path / "cluster")
    with gs.launch(path=tmp_path / "cluster") as cluster:
        cluster.add_node_sync(ring={"seed": None})  # It can learn the seed only from the stored view.
        cluster.wait_settled_sync()
        for key, owner in enumerate(OWNERS):
            assert cluster.locate_sync(str(key))["owners"] == [f"n{owner}"]
        assert cluster.fs.read_sync("/large") == b"large" * 2000
        assert cluster.db.get_sync("t", "k") == 1
