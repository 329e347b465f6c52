"""Damage in the last batch of a log: it is reported, and ``storage.marker_before_ack`` keeps it from losing a write."""

from contextlib import suppress

import pytest

import gostore as gs
from gostore.config import StorageConfig, read_settings
from gostore.core.errors import Corrupt
from tests.support.damaged_logs import LOG, cost_of_a_write, flip_a_bit, simulate
from tests.support.seeds import then_sweep

DROPPED = "dropped the last"


@pytest.mark.parametrize("seed", then_sweep(range(6), 300))
def test_with_the_marker_no_write_is_lost_and_the_damaged_node_names_the_remedy(seed):
    outcome = flip_a_bit(seed, is_protected=True)
    assert not outcome.is_lost
    assert "is damaged" in outcome.refusal
    assert "join again with an empty one" in outcome.refusal
    assert outcome.health == "healthy"


@pytest.mark.parametrize("seed", then_sweep(range(4), 300))
def test_without_the_marker_the_node_refuses_to_start_or_says_what_it_has_dropped(seed):
    outcome = flip_a_bit(seed, is_protected=False)
    assert bool(outcome.refusal) != (DROPPED in outcome.text_log)
    assert not (outcome.refusal and outcome.is_lost)


def test_a_restart_with_an_intact_log_reports_nothing():
    with simulate(1, is_protected=False) as cluster:
        cluster.faults.restart_sync("n1")
        assert DROPPED not in cluster.nodes["n1"].logs(200)


@pytest.mark.parametrize("is_recovered", [False, True])
def test_damage_is_detected_after_a_power_cut_as_soon_as_a_record_counts_as_durable(kit, is_recovered):
    """That includes a record without a marker that recovery has found, which a node acknowledges without a write."""
    protected = StorageConfig(marker_before_ack=True)

    async def damage_and_open(disk):
        async with kit.wal(disk, StorageConfig() if is_recovered else protected) as wal:
            wal.append(1, 1, 1, b"acknowledged")
            await wal.sync()
        if is_recovered:
            async with kit.wal(disk, protected):
                pass
        disk.power_cut()
        disk.corrupt(LOG, disk.read_bytes(LOG).index(b"acknowledged"))
        async with kit.wal(disk, protected):
            pass

    for seed in range(20):
        with pytest.raises(Corrupt):
            kit.run(damage_and_open(kit.disk(seed)))


def test_a_power_cut_within_a_write_is_never_taken_for_damage(kit):
    protected = StorageConfig(marker_before_ack=True)

    async def crash_and_open(seed, crash_at):
        disk = kit.disk(seed)
        acknowledged = 0
        with suppress(kit.Crash, gs.Unavailable):
            async with kit.wal(kit.CrashingDisk(disk, crash_at), protected) as wal:
                for index in range(1, 10):
                    wal.append(1, 1, index, b"entry" * 300)
                    await wal.sync()
                    acknowledged = index
        async with kit.wal(disk, protected) as wal:
            assert acknowledged <= wal.last_index(1) <= acknowledged + 1
        return acknowledged

    reached = {kit.run(crash_and_open(seed, crash_at)) for seed in range(5) for crash_at in range(40)}
    assert reached >= {0, 1, 2}


def test_the_marker_costs_a_second_sync():
    syncs, latency_s = cost_of_a_write(is_protected=False, writes=20)
    protected_syncs, protected_latency_s = cost_of_a_write(is_protected=True, writes=20)
    assert protected_syncs == pytest.approx(2 * syncs, rel=0.1)
    assert latency_s < protected_latency_s < 2 * latency_s


def test_the_setting_is_read_from_text():
    assert read_settings(["storage.marker_before_ack=true"]) == {"storage": {"marker_before_ack": True}}
    assert read_settings(["storage.marker_before_ack=False"]) == {"storage": {"marker_before_ack": False}}
    with pytest.raises(gs.ConfigError, match="expected true or false"):
        read_settings(["storage.marker_before_ack=maybe"])
