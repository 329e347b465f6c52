"""The health counts every configuration of voters in force, and says ``lost`` exactly when the disks are gone."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

import gostore as gs
from gostore.store.api.health import ReplicaReport, shard_health
from gostore.store.client.status.zone_risks import find_vital_zones
from gostore.viz.status.headline import story_of
from gostore.viz.status.state import moment_of

NODES = ("n1", "n2", "n3")


@pytest.mark.parametrize(
    ("outgoing", "answering", "state"),
    [
        (("n1", "n2", "n3"), NODES, "healthy"),
        (("n1#old", "n2", "n3"), NODES, "under-replicated"),
        (("n1#old", "n2", "n3"), ("n1", "n3"), "unreachable"),
        (("n1#old", "n2#old", "n3"), NODES, "lost"),
    ],
)
def test_a_change_of_voters_needs_the_outgoing_majority(
    outgoing: tuple[str, ...], answering: tuple[str, ...], state: str
) -> None:
    reports = {name: ReplicaReport(name == "n3", 1, 1, NODES, 2, (), outgoing) for name in answering}
    away = [name for name in NODES if name not in answering]
    assert shard_health(reports, 3, members=NODES, away=away, leaderless=False)["state"] == state


def test_a_zone_is_vital_if_the_outgoing_masters_need_it() -> None:
    masters = {"voters": NODES, "outgoing": ("n1#old", "n2", "n3")}
    zones = {name: f"z{name[1]}" for name in NODES}
    assert sorted(find_vital_zones(zones, NODES, masters, [])) == ["z2", "z3"]


@pytest.mark.slow_except("0")
@pytest.mark.parametrize("seed", range(3))
def test_any_zone_may_be_lost_as_soon_as_the_health_says_so(seed: int) -> None:
    with gs.simulate(3, seed=seed, zones=3, latency=0.03, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("shop")
        cluster.db.set_sync("shop", "key", 1)
        cluster.wait_settled_sync()
        cluster.faults.lose_disk_sync("n1")
        cluster.faults.restart_sync("n1")
        while (health := cluster.snapshot_sync()["health"])["state"] != "healthy" or health["vital_zones"]:
            assert cluster.time_s < 60
            cluster.sleep_sync(0.01)
        cluster.faults.lose_disk_sync(f"n{2 + seed % 2}")
        cluster.faults.restart_sync(f"n{2 + seed % 2}")
        cluster.wait_settled_sync()
        assert cluster.db.scan_sync("shop") == [("key", 1)]


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("victims", [["n1", "n2"], list(NODES)])
def test_a_store_without_most_disks_is_lost(victims: list[str], restarts: bool) -> None:
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.wait_settled_sync()
        cluster.faults.kill_sync(victims)
        assert cluster.snapshot_sync()["health"]["state"] in ("unreachable", "unknown")
        cluster.faults.lose_disk_sync(victims)
        if restarts:
            with suppress(gs.Timeout):
                cluster.faults.restart_sync(victims)
        snapshot = cluster.snapshot_sync()
        assert snapshot["health"]["state"] == "lost"
        story = story_of(moment_of(snapshot))
        assert "disks" in story["head"]
        assert "backup" in story["more"]
        assert "wait" not in story["more"]
        with pytest.raises(gs.Timeout, match=r"shards 0-1 of 2 .*disks that are lost.*restore a backup"):
            cluster.wait_settled_sync(timeout_s=2)
        if restarts:
            assert {cluster.state_of(name) for name in victims} == {"joining"}
            assert {node["state"] for node in snapshot["nodes"] if node["name"] in victims} == {"joining"}


def test_one_lost_disk_is_no_loss_and_is_forgotten_with_its_replacement() -> None:
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.wait_settled_sync()
        for name in NODES:
            cluster.faults.lose_disk_sync(name)
            assert cluster.snapshot_sync()["health"]["state"] != "lost"
            cluster.faults.restart_sync(name)
            cluster.wait_settled_sync()
            assert cluster.state_of(name) == "online"
        assert cluster.snapshot_sync()["health"]["state"] == "healthy"


def test_the_list_of_lost_files_is_never_silently_short() -> None:
    with gs.simulate(9, seed=1, db={"shards": 1}) as cluster:
        masters = set(cluster.call_sync("n1", "admin", "status")["voting"]["voters"])
        for number in range(40):  # Find a chunk whose loss stops neither the shard nor the masters.
            cluster.fs.write_sync("/thesis", random.Random(number).randbytes(20_000))
            place = cluster.locate_file_sync("/thesis")
            owners = place["chunks"][0]["owners"]
            if not set(owners) & set(place["owners"]) and len(masters.intersection(owners)) < 3:
                break
        cluster.wait_settled_sync()
        cluster.faults.kill_sync(owners)
        for name in owners:
            cluster.wait_state_sync(name, "offline")
        with pytest.raises(gs.Unavailable, match="away=True"):
            cluster.fs.lost_sync()
        assert [file["path"] for file in cluster.fs.lost_sync(away=True)] == ["/thesis"]
