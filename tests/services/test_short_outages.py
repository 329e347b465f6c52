"""A node that returns before it is declared offline causes no repair, and a longer outage is repaired as before."""

import pytest

from tests.support.outages import POLICIES, copies_after_short_outages, median_repair_times_s, simulate
from tests.support.seeds import then_sweep

RELEASED_REPAIR_TIMES_S = (1.335, 0.642)
"""What ``python -m tests.support.outages 45`` prints with the release post4014."""


@pytest.mark.parametrize("seed", then_sweep(range(8), 200))
def test_short_outages_copy_no_shard_and_no_older_chunk(seed):
    """Eight consecutive seeds try each policy with an outage of one node, and of all in turn."""
    with simulate(POLICIES[seed % 4], seed) as cluster:
        chunks, values = cluster.run(copies_after_short_outages(cluster, seed, is_rolling=seed % 8 >= 4))
    assert chunks == []
    assert values == {}


@pytest.mark.slow
def test_a_long_outage_is_repaired_as_fast_as_in_the_last_release():
    assert median_repair_times_s(45) == pytest.approx(RELEASED_REPAIR_TIMES_S, rel=0.1)
