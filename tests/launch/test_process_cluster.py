"""The process cluster, with little nodes: life, death, and what people are told."""

from __future__ import annotations

import asyncio
import errno
import gc
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from gostore.common.errors import (
    BadRequest,
    ConfigError,
    Forgotten,
    NotFound,
    NotSupported,
    PolicyError,
    Timeout,
    Unavailable,
    Unreachable,
)
from gostore.launch import cluster_plan, process_table
from gostore.launch.cluster_dir import FILES
from gostore.launch.process_cluster import ProcessCluster
from gostore.launch.supervisor_client import SupervisorClient
from gostore.store.client.nodes import ProcessState

from .conftest import GONE_TIMEOUT_S, HERE, alive, living_fork, wait_gone

pytestmark = pytest.mark.processes

Little = Callable[..., ProcessCluster]


def test_with_starts_and_stops_and_leaves_nothing(little: Little) -> None:
    cluster = little(3)
    with cluster as same:
        assert same is cluster
        pids, zygote = cluster.pids(), cluster._place.process.pid
        assert len(pids) == 3
        assert [node.state for node in cluster.nodes.values()] == ["online"] * 3
        assert 0 < cluster.ready_s < 60
    assert alive([*pids, zygote]) == []
    assert not cluster._place.root.exists()
    with pytest.raises(Unavailable, match="the cluster is not running"):
        cluster.statistics_sync()
    with pytest.raises(Unavailable, match="launch another one"):
        cluster.start_sync()


def test_async_with_and_await_work_on_the_users_loop(little: Little) -> None:
    async def main() -> None:
        async with little(2) as cluster:
            loop = asyncio.get_running_loop()
            await cluster.wait_ready()
            assert asyncio.get_running_loop() is loop
            assert (await cluster.call("n2", "admin", "statistics"))["process"]["pid"] == cluster.nodes["n2"].pid
            with pytest.raises(NotFound, match="nothing is here"):
                await cluster.call("n2", "admin", "missing")
        other = await little(1)
        await other.stop()

    asyncio.run(main())


def test_the_repr_is_the_same_for_every_run(little: Little) -> None:
    with little(2) as cluster:
        assert repr(cluster) == "<real cluster 'gostore': 2 of 2 nodes running>"
        assert repr(cluster.nodes) == "{n1: online, n2: online}"
        assert repr(cluster.nodes["n2"]) == "<node n2: online>"
        cluster.nodes["n2"].kill_sync()
        assert repr(cluster) == "<real cluster 'gostore': 1 of 2 nodes running>"
        assert repr(cluster.faults.active) == "()"
        assert "<td>n2</td><td>down (killed)</td>" in cluster._repr_html_()
    assert repr(cluster) == "<real cluster 'gostore': not running>"


def test_kill_and_restart_keep_the_ports(little: Little) -> None:
    with little(3) as cluster:
        before, pid = cluster.nodes["n2"].rest_url, cluster.nodes["n2"].pid
        assert pid is not None
        address = cluster.process_table["n2"].address
        cluster.nodes["n2"].kill_sync()
        assert alive([pid]) == []
        assert (cluster.nodes["n2"].state, cluster.nodes["n2"].pid, cluster.nodes["n2"].rest_url) == (
            "killed",
            None,
            None,
        )
        with pytest.raises(BadRequest, match="kill is not possible: n2 is killed"):
            cluster.nodes["n2"].kill_sync()
        cluster.nodes["n2"].restart_sync()
        assert cluster.process_table["n2"].address == address
        assert cluster.nodes["n2"].rest_url == before
        cluster.wait_ready_sync()
        assert cluster.nodes["n2"].logs() == "n2 begins\nn2 begins"
        kinds = [
            (event.node, event.data["fault"], event.data["arguments"]) for event in cluster.events.of_kind("fault")
        ]
        assert kinds == [("testbed", "kill", {"node": "n2"}), ("testbed", "restart", {"node": "n2"})]


