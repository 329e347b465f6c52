"""A node with an empty directory founds a cluster only after ``gostore init``, or if a launcher has started it."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import random
import shutil
import socket
import subprocess
import sys

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.common.system.env import Env, RealClock
from gostore.store.cls.first_start import StoppedWhileWaiting, discover_cluster
from gostore.store.config import ClsConfig, NodeConfig

SECRET = "0123456789abcdef"


def discover(*, is_marked=lambda: False, is_launched=False, arrival_s=0.1, join=(), stop=None):
    env = Env("n1", RealClock(), random.Random(1), None, logging.getLogger("n1"))
    config = NodeConfig(name="n1", data_dir="unused", secret=SECRET, join=join, cls=ClsConfig(arrival_s=arrival_s))
    return discover_cluster(env, config, is_marked=is_marked, is_launched=is_launched, stop=stop or asyncio.Event())


def test_a_founding_node_begins_above_the_incarnation_in_which_it_has_listened() -> None:
    assert asyncio.run(discover(is_launched=True)) == (1, ())
    assert asyncio.run(discover(is_marked=lambda: True)) == (1, ())


@pytest.mark.parametrize("arrival_s", [0.0, 0.05])
def test_any_other_node_outlasts_its_deadline_and_says_how_to_found_or_join(arrival_s, caplog) -> None:
    stop = asyncio.Event()
    looks = iter(range(5))

    def is_marked():
        if next(looks, None) is None:
            stop.set()
        return False

    with pytest.raises(StoppedWhileWaiting):
        asyncio.run(discover(is_marked=is_marked, arrival_s=arrival_s, stop=stop))
    assert "gostore init --data-dir" in caplog.text
    assert "--join" in caplog.text


def test_with_silent_contacts_a_node_begins_to_join_and_a_marked_node_waits(caplog) -> None:
    stop = asyncio.Event()

    def is_marked():
        if "founds no cluster" in caplog.text:
            stop.set()
        return True

    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        join = (f"127.0.0.1:{silent.getsockname()[1]}",)
        assert asyncio.run(discover(join=join)).contacts == join
        with pytest.raises(StoppedWhileWaiting):
            asyncio.run(discover(is_marked=is_marked, join=join, stop=stop))
    assert f"before {join[0]} has answered" in caplog.text


def start_node(data_dir, name="n1", **variables):
    command = [sys.executable, "-m", "gostore", "node", "--name", name, "--data-dir", str(data_dir), "--json"]
    environment = {**os.environ, "GOSTORE_SECRET": SECRET, "GOSTORE_CLS__ARRIVAL_S": "0.1", **variables}
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def wait_until_it_waits(node):
    assert any("waits for a cluster" in line for line in node.stderr)


@pytest.mark.slow
@pytest.mark.processes
def test_init_founds_one_cluster_and_the_permission_is_gone_afterwards(tmp_path) -> None:
    data = tmp_path / "data"
    with start_node(data) as node:
        try:
            wait_until_it_waits(node)
            (tmp_path / "node.toml").write_text(f"data_dir = {json.dumps(str(data))}")
            assert CliRunner().invoke(main, ["init", "--config", str(tmp_path / "node.toml")]).exit_code == 0
            port = json.loads(node.stdout.readline())["tcp_port"]
            with gs.connect([f"127.0.0.1:{port}"], SECRET) as client:
                client.fs.write_sync("/ledger", "100")
        finally:
            node.terminate()
    again = CliRunner().invoke(main, ["init", "--data-dir", str(data)])
    assert (again.exit_code, "nothing was changed" in again.output) == (1, True)
    shutil.rmtree(data / "wal")
    with start_node(data) as node:
        try:
            wait_until_it_waits(node)
        finally:
            node.terminate()
    assert node.returncode == 0


@pytest.mark.processes
def test_a_first_node_without_its_disk_waits_until_its_cluster_is_back(tmp_path) -> None:
    with gs.launch(3, path=tmp_path, secret=SECRET, db={"shards": 1}) as cluster:
        cluster.fs.write_sync("/ledger", "100")
    record = json.loads((tmp_path / "cluster.json").read_text())
    ports = {name: node["ports"] for name, node in record["nodes"].items()}
    shutil.rmtree(tmp_path / "n1")
    nodes = []
    try:
        for name, own in ports.items():
            settings = {"CLUSTER": record["cluster"], "TCP_PORT": own["tcp"], "UDP_PORT": own["udp"], "DB__SHARDS": 1}
            nodes.append(start_node(tmp_path / name, name, **{f"GOSTORE_{k}": str(v) for k, v in settings.items()}))
            if name == "n1":
                wait_until_it_waits(nodes[0])
        assert nodes[0].stdout.readline()
        with gs.connect([f"127.0.0.1:{ports['n1']['tcp']}"], SECRET, cluster=record["cluster"]) as client:
            assert client.fs.read_sync("/ledger") == b"100"
    finally:
        for node in nodes:
            node.kill()
            node.communicate()
