"""A node whose log has lost synced records is stopped by the peers that know, and no other node ever is."""

import asyncio
import random
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

import gostore as gs
from gostore.sim.machines.disk import SimDisk
from gostore.store.raft import log_witness

SAMPLE = Path(__file__).parents[2] / "formats" / "peer_logs_v1"


@contextmanager
def store_with_a_key(seed=1):
    with gs.simulate(3, seed=seed, hashed=False, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.db.set_sync("c", "k", "old")
        cluster.sleep_sync(2)
        yield cluster


def back_up(cluster, name):
    """Return a function that rolls the node's whole disk back to its present state."""
    disk, backup = cluster.sim.node(name).disk, SimDisk(random.Random(0))
    backup.copy(disk)
    return lambda: disk.copy(backup)


def note_end_of_log(cluster, name):
    """Return a function that cuts off what the node appends to its log from now on."""
    disk = cluster.sim.node(name).disk
    file_name = max(name for name in disk.files() if name.startswith("wal/"))
    size = len(disk.read_bytes(file_name))

    def cut():
        with closing(disk.open(file_name)) as file:
            file.truncate(size)

    return cut


def start(cluster, *names):
    for name in names:
        with suppress(gs.GoStoreError):  # A node may exit before it is ready, or wait for a majority.
            cluster.faults.restart_sync(name)


def reasons_for_stopping(cluster):
    return {event.node: event.data["reason"] for event in cluster.events.of_kind("node_stopping")}


@pytest.mark.parametrize("prepare_loss", [back_up, note_end_of_log])
def test_a_peer_that_has_missed_a_write_forms_no_majority_with_a_node_that_has_lost_it(prepare_loss):
    with store_with_a_key() as cluster:
        lose = prepare_loss(cluster, "n2")
        for name in ("n1", "n3"):  # Each leads for a while, or is asked for its vote, so it hears from n2.
            cluster.faults.restart_sync(name)
            cluster.db.set_sync("c", "other", name)
        cluster.faults.restart_sync("n2")
        cluster.sleep_sync(2)
        cluster.faults.kill_sync("n3")
        cluster.db.set_sync("c", "k", "new")
        cluster.faults.kill_sync(["n1", "n2"])
        lose()
        start(cluster, "n3", "n2")
        cluster.sleep_sync(10)
        assert "has lost writes that it had acknowledged to n3" in reasons_for_stopping(cluster)["n2"]
        start(cluster, "n1")
        assert cluster.db.get_sync("c", "k") == "new"


@pytest.mark.parametrize("prepare_loss", [back_up, note_end_of_log])
@pytest.mark.parametrize("seed", [1, 2])
def test_after_a_restart_of_all_nodes_the_one_that_has_lost_a_write_stays_out_until_it_is_emptied(prepare_loss, seed):
    with store_with_a_key(seed) as cluster:
        leader = cluster.locate_sync("k", container="c")["leader"]
        victim, absent = [name for name in cluster.nodes if name != leader]
        cluster.faults.kill_sync(absent)
        lose = prepare_loss(cluster, victim)
        cluster.db.set_sync("c", "k", "new")
        cluster.sleep_sync(2)
        cluster.faults.kill_sync([leader, victim])
        lose()
        start(cluster, leader, victim, absent)
        assert cluster.db.get_sync("c", "k") == "new"
        assert list(reasons_for_stopping(cluster)) == [victim]

        cluster.faults.kill_sync(leader)  # Now no peer could report the loss.
        with pytest.raises(gs.GoStoreError, match="was rolled back"):
            cluster.faults.restart_sync(victim)
        start(cluster, leader)
        cluster.faults.lose_disk_sync(victim)
        start(cluster, victim)
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("c", "k", via=victim) == "new"


def test_all_nodes_are_restored_together_by_copying_older_backups_over_their_directories():
    """The backups lack the file with the peers' positions, as those of the last release do, so a newer one remains."""
    with store_with_a_key() as cluster:
        names = list(cluster.nodes)
        cluster.faults.stop_sync(names)
        restorations = [back_up(cluster, name) for name in names]
        cluster.faults.restart_sync(names)
        cluster.db.set_sync("c", "k", "new")
        cluster.sleep_sync(2)
        cluster.faults.stop_sync(names)
        for name, restore in zip(names, restorations, strict=True):
            disk = cluster.sim.node(name).disk
            newer = disk.read_bytes(log_witness.FILE)
            restore()
            with closing(disk.open(log_witness.FILE, create=True)) as file:
                file.truncate(0)
                file.append(newer)
        for _ in range(2):
            cluster.faults.restart_sync(names)
            assert cluster.db.get_sync("c", "k") == "old"
            cluster.wait_settled_sync()
            cluster.faults.stop_sync(names)


def test_power_cuts_during_writes_stop_no_node():
    rng = random.Random(1)
    with store_with_a_key() as cluster:
        cluster.faults.slow_disk_sync(list(cluster.nodes), 0.02)
        for number in range(6):
            victims = rng.sample(list(cluster.nodes), rng.randint(1, 3))

            async def cut_while_writing(number=number, victims=victims):
                writes = [cluster.db.set("c", f"k{key}", number) for key in range(8)]
                writing = asyncio.gather(*writes, return_exceptions=True)
                await asyncio.sleep(rng.uniform(0, 0.08))
                await cluster.faults.power_cut(victims)
                await cluster.faults.restart(victims)
                await writing

            cluster.run(cut_while_writing())
            cluster.sleep_sync(rng.uniform(0, 2))
        cluster.wait_settled_sync()
        assert not reasons_for_stopping(cluster)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_the_first_format_is_read_unless_it_is_damaged(is_damaged):
    with store_with_a_key() as cluster:
        cluster.faults.kill_sync("n2")
        with closing(cluster.sim.node("n2").disk.open(log_witness.FILE)) as file:
            file.truncate(0)
            file.append(SAMPLE.read_bytes()[: -1 if is_damaged else None])
        if is_damaged:
            cluster.faults.restart_sync("n2")
            assert cluster.db.get_sync("c", "k", via="n2") == "old"
        else:
            with pytest.raises(gs.GoStoreError, match="had acknowledged to n3"):
                cluster.faults.restart_sync("n2")
