"""Zones on real processes: their loss, the command line, a connected client, recovery, backups and the classroom."""

import asyncio
import hashlib
import json
import random
import subprocess
import sys
from contextlib import suppress

import psutil
import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli.cluster import recover
from gostore.cli.status import status
from gostore.common.errors import BadRequest, ConfigError

pytestmark = pytest.mark.processes

ONE_SHARD = {"db": {"shards": 1}}
FILES = {f"/file{number}": random.Random(number).randbytes(9000) for number in range(10)}


def fill(cluster):
    cluster.db.create_container_sync("table")
    cluster.db.set_sync("table", "key", 1)
    for path, content in FILES.items():
        cluster.fs.write_sync(path, content)
    cluster.wait_settled_sync()


def assert_one_copy_in_each_zone(cluster):
    cluster.wait_settled_sync()
    for path, content in FILES.items():
        copies = cluster.path.glob(f"*/blobs/*/{hashlib.sha256(content).hexdigest()}")
        holders = [copy.relative_to(cluster.path).parts[0] for copy in copies if copy.read_bytes() == content]
        assert sorted(cluster.zones[name] for name in holders) == sorted(set(cluster.zones.values()))
        assert cluster.fs.read_sync(path) == content
    assert cluster.db.get_sync("table", "key") == 1


@pytest.mark.slow
def test_each_zone_in_turn_loses_its_disks_under_load():
    with gs.launch(6, zones=3, db={"shards": 2}) as cluster:
        fill(cluster)
        acknowledged = []
        progress = asyncio.Event()

        async def write():
            for number in range(100_000):
                with suppress(gs.Unavailable, gs.Timeout):
                    await cluster.db.set("table", f"load {number}", number)
                    acknowledged.append(number)
                    progress.set()
                await asyncio.sleep(0.05)

        async def lose_each_zone():
            writing = asyncio.ensure_future(write())
            for zone in ("z1", "z2", "z3"):
                victims = cluster.nodes_in(zone)
                await cluster.faults.lose_disk(victims)
                for name in victims:
                    assert not (cluster.path / name).exists()
                    await cluster.wait_state(name, "offline")
                progress.clear()
                await progress.wait()
                await cluster.faults.restart(victims)
                await cluster.wait_settled()
            writing.cancel()

        cluster.run(lose_each_zone())
        assert [cluster.db.get_sync("table", f"load {number}") for number in acknowledged] == acknowledged
        assert_one_copy_in_each_zone(cluster)
        assert cluster.snapshot_sync()["health"]["state"] == "healthy"


def test_all_nodes_of_a_list_get_their_signal_before_any_is_awaited(monkeypatch):
    with gs.launch(3, zones=["a", "a", "b"], **ONE_SHARD) as cluster:
        table = cluster.process_table
        steps = []

        def record(method):
            original = getattr(table, method)
            monkeypatch.setattr(table, method, lambda *arguments: steps.append(method) or original(*arguments))

        for method in ("collect_events", "signal", "wait_ended"):
            record(method)
        pids = [cluster.pid_of(name) for name in ("n1", "n2")]
        for fault in ("pause", "restart", "kill"):
            steps.clear()
            getattr(cluster.faults, f"{fault}_sync")(cluster.nodes_in("a"))
            assert steps[:3] == ["collect_events", "signal", "signal"]
        assert [str(cluster.process_state(name)) for name in cluster.nodes] == ["killed", "killed", "running"]
        assert not any(map(psutil.pid_exists, pids))


def test_a_directory_keeps_its_zones_and_clients_see_them(tmp_path):
    with gs.launch(2, zones=["a", "b"], path=tmp_path, **ONE_SHARD) as cluster:
        cluster.add_node_sync()
    with pytest.raises(ConfigError, match="n1 was created in the zone 'a', and cannot move to 'z1'"):
        gs.launch(path=tmp_path, zones=2)
    with gs.launch(path=tmp_path, zones=["a", "b"]) as cluster, gs.connect(cluster) as client:
        cluster.wait_settled_sync()
        assert client.zones == cluster.zones == {"n1": "a", "n2": "b", "n3": "a"}
        assert sorted(client.nodes_in("a")) == ["n1", "n3"]
        assert {node["name"]: node["zone"] for node in client.snapshot_sync()["nodes"]} == cluster.zones
        shown = CliRunner().invoke(status, ["--at", str(tmp_path), "--json"])
    assert shown.exit_code == 0
    report = json.loads(shown.stdout.splitlines()[-1])
    assert report["health"]["vital_zones"] == {"a": {"masters": True, "shards": [0]}}
    assert "the loss of zone a would stop the membership and shard 0" in report["notes"][0]


