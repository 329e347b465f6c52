"""The store on dask workers on loopback. ``tests/hosts/test_store_on_machines.py`` has separate machines."""

from __future__ import annotations

import asyncio
import logging
import sys
import time
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import fsspec
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError, NotSupported
from gostore.common.events import Event
from gostore.common.system.notices import NOTICE_MARK
from gostore.launch import process_table
from gostore.launch.machine_clock import ClockEstimator
from gostore.launch.workers import software, store, store_pool
from gostore.launch.workers.dask_client import DaskClient, Worker
from gostore.launch.workers.store_node import ShiftedClock
from gostore.store.client import cluster_file, connection
from gostore.store.recovery.removed_marker import mark_left
from gostore.store.ring import SpreadRing
from tests.faults.test_graceful_stop import stop_and_restart
from tests.support.dask_clusters import in_process_cluster, local_cluster

from .test_workers import WAIT_S, data_directories, leaves_nothing, wait_for

__all__ = ["leaves_nothing"]

distributed = pytest.importorskip("distributed")

pytestmark = [pytest.mark.processes, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    with (
        in_process_cluster(3, local_directory=tmp_path_factory.mktemp("dask")) as cluster,
        distributed.Client(cluster, set_as_default=False) as connected,
    ):
        yield connected


@pytest.fixture
def plan(client, monkeypatch):
    """``plan(["a:1", "b:1"], 3)`` returns a store that is not started, on workers with these addresses."""
    planned = []

    def launch(addresses, *args, **options):
        async def workers(_):
            return [Worker(f"tcp://{address}", f"w{number}") for number, address in enumerate(addresses)]

        monkeypatch.setattr(DaskClient, "workers", workers)
        monkeypatch.setattr(DaskClient, "unencrypted_hop", lambda *_: "")
        monkeypatch.setattr(DaskClient, "run", None)  # These workers do not exist.
        planned.append(gs.launch(*args, on=client, **options))
        return planned[-1]

    yield launch
    for cluster in planned:
        cluster.stop_sync()


def directory_of(client, node: str) -> Path:
    (directory,) = [root / node for root in data_directories(client) if (root / node).exists()]
    return directory


def zones_of_members(cluster, node: str) -> dict[str, str]:
    members = cluster.call_sync(node, "admin", "status")["members"]
    return {name: member["zone"] for name, member in members.items() if member["state"] != "left"}


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        ({"host": "127.0.0.1"}, "dask worker --host"),
        ({"advertise": "somewhere"}, "dask worker --host"),
        ({"on": "tcp://127.0.0.1:8786"}, "expected a dask.distributed.Client"),
        ({"workers": {"n9": 0}}, "'n9' names no node"),
        ({"zones": 7}, "zones = 7"),
    ],
)
def test_arguments_that_cannot_work_are_refused_by_the_call(client, arguments, says):
    with pytest.raises(ConfigError, match=says):
        gs.launch(3, **{"on": client, **arguments})


@pytest.mark.parametrize(
    ("addresses", "options", "zones", "notice"),
    [
        (["a:1", "a:2", "b:1", "c:1"], {}, "a b c a", ""),
        (["a:1", "a:2", "a:3"], {}, "w0 w1 w2 w0", ""),
        (["a:1", "a:2", "b:1"], {}, "a b a b", "2 machines"),
        (["a:1"], {}, "w0 w0 w0 w0", "1 worker,"),
        (["a:1", "a:2", "b:1"], {"workers": "a"}, "w0 w1 w0 w1", "2 workers"),
        (["a:1", "b:1", "c:1"], {"zones": 4}, "z1 z2 z3 z4", ""),
    ],
)
def test_a_machine_is_a_zone_and_too_few_get_one_notice(plan, capsys, addresses, options, zones, notice):
    assert list(plan(addresses, 4, **options).zones.values()) == zones.split()
    errors = capsys.readouterr().err
    assert errors.count(NOTICE_MARK) == bool(notice)
    assert notice in errors


@pytest.mark.parametrize(
    ("address", "settings", "profile"),
    [("127.0.0.1:1", {}, "fast"), ("a:1", {}, "lan"), ("a:1", {"cls": {"profile": "fast"}}, "fast")],
)
def test_failure_detection_suits_the_network_unless_the_user_chooses(plan, address, settings, profile):
    assert plan([address], 1, **settings)._config("n1", ()).cls.profile == profile


