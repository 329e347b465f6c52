"""A store that was saved with classes and parameters opens with them. ``write_mechanisms_v1.py`` has the classes."""

import shutil
from pathlib import Path

import pytest

import gostore as gs
from tests.support.mechanisms import FixedTimeout

STORED = {"detector": "Timeout", "gossip": "FirstPeers", "repair": "Pauses", "reads": "Refuses"}


@pytest.mark.processes
def test_a_store_opens_with_its_classes_and_parameters_until_they_are_replaced(tmp_path):
    path = shutil.copytree(Path(__file__).with_name("mechanisms_v1"), tmp_path / "cluster")
    with gs.launch(path=path) as cluster:
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        snapshot = cluster.snapshot_sync()
        assert (snapshot["mechanisms"], snapshot["replication"]) == (STORED, "Tuned")
        assert cluster.fs.read_sync("/large", via="n2") == b"large" * 2000
        assert cluster.db.get_sync("t", "k") == 1
        assert cluster.call_sync("n2", "greeter", "greet") == "hi"
        ring = gs.HashRing({"n1": 1.0, "n2": 1.0}, 3, 2, seed=5)
        assert all(cluster.locate_sync(key)["owners"] == list(ring.owners(key.encode())) for key in "abcdefgh")
        cluster.wait_settled_sync()
        with pytest.raises(gs.PolicyError, match="ValueError: stored parameters"):
            cluster.db.get_sync("t", "k", consistency="stale")
        with gs.connect(path) as client:  # It runs no class of the cluster.
            assert [client.db.get_sync("t", "k", consistency="stale") for _ in range(20)] == [1] * 20
    with gs.launch(path=path, policies={"detector": gs.role(FixedTimeout, timeout_s=20), "reads": None}):
        pass
    with gs.launch(path=path) as cluster:
        assert cluster.snapshot_sync()["mechanisms"] == {
            "detector": "FixedTimeout",
            "gossip": "FirstPeers",
            "repair": "Pauses",
        }
        assert cluster.db.get_sync("t", "k") == 1