def test_a_node_that_ends_just_before_it_is_killed_can_be_restarted(
    little: Little, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The launcher has seen its end, and knows no such process when it is asked to kill it."""
    with little(2) as cluster:
        pid, ended, request = cluster.pid_of("n2"), cluster.process_table["n2"].ended, cluster._control.request
        assert pid is not None

        async def too_late(do: str, **arguments: Any) -> Any:
            if do == "signal":
                os.kill(pid, signal.SIGKILL)
                await ended.wait()
            return await request(do, **arguments)

        monkeypatch.setattr(cluster._control, "request", too_late)
        cluster.nodes["n2"].restart_sync()
        assert cluster.process_state("n2") is ProcessState.RUNNING
        assert cluster.pid_of("n2") != pid


def test_the_late_end_of_a_removed_node_disturbs_nobody(little: Little) -> None:
    with little(1) as cluster:
        cluster._on_supervisor({"event": "exit", "node": "gone", "status": 0})
        assert cluster.process_state("n1") is ProcessState.RUNNING


def test_restart_of_a_running_node_kills_it_first(little: Little) -> None:
    with little(2) as cluster:
        pid = cluster.nodes["n2"].pid
        cluster.nodes["n2"].restart_sync()
        assert cluster.nodes["n2"].pid not in (None, pid)


def test_restart_with_the_port_taken_takes_another(little: Little) -> None:
    with little(2) as cluster:
        cluster.nodes["n2"].kill_sync()
        port = cluster.process_table["n2"].ports["tcp"]
        with socket.socket() as stranger:
            stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            stranger.bind(("127.0.0.1", port))
            stranger.listen()
            cluster.nodes["n2"].restart_sync()
            cluster.wait_ready_sync()
            assert cluster.process_table["n2"].ports["tcp"] != port


@pytest.mark.usefixtures("patient_snapshots")
def test_pause_stops_answers_and_resume_brings_them_back(little: Little) -> None:
    with little(3) as cluster:
        cluster.nodes["n3"].pause_sync()
        assert cluster.nodes["n3"].state == "paused"
        with pytest.raises(Timeout):
            cluster.call_sync("n3", "admin", "table", timeout_s=0.3)
        snapshot = cluster.snapshot_sync()
        assert [node["stale"] for node in snapshot["nodes"]] == [False, False, True]
        assert snapshot["nodes"][2]["paused"]
        with pytest.raises(BadRequest, match="pause is not possible: n3 is paused"):
            cluster.nodes["n3"].pause_sync()
        cluster.nodes["n3"].resume_sync()
        cluster.wait_ready_sync()
        with pytest.raises(BadRequest, match="resume is not possible: n3 is running"):
            cluster.nodes["n3"].resume_sync()


def test_a_crash_is_noticed_and_named_by_whoever_waits(little: Little) -> None:
    with little(3) as cluster:
        with pytest.raises(Forgotten, match="n2"):
            cluster.call_sync("n2", "admin", "exit", 9, timeout_s=30.0)
        cluster.run(asyncio.wait_for(cluster.process_table["n2"].ended.wait(), GONE_TIMEOUT_S))
        with pytest.raises(Timeout) as caught:
            cluster.wait_ready_sync(timeout_s=0.5)
        message = caught.value.message
        assert message.startswith("the cluster is not ready after 0.5 s: n2 ended with status 9")
        assert message.endswith("the end of the log of n2:\n    n2 begins")
        assert cluster.nodes["n2"].life is ProcessState.CRASHED
        assert not cluster.events.complete


def test_a_call_to_a_node_that_is_killed_ends_at_once(little: Little) -> None:
    async def main() -> None:
        async with little(2) as cluster:
            await cluster.nodes["n2"].pause()
            call = asyncio.ensure_future(cluster.call("n2", "admin", "table", timeout_s=100.0))
            await cluster.call("n1", "admin", "table")
            await cluster.nodes["n2"].kill()
            with pytest.raises((Forgotten, Unreachable), match="n2"):
                await call

    asyncio.run(main())


def test_start_up_errors_are_one_clear_error(little: Little) -> None:
    with pytest.raises(ConfigError, match=r"^n\d: db.shards = 13: this one is unlucky\nthe end of the log"):
        little(3, db={"shards": 13}).start_sync()
    with pytest.raises(ConfigError) as caught:
        little(3, db={"shards": 14}).start_sync()
    assert caught.value.message == (
        "n2 did not start: it ended with status 9\nthe end of the log of n2:\n    n2 begins"
    )


def test_a_node_that_hangs_at_its_start_is_named(little: Little, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = little(3, db={"shards": 15}, timeout_s=0.1)
    wait_started = cluster._wait_started

    async def after_the_others(processes: list[Any]) -> None:
        """Begin the timeout only when n2 hangs and the others are ready, however slow the machine is."""
        async with asyncio.timeout(GONE_TIMEOUT_S):
            await asyncio.gather(processes[0].started, processes[2].started)
            while not cluster.log_of("n2", 1):  # noqa: ASYNC110 - a file has no event
                await asyncio.sleep(0.01)
        await wait_started(processes)

    monkeypatch.setattr(cluster, "_wait_started", after_the_others)
    with pytest.raises(Timeout, match=r"^n2 does not answer 0.1 s after its start\nthe end of .*n2:\n    n2 begins"):
        cluster.start_sync()


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"nodes": 0}, "nodes must be between 1 and 64, got 0"),
        ({"nodes": "5"}, "nodes must be between 1 and 64, got '5'"),
        ({"nodes": True}, "nodes must be between 1 and 64, got True"),
        ({"db": {"shards": 0}}, r"db.shards must be between 1 and 1024, got 0"),
        ({"db": {"shard": 1}}, r"db.shard: there is no such setting"),
        ({"colour": 1}, "colour: there is no such setting"),
        ({"join": ("a:1",)}, "join = .*the launcher sets it"),
        ({"secret": "short"}, "secret: 5 characters; at least 16"),
        ({"name": "no spaces"}, "cluster = 'no spaces': it must match"),
    ],
)
def test_bad_arguments_are_told_before_anything_runs(little: Little, arguments: dict, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        little(**arguments)


def test_a_node_that_dies_before_it_is_online_ends_the_wait(little: Little, monkeypatch: pytest.MonkeyPatch) -> None:
    """A wait that ran into its timeout would raise ``Timeout`` instead."""
    with pytest.raises(ConfigError, match=r"^n3 did not start: it ended with status 9\nthe end of the log of n3"):
        little(3, db={"shards": 12}, timeout_s=300).start_sync()
    monkeypatch.setattr(process_table, "FULL_DISK_BYTES", 1 << 62)
    with (
        little(2, db={"shards": 12}) as cluster,
        pytest.raises(ConfigError, match="n3 did not start: it ended with status 9; the disk of .* is full"),
    ):
        cluster.add_node_sync()


def test_a_directory_keeps_the_cluster(little: Little, tmp_path: Path) -> None:
    path = tmp_path / "kept"
    with little(2, path=path, db={"shards": 4}) as cluster:
        ports = {name: process.ports for name, process in cluster.process_table.items()}
        added = cluster.add_node_sync()
        assert added.name == "n3"
        with pytest.raises(ConfigError, match=r"kept': a cluster runs there already; stop it, or take another path"):
            little(2, path=path)
    assert "n1 ends" in (path / "n1" / "node.log").read_text()  # it was asked, not killed
    assert (path / "cluster.json").stat().st_mode & 0o777 == 0o600
    with pytest.raises(ConfigError, match=r"nodes = 5: .*kept holds a cluster of 3; start it with nodes = 3"):
        little(5, path=path)
    with pytest.raises(ConfigError, match="db.shards = 8: this cluster was created with 4, which cannot change"):
        little(3, path=path, db={"shards": 8})
    with little(None, path=path) as cluster:
        assert list(cluster.nodes) == ["n1", "n2", "n3"]
        assert {name: cluster.process_table[name].ports for name in ("n1", "n2")} == ports
        assert cluster._config("n1", ()).db.shards == 4


@pytest.mark.slow_for("True")
@pytest.mark.parametrize("born", [True, False])
def test_settings_with_which_no_node_starts_are_not_kept(little: Little, tmp_path: Path, born: bool) -> None:
    if born:
        with little(2, path=tmp_path, ring={"replicas": 2}):
            pass
    with pytest.raises(ConfigError, match="No module named 'typo'"):
        little(None if born else 2, path=tmp_path, services=["typo:Counter"], ring={"replicas": 3}).start_sync()
    with little(None, path=tmp_path) as cluster:
        assert cluster._config("n1", ()).services == ()
        assert cluster._config("n1", ()).ring.replicas == (2 if born else 3)
    with little(None, path=tmp_path, ring={"replicas": 4}):
        pass
    assert little(None, path=tmp_path)._config("n1", ()).ring.replicas == 4  # those with which it has started are kept


def test_a_new_node_that_does_not_start_is_forgotten(little: Little, tmp_path: Path) -> None:
    with little(2, path=tmp_path) as cluster:
        with pytest.raises(ConfigError, match="n3: services = 'typo:Counter': No module named 'typo'"):
            cluster.add_node_sync(services=["typo:Counter"])
        assert list(cluster.nodes) == ["n1", "n2"]
        with pytest.raises(ConfigError, match=r"db\.shards differs from the cluster's"):
            cluster.add_node_sync(db={"shards": 4})
        assert cluster.add_node_sync().name == "n3"
        with pytest.raises(ConfigError, match="No module named 'typo'"):
            cluster.add_node_sync(services=["typo:Counter"])
    with little(None, path=tmp_path) as cluster:
        assert list(cluster.nodes) == ["n1", "n2", "n3"]


def test_a_node_that_cannot_be_forked_leaves_nothing(
    little: Little, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with little(2, path=tmp_path) as cluster:
        assert {file.name for file in tmp_path.iterdir() if file.is_file()} <= set(FILES)
        (tmp_path / "mine").write_text("a file of the user")
        full = OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        for name, why in (("lock", "name = 'lock': .*choose another"), ("mine", "mine: data_dir = .*a directory")):
            with pytest.raises(ConfigError, match=why):
                cluster.add_node_sync(name)
        with monkeypatch.context() as patch:
            patch.setattr(cluster_plan, "write_record", Mock(side_effect=full))
            with pytest.raises(ConfigError, match="cluster.json: cannot be written: No space left"):
                cluster.add_node_sync()
        assert repr(cluster.nodes) == "{n1: online, n2: online}"
        cluster.nodes["n2"].kill_sync()
        shutil.rmtree(tmp_path / "n2")
        (tmp_path / "n2").write_text("")
        with pytest.raises(ConfigError, match="n2: data_dir = "):
            cluster.nodes["n2"].restart_sync()
        assert cluster.nodes["n2"].life is ProcessState.KILLED
        (tmp_path / "n2").unlink()
        cluster.nodes["n2"].restart_sync()
        cluster.wait_ready_sync()
    record = json.loads((tmp_path / "cluster.json").read_text())
    assert list(record["nodes"]) == ["n1", "n2"]
    record["nodes"]["lock"] = record["nodes"]["n2"]  # as an earlier release left it
    (tmp_path / "cluster.json").write_text(json.dumps(record))
    assert list(little(2, path=tmp_path).nodes) == ["n1", "n2"]


def test_the_launcher_may_import_for_as_long_as_the_start_may_take(
    little: Little, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = little(1, timeout_s=300.0)
    zygote, hello = cluster._place.process, SupervisorClient.hello
    zygote.send_signal(signal.SIGSTOP)

    async def slow_hello(control: SupervisorClient, *arguments: float) -> None:
        asyncio.get_running_loop().call_later(0.1, zygote.send_signal, signal.SIGCONT)
        with monkeypatch.context() as patch:
            patch.setattr("gostore.launch.supervisor_client.REQUEST_TIMEOUT_S", 0.01)
            await hello(control, *arguments)

    monkeypatch.setattr(SupervisorClient, "hello", slow_hello)
    with cluster:
        assert cluster.nodes["n1"].state == "online"


def test_a_kept_cluster_changes_only_the_port_that_a_stranger_has(little: Little, tmp_path: Path) -> None:
    """Others may know the rest of them: the code of a classroom names the first node's."""
    with little(2, path=tmp_path) as cluster:
        before = {name: process.ports for name, process in cluster.process_table.items()}
    taken = before["n1"]["rest"]
    with socket.socket() as stranger:
        stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        stranger.bind(("127.0.0.1", taken))
        stranger.listen()
        with little(2, path=tmp_path) as cluster:
            ports = {name: process.ports for name, process in cluster.process_table.items()}
    new = ports["n1"].pop("rest")
    assert new not in (0, before["n1"].pop("rest"))
    assert ports == before
    record = json.loads((tmp_path / "cluster.json").read_text())
    assert record["nodes"]["n1"]["ports"]["rest"] == new


@pytest.mark.parametrize("content", ["", "[]", '{"version": 99}'])
def test_a_damaged_record_is_refused_by_name(little: Little, tmp_path: Path, content: str) -> None:
    (tmp_path / "cluster.json").write_text(content)
    with pytest.raises(ConfigError, match=r"cluster.json: (is damaged|has version)"):
        little(2, path=tmp_path)


def test_a_path_that_is_no_directory_is_refused(little: Little, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(ConfigError, match=r"path = '.*file': .*; expected a directory that can be read and written"):
        little(2, path=tmp_path / "file")


def test_faults_reach_both_ends_and_survive_a_restart(little: Little) -> None:
    def links(node: str) -> list[list]:
        return cluster.call_sync(node, "admin", "links")

    with little(3) as cluster:
        fault = cluster.faults.partition_sync("n1", ["n2"])
        loss = cluster.faults.loss_sync(0.25, source="n1", target=cluster.nodes["n3"])
        assert links("n1") == [["out", "n2", 1.0], ["out", "n3", 0.25], ["in", "n2", 1.0]]
        assert links("n2") == [["out", "n1", 1.0], ["in", "n1", 1.0]]
        assert links("n3") == []
        cluster.nodes["n2"].restart_sync()
        assert links("n2") == [["out", "n1", 1.0], ["in", "n1", 1.0]]
        cluster.nodes["n3"].pause_sync()
        isolation = cluster.faults.isolate_sync("n3", direction="in")
        cluster.nodes["n3"].resume_sync()
        assert links("n3") == [["in", "n1", 1.0], ["in", "n2", 1.0]]
        assert {tuple(link.values())[:3] for link in cluster.snapshot_sync()["links"]} == {
            ("n1", "n2", True), ("n2", "n1", True), ("n1", "n3", True), ("n2", "n3", True)
        }  # fmt: skip
        cluster.faults.heal_sync(isolation)
        assert links("n1") == [["out", "n2", 1.0], ["out", "n3", 0.25], ["in", "n2", 1.0]]
        cluster.faults.heal_sync()
        assert links("n1") == links("n2") == links("n3") == []
        assert cluster.faults.active == ()
        assert repr((fault, loss)) == (
            "(partition(groups=[['n1'], ['n2']]), loss(probability=0.25, source=['n1'], target=['n3']))"
        )


def test_what_processes_cannot_do_says_so(little: Little) -> None:
    with little(1) as cluster:
        for word, arguments in (("power_cut", ()), ("skew", (1.0,)), ("slow_disk", (1.0,)), ("full_disk", ())):
            with pytest.raises(NotSupported, match=rf"faults.{word}: this fault is supported only by gs.simulate.* \("):
                getattr(cluster.faults, f"{word}_sync")("n1", *arguments)
        assert cluster.events.of_kind("fault") == []


class MyRing:
    def __init__(self, nodes: dict, replicas: int, tokens_per_node: int) -> None:
        self.names = sorted(nodes)[:replicas]

    def owners(self, key: bytes) -> tuple:
        return tuple(self.names)


def test_a_policy_travels_to_every_node(little: Little) -> None:
    with little(2, policies={"placement": MyRing}) as cluster:
        for node in cluster.nodes:
            policy = cluster.call_sync(node, "admin", "policy")["placement"]
            assert policy["name"] == "MyRing"
            assert "def owners(self, key: bytes)" in policy["source"]
    with pytest.raises(PolicyError, match="give the class itself"):
        little(2, policies={"placement": 3})


def test_a_cluster_that_is_dropped_ends(little: Little, tmp_path: Path) -> None:
    from gostore.launch.cluster_dir import ClusterDirectory

    place = ClusterDirectory(None, entry="little_node:main")
    place.boot()
    cluster = ProcessCluster(place, 2).start_sync()
    cluster.snapshot_sync()
    pids = [*cluster.pids(), place.process.pid]
    del cluster
    gc.collect()
    wait_gone(pids)


def owner(how: str) -> tuple[subprocess.Popen[str], Path, list[int]]:
    process = subprocess.Popen(
        [sys.executable, str(HERE / "cluster_owner.py"), how],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True,
    )  # fmt: skip
    assert process.stdout is not None
    line = process.stdout.readline()
    if not line:
        pytest.fail(process.communicate()[1])
    root, *pids = line.split()
    return process, Path(root), [int(pid) for pid in pids]


@pytest.mark.slow_except("exit-3")
@pytest.mark.parametrize(("how", "status"), [("return", 0), ("exception", 1), ("exit", 3)])
def test_nothing_is_left_when_the_interpreter_ends(how: str, status: int) -> None:
    process, root, pids = owner(how)
    assert len(pids) == 4
    _, errors = process.communicate(timeout=500)
    assert process.returncode == status
    assert alive(pids) == []
    assert not root.exists()
    assert ("something else went wrong" in errors) == (how == "exception")
    assert len(re.findall("Traceback", errors)) == (how == "exception")


def test_nothing_is_left_when_the_interpreter_is_killed() -> None:
    process, root, pids = owner("killed")
    process.kill()
    process.communicate(timeout=500)
    wait_gone(pids)
    assert not root.exists()


def test_an_interrupt_leaves_the_cluster_running_and_usable() -> None:
    process, _, pids = owner("interrupt")
    assert process.stdout is not None
    assert process.stdout.readline() == "waiting\n"
    os.killpg(process.pid, signal.SIGINT)  # as a terminal does it: the whole group
    out, errors = process.communicate(timeout=500)
    assert out == "<real cluster 'gostore': 3 of 3 nodes running>\n"
    assert process.returncode == 0, errors
    assert alive(pids) == []


def test_a_fork_of_the_owner_does_not_end_the_cluster() -> None:
    process, _, pids = owner("fork")
    out, errors = process.communicate(timeout=500)
    assert (out, process.returncode) == ("4\n", 0), errors
    assert alive(pids) == []


def test_a_living_fork_holds_neither_the_launcher_nor_the_directory(little: Little, tmp_path: Path) -> None:
    with little(1, path=tmp_path) as cluster, living_fork():
        cluster.stop_sync()
        assert cluster._place.process.returncode == 0  # it has ended in order, and was not killed
        assert "n1 ends" in (tmp_path / "n1" / "node.log").read_text()
        (tmp_path / "n1" / "wal").mkdir()  # The stand-in writes no log, and a lone node without one is refused.
        (tmp_path / "n1" / "wal" / "segment").touch()
        with little(1, path=tmp_path):
            pass