def test_the_workers_need_the_stores_source_and_the_users_imports():
    needed = software.store_requirements(["import json, networkx\n"], ["shop.services:Cart"])
    assert [name for _, name in needed] == ["Python", "GoStore", "shop.services", "networkx"]
    of_protocols = software.Requirement("gostore", "GoStore")
    assert len(set(software.describe([needed[1], of_protocols]).values())) == 2


@pytest.mark.parametrize("ahead_s", [0.0, 5000.0, -5000.0])
def test_a_wall_clock_is_shifted_only_if_it_differs(ahead_s):
    async def call(_):
        return time.time() + ahead_s

    offset_s = asyncio.run(store_pool._measure_wall_offset(SimpleNamespace(call=call)))
    assert offset_s == pytest.approx(-ahead_s, rel=0.01, abs=0)


def test_events_of_another_machine_get_the_notebooks_time_and_none_is_in_the_future(plan):
    cluster = plan(["a:1"], 1)

    async def deliver():
        now_s = asyncio.get_running_loop().time()
        link = Mock(clock=ClockEstimator())
        link.clock.add(now_s - 10, 9000.0, now_s - 10)
        cluster._pool.node_links["n1"] = link
        events = [
            Event("n1", seq, "note", seq, time_s, data={"text": ""}) for seq, time_s in [(1, 9001.0), (2, 9900.0)]
        ]
        cluster._event_sink()("main", "n1", 1, 0, 2, 0, [event.to_wire() for event in events])
        return now_s, asyncio.get_running_loop().time()

    before_s, after_s = asyncio.run(deliver())
    first, second = cluster.events
    assert first.time_s == pytest.approx(before_s - 9)
    assert before_s <= second.time_s <= after_s


def test_a_store_outlasts_a_failed_plugin_and_stops_without_its_scheduler(capsys, monkeypatch):
    with in_process_cluster(1) as workers, distributed.Client(workers, set_as_default=False) as own:
        monkeypatch.setattr(store_pool, "_record_plugin", lambda *_: "not a plugin")
        with gs.launch(1, on=own, timeout_s=WAIT_S) as cluster:
            assert "dask tasks may not reach the store" in capsys.readouterr().err
            cluster.fs.write_sync("/a", b"1")
            monkeypatch.setattr(own, "unregister_worker_plugin", Mock(side_effect=AttributeError("no scheduler")))
        assert not cluster.path.exists()


def test_workers_with_the_same_names_get_the_same_nodes_whatever_their_ports(client, monkeypatch):
    async def identity(*_):
        return {"workers": {f"tcp://a:{port}": {"name": name} for port, name in [(1, 10), (2, 9), (3, 0)]}}

    monkeypatch.setattr(DaskClient, "_call", identity)
    assert [worker.name for worker in asyncio.run(DaskClient(client).workers())] == ["0", "9", "10"]


def serve():
    pass


def test_a_task_reaches_the_store_without_its_directory_or_a_visible_secret(client, caplog):
    secret = "a-secret-that-nobody-may-see"
    caplog.set_level(logging.DEBUG, "distributed")  # dask then prints every message that it relays
    logging.getLogger("distributed").addHandler(caplog.handler)
    try:
        with gs.launch(1, on=client, secret=secret, timeout_s=WAIT_S) as cluster:
            assert list(cluster._has_own_clock.values()) == [False], "the start has found that the clock is shared"
            cluster.fs.write_sync("/a", b"1")
            at = cluster.fs.at
            (cluster.path / "cluster.json").unlink()  # These workers share this machine's disk.
            assert cluster_file.shared_record(f"/elsewhere/{cluster.path.name}") is None
            client.run(serve)

            def read():
                with gs.connect(at) as connected, fsspec.open("gostore://a", at=at) as file:
                    return connected.fs.read_sync("/a"), file.read()

            assert client.submit(read).result() == (b"1", b"1")
    finally:
        logging.getLogger("distributed").removeHandler(caplog.handler)
    assert cluster.path.name in caplog.text
    assert secret not in caplog.text
    # Only the first call is logged. A line for each poll would fill the stderr of an SSHCluster's worker.
    calls = [record.args[0] for record in set(caplog.records) if "Run out-of-band" in record.getMessage()]
    assert calls.count("gostore_agent_call") <= 1
    assert calls.count("serve") == 3
    assert cluster_file.SHARED_RECORDS == {}
    with pytest.raises(ConfigError, match=r"no cluster\.json|secret is missing"):
        fsspec.filesystem("gostore", at=at).cat("/a")


