"""The fast path gives the same run as the layers that it bypasses."""

import pytest

from gostore.sim.protocol import machine as protocol_machine
from gostore.sim.protocol.direct_driver import DirectDriver
from tests.sim.protocol.busy_runs import busy_cluster, disturb


def outcome(seed, *, is_direct, **options):
    with busy_cluster(seed, **options) as cluster:
        assert isinstance(cluster.drivers()["n1"], DirectDriver) == is_direct
        in_flight = [cluster.under_way() for step, _ in enumerate(disturb(cluster)) if step % 10 == 0]
        events = [(one.node, one.seq, one.kind, one.stamp, one.time_s, one.data) for one in cluster.events]
        logs = [list(log.entries()) for _, log, _ in cluster._input_logs.logs]
        return cluster.sim.trace.sha256, cluster.totals_sync(), cluster.sim.statistics(), in_flight, events, logs


@pytest.mark.slow_except("0", "1", "2")
@pytest.mark.parametrize("seed", range(8))
def test_hash_counters_journal_and_input_logs_are_equal(seed):
    assert outcome(seed, is_direct=True) == outcome(seed, is_direct=False, trace_sink=lambda line: None)


@pytest.mark.parametrize("channels", ["lossy", "fifo"])
@pytest.mark.parametrize("draws", [3, 10_000])
def test_a_compact_generator_yields_the_same_numbers(monkeypatch, channels, draws):
    expected = outcome(2, is_direct=channels == "lossy", channels=channels)
    monkeypatch.setattr(protocol_machine, "COMPACT_FROM", 0)
    monkeypatch.setattr(protocol_machine, "FIRST_DRAWS", draws)
    assert outcome(2, is_direct=channels == "lossy", channels=channels) == expected
