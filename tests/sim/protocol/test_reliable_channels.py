"""Reliable channels in a simulation, under faults that overlap."""

import pytest

import gostore as gs


@pytest.mark.parametrize("loss", [0.1, 0.13, 0.15])
def test_a_partition_of_a_lossy_link_only_delays_reliable_messages(loss):
    """Random faults overlap in this way. The two probabilities may add up to just below 1."""
    with gs.simulate(gs.algorithms.DirectLinks, 2) as cluster:
        cluster.faults.loss_sync(loss)
        cluster.faults.partition_sync(["n1"])
        cluster.ask_sync("n1", "send", "n2", "a")
        cluster.sleep_sync(1)
        assert cluster.delivered("n2") == []
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        assert cluster.delivered("n2") == [("n1", "a")]
