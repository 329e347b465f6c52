"""A node that returns before it is declared offline causes no repair, and a longer outage is repaired as before."""

import statistics

import pytest

from gostore.store.db.policies.quorum import Quorum
from gostore.store.ring import NodeState
from tests.support.outages import (
    POLICIES,
    copies_after_short_outages,
    fill,
    restart_during_repair,
    simulate,
    usual_repair_times_s,
)
from tests.support.seeds import then_sweep

REPAIR_TIMES_S = (0.533, 0.535, 0.847)
"""The output of ``python -m tests.support.outages 45`` for post4572. The first includes the census after the repair."""

RELEASED_OVERLAP_S = 1.34
"""The median of :func:`restart_during_repair` over 18 seeds with the release post4014."""


@pytest.mark.parametrize("seed", then_sweep(range(8), 200))
def test_short_outages_copy_no_shard_and_no_older_chunk(seed):
    """Eight consecutive seeds try each policy with an outage of one node, and of all in turn."""
    with simulate(POLICIES[seed % 4], seed) as cluster:
        chunks, values = cluster.run(copies_after_short_outages(cluster, seed, is_rolling=seed % 8 >= 4))
    assert chunks == []
    assert values == {}


def test_a_long_outage_is_repaired_promptly():
    *quantiles_s, mean_s = usual_repair_times_s(45)
    assert quantiles_s == pytest.approx(REPAIR_TIMES_S[:2], rel=0.1)
    assert mean_s < REPAIR_TIMES_S[2] + 0.3  # three standard errors of a difference of two such means


def test_a_short_outage_neither_delays_the_repair_of_a_long_one_nor_loses_data():
    times_s = []
    for seed in range(18):
        with simulate(POLICIES[seed % 3], seed) as cluster:
            times_s.append(cluster.run(restart_during_repair(cluster, seed)))
    assert statistics.median(times_s) <= 1.1 * RELEASED_OVERLAP_S


def test_a_quorum_replica_serves_until_the_node_that_it_has_replaced_is_online(monkeypatch):
    """It has its copy already, so it goes by the membership view, and the run stays that of earlier releases."""
    departures = []
    on_view = Quorum.on_view

    def watched(replica, view):
        on_view(replica, view)
        if view.in_states(NodeState.CONNECTING):
            departures.append(replica._owners != replica._group.owners(view))

    monkeypatch.setattr(Quorum, "on_view", watched)
    with simulate("quorum", 2) as cluster:
        cluster.run(fill(cluster))
        cluster.faults.kill_sync("n2")
        cluster.wait_state_sync("n2", "offline")
        cluster.wait_settled_sync()
        cluster.faults.restart_sync("n2")
        cluster.wait_settled_sync()
    assert set(departures) == {False}