@pytest.mark.slow
def test_nodes_join_move_and_leave_with_the_zones_of_their_workers(client):
    with gs.launch(3, on=client, workers={"n1": 0, "n2": 1, "n3": 2}, timeout_s=WAIT_S) as cluster:
        cluster.fs.write_sync("/a", bytes(70_000))
        for settings, says in [
            ({"zone": "9"}, "can be"),
            ({"zone": "1", "worker": 2}, "can be 2;"),
            ({"host": "::1"}, "--host"),
        ]:
            with pytest.raises(ConfigError, match=says):
                cluster.add_node_sync(**settings)
        cluster.add_node_sync(zone="1")
        cluster.replace_node_sync("n1", 2)
        cluster.wait_settled_sync(WAIT_S)
        assert cluster.zones == zones_of_members(cluster, "n2") == {"n1": "2", "n2": "1", "n3": "2", "n4": "1"}
        assert cluster.workers["n1"] == cluster.workers["n3"] != cluster.workers["n4"] == cluster.workers["n2"]
        cluster.remove_node_sync("n2")
        assert cluster.fs.read_sync("/a") == bytes(70_000)
        assert list(cluster_file.shared_record(cluster.path)["nodes"]) == ["n1", "n3", "n4"]
        assert cluster.node_failures() == []
        with pytest.raises(NotSupported, match="on its machine"):
            cluster.faults.corrupt_sync("n1", "wal")


@pytest.mark.slow
def test_a_node_on_a_worker_stops_gracefully_and_restarts(client):
    with gs.launch(3, on=client, timeout_s=WAIT_S) as cluster:
        stop_and_restart(cluster)


@pytest.mark.slow
def test_nodes_that_are_added_at_once_get_different_workers(client):
    async def add_two(cluster):
        await asyncio.gather(cluster.add_node(), cluster.add_node())

    with gs.launch(1, on=client, timeout_s=WAIT_S) as cluster:
        asyncio.run(add_two(cluster))
        assert sorted(zones_of_members(cluster, "n1").values()) == ["0", "1", "2"]


@pytest.mark.slow
def test_given_zones_stay_when_a_node_moves(client):
    with gs.launch(3, on=client, zones=["a", "b", "c"], timeout_s=WAIT_S) as cluster:
        cluster.replace_node_sync(["n1"], cluster.workers["n2"])
        assert cluster.workers["n1"] == cluster.workers["n2"]
        cluster.add_node_sync(zone="d")
        cluster.install_sync("placement", SpreadRing)
        assert zones_of_members(cluster, "n1") == {"n1": "a", "n2": "b", "n3": "c", "n4": "d"}


@pytest.mark.slow
def test_remove_node_keeps_the_last_copy_on_a_workers_disk(client):
    with gs.launch(3, on=client, ring={"replicas": 1}, db={"shards": 1}, timeout_s=WAIT_S) as cluster:
        for number in range(50):
            content = bytes([number]) * 70_000
            cluster.fs.write_sync("/a", content)
            place = cluster.locate_file_sync("/a")
            if (holders := place["chunks"][0]["held"]) != place["holders"]:
                break
        (holder,) = holders
        cluster.faults.kill_sync(holder)
        cluster.wait_state_sync(holder, "offline", WAIT_S)
        with pytest.raises(BadRequest, match="may have the last copies of /a"):
            cluster.remove_node_sync(holder)
        cluster.faults.restart_sync(holder)
        cluster.wait_settled_sync(WAIT_S)
        assert cluster.fs.read_sync("/a") == content


@pytest.mark.slow
def test_a_node_that_has_left_but_not_yet_exited_does_not_restart(client):
    async def restart_during_removal(cluster):
        async with cluster._removals["n1"]:
            await cluster.faults.restart("n1")

    with gs.launch(1, on=client, timeout_s=WAIT_S) as cluster:
        mark_left(directory_of(client, "n1"))
        with pytest.raises(BadRequest, match="n1 was removed"):
            asyncio.run(restart_during_removal(cluster))


