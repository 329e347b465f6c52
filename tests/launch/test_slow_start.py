"""The time limit for the start of a cluster also covers the creation of the nodes' protocol objects."""

import pytest

import gostore as gs
from gostore.launch import protocol_cluster


class Idle:
    def on_request(self, request):
        return "ready"


@pytest.mark.processes
def test_a_protocol_has_as_long_to_begin_as_its_cluster_has_to_start(monkeypatch):
    monkeypatch.setattr(protocol_cluster, "BEGIN_TIMEOUT_S", 1e-9)  # less than any node needs
    with gs.launch(Idle, 1, timeout_s=120.0) as cluster:
        assert cluster.ask_sync("n1", "state") == "ready"