@pytest.mark.slow
def test_gostore_add_needs_a_zone_and_status_shows_it(tmp_path):
    with gs.launch(2, zones=2, path=tmp_path / "cluster", **ONE_SHARD) as cluster, gs.connect(cluster) as client:
        command = [sys.executable, "-m", "gostore", "add", "n3", "--at", "cluster"]
        refused = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert refused.returncode != 0
        assert "start n3 with --zone" in refused.stderr
        with subprocess.Popen([*command, "--zone", "rack-3"], cwd=tmp_path, stdout=subprocess.DEVNULL) as node:
            try:
                joined = ("n3", "online")
                cluster.events.wait_for_sync(
                    "member", where=lambda event: (event.data["member"], event.data["state"]) == joined, timeout_s=300
                )
                assert client.nodes_in("rack-3") == ["n3"]
                assert "rack-3" in CliRunner().invoke(status, ["--at", str(cluster.path)]).output
            finally:
                node.kill()


@pytest.mark.slow
def test_recover_keeps_the_zone_that_survives(tmp_path):
    with gs.launch(3, zones=["a", "b", "c"], path=tmp_path, **ONE_SHARD) as cluster:
        fill(cluster)
        cluster.faults.lose_disk_sync(["n1", "n2"])
    arguments = ["--at", str(tmp_path), "--lost", "n1", "--lost", "n2", "--unsafe-accept-lost-writes"]
    result = CliRunner().invoke(recover, arguments)
    assert result.exit_code == 0, result.output
    with gs.launch(path=tmp_path) as cluster:
        assert cluster.zones == {"n3": "c"}
        for number, zone in enumerate("abb", 4):
            cluster.add_node_sync(f"n{number}", zone=zone)
        assert_one_copy_in_each_zone(cluster)
        assert cluster.snapshot_sync()["health"]["vital_zones"] == {}


@pytest.mark.slow
@pytest.mark.parametrize(("source", "target"), [(None, 3), (3, None)])
def test_a_backup_moves_the_data_between_clusters_with_and_without_zones(tmp_path, source, target):
    with gs.launch(3, zones=source, **ONE_SHARD) as cluster:
        fill(cluster)
        cluster.db.backup_sync(tmp_path / "all.gsb")
        cluster.fs.sync_down_sync("/", tmp_path / "files")
    with gs.launch(4, zones=target, **ONE_SHARD) as cluster:
        cluster.db.restore_sync(tmp_path / "all.gsb")
        cluster.fs.sync_up_sync(tmp_path / "files", "/")
        assert cluster.db.get_sync("table", "key") == 1
        assert {path: cluster.fs.read_sync(path) for path in FILES} == FILES
        if target:
            assert_one_copy_in_each_zone(cluster)


@pytest.mark.slow
def test_a_student_joins_one_of_the_zones_of_a_classroom():
    room = gs.classroom(zones=["left", "middle", "right"], shards=1)
    try:
        with pytest.raises(BadRequest, match="left, middle, right"):
            gs.join(room.code, "anna", zone="roof")
        with gs.join(room.code, "anna", zone="right") as anna, gs.join(room.code, "ben") as ben:
            assert ben.zones["ben"] == "left"
            with pytest.raises(BadRequest, match="has joined already"):
                gs.join(room.code, "anna", zone="left")
            room.wait_settled_sync()
            assert sorted(room.nodes_in("right")) == ["anna", "n3"]
            for _, _, owners in anna.snapshot_sync()["arcs"]:
                assert len({room.zones[name] for name in owners}) == 3
            room.faults.kill_sync(["n1", "n2"])
            assert [str(room.process_state(name)) for name in ("n1", "n2")] == ["killed", "killed"]
    finally:
        room.stop_sync()