@pytest.mark.slow
@pytest.mark.parametrize("ahead_s", [50.0, 5000.0, -5000.0])
def test_a_client_with_a_skewed_clock_changes_no_order_of_writes(client, monkeypatch, ahead_s):
    with gs.launch(1, on=client, timeout_s=WAIT_S) as cluster:
        cluster.db.create_container_sync("c")
        monkeypatch.setattr(connection, "RealClock", lambda: ShiftedClock(ahead_s))
        with gs.connect(cluster) as skewed:
            for number, writer in enumerate([cluster, skewed, cluster, skewed]):
                writer.db.set_sync("c", "key", number)
                writer.fs.write_sync("/a", bytes([number]))
                for reader in (cluster, skewed):
                    assert reader.db.get_sync("c", "key") == number
                    assert reader.fs.read_sync("/a") == bytes([number])


@pytest.mark.slow
def test_the_end_of_a_node_is_explained_by_its_workers_directory(client):
    with gs.launch(3, on=client, timeout_s=WAIT_S) as cluster:
        directory = directory_of(client, "n3")
        directory.rename(directory.with_name("moved"))
        cluster.fs.write_sync("/a", bytes(70_000))  # n3 notices the loss when it stores the chunk.
        wait_for(lambda: cluster.state_of("n3") == "crashed")
        assert f"its data directory {directory} was moved or deleted" in cluster.why_ended("n3")
        cluster.faults.restart_sync("n3")
        cluster.wait_settled_sync(WAIT_S)
        with gs.connect(cluster) as other:
            other.admin.remove_sync("n2")
        wait_for(lambda: not cluster.process_state("n2").alive)
        assert cluster.state_of("n2") == "stopped"


@gs.service("fatal")
class Fatal:
    def __init__(self, node):
        if sys.modules.get("pytest") is None:  # only on a node
            sys.modules["os"]._exit(3)

    @gs.remote
    async def nothing(self):
        pass


@pytest.mark.slow
def test_a_failed_start_names_the_machine_and_the_cause(client, monkeypatch):
    monkeypatch.setattr(process_table, "FULL_DISK_BYTES", 1 << 62)
    cluster = gs.launch(1, on=client, workers=1, services=[Fatal], timeout_s=WAIT_S)
    with pytest.raises(ConfigError, match="n1 did not start: it ended with status 3") as caught:
        cluster.start_sync()
    assert f"n1 is on the worker {cluster.workers['n1']}" in str(caught.value)
    assert f"the disk of {Path(client.cluster.workers[1].local_directory).parent}" in str(caught.value)


@pytest.mark.slow
def test_a_class_is_not_installed_if_a_worker_lacks_its_import(client, monkeypatch):
    with gs.launch(1, on=client, timeout_s=WAIT_S) as cluster:
        differing = [software.Requirement("module", "xxhash")]
        descriptions = iter(["version 1", software.MISSING])
        monkeypatch.setattr(store, "store_requirements", lambda *_: differing)
        monkeypatch.setattr(software, "describe", lambda needed: dict.fromkeys(needed, next(descriptions)))
        with pytest.raises(ConfigError, match=r"the worker tcp://.*xxhash differs \(there: missing"):
            cluster.install_sync("placement", SpreadRing)


def count_keys(at: str) -> int:
    assert cluster_file.shared_record(at) is not None
    with gs.connect(at) as connected:
        return len(connected.db.scan_sync("c"))


@pytest.mark.slow
def test_a_dead_workers_nodes_are_restarted_replaced_or_removed_and_a_late_worker_can_connect():
    with (
        local_cluster(3) as workers,
        distributed.Client(workers, set_as_default=False) as client,
        gs.launch(6, on=client, timeout_s=WAIT_S) as cluster,
    ):
        cluster.db.create_container_sync("c")
        for key in range(32):
            cluster.db.set_sync("c", str(key), key)
        before = set(cluster.workers.values())
        first, second = cluster.nodes_in(cluster.zones["n1"])
        client.restart_workers([cluster.workers[first]])
        wait_for(lambda: cluster.state_of(second) == "killed")
        cluster.wait_settled_sync(WAIT_S)
        board = cluster.view(["ring"])
        board.refresh()
        assert "faults.restart" in str(board.picture["story"])
        board.close()
        (late,) = set(client.nthreads()) - before
        at = cluster.fs.at
        assert client.submit(count_keys, at, workers=[late]).result() == 32
        cluster.replace_node_sync(first)
        assert cluster.workers[first] == late
        cluster.faults.restart_sync(second)
        assert cluster.workers[second] == late
        cluster.remove_node_sync(second)
        assert client.submit(count_keys, at, pure=False).result() == 32
