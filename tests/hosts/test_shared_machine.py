"""A machine that others use too: their files, their ports, their clusters."""

from __future__ import annotations

import json
import os
import socket
import stat
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.common.errors import ConfigError
from gostore.common.system.private_dirs import make_private

from .conftest import NodeProcess

Start = Callable[..., NodeProcess]


def test_nobody_else_may_write_where_a_cluster_lives(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before = os.umask(0o002)  # as on machines where each user has a group of his own
    try:
        make_private("path", tmp_path / "a" / "new")
        (tmp_path / "old").mkdir()
        make_private("path", tmp_path / "old")
    finally:
        os.umask(before)
    assert stat.S_IMODE((tmp_path / "a" / "new").stat().st_mode) == 0o700
    assert stat.S_IMODE((tmp_path / "old").stat().st_mode) == 0o755
    uid = os.getuid()
    monkeypatch.setattr(os, "getuid", lambda: uid + 1)
    with pytest.raises(ConfigError, match=rf"path = '.*old': it belongs to user id {uid}, who could use"):
        make_private("path", tmp_path / "old")
    with pytest.raises(ConfigError, match="it belongs to user id"):
        gs.launch(1, path=tmp_path / "old")


@pytest.mark.slow
@pytest.mark.processes
def test_a_node_whose_port_was_taken_gets_another(tmp_path: Path) -> None:
    with gs.launch(3, path=tmp_path / "c", db={"shards": 2}) as cluster:
        cluster.fs.write_sync("/a", b"x")
        place: Any = cluster
        cluster.nodes["n2"].kill_sync()
        port = place.process_table["n2"].ports["tcp"]
        with socket.create_server(("127.0.0.1", port)):
            cluster.nodes["n2"].restart_sync()
            cluster.wait_settled_sync()
            assert cluster.fs.read_sync("/a", via="n2") == b"x"
            record = json.loads((tmp_path / "c" / "cluster.json").read_text())
            assert record["nodes"]["n2"]["ports"]["tcp"] == place.process_table["n2"].ports["tcp"] != port


@pytest.mark.slow
@pytest.mark.processes
def test_a_node_with_a_wrong_secret_is_told_at_once(start_node: Start, tmp_path: Path) -> None:
    node = start_node("n1")
    environment = {**os.environ, "GOSTORE_SECRET": "not-the-secret-of-this-cluster"}
    command = [sys.executable, "-m", "gostore.cli", "node", "--name", "n2", "--data-dir", str(tmp_path / "n2")]
    done = subprocess.run(
        [*command, "--join", node.address], env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert "the secret is wrong" in done.stderr
    assert "in 30 s" not in done.stderr  # it did not try again and again


@pytest.mark.slow
@pytest.mark.processes
def test_the_rest_token_can_be_changed(tmp_path: Path) -> None:
    def token(*options: str) -> str:
        result = CliRunner().invoke(main, ["token", "--at", str(tmp_path / "c"), *options])
        assert result.exit_code == 0, result.output
        return result.stdout.strip()

    def status(url: str, value: str) -> int:
        request = urllib.request.Request(url, headers={"Authorization": f"Bearer {value}"})
        try:
            with urllib.request.urlopen(request) as answer:
                return int(answer.status)
        except urllib.error.HTTPError as error:
            with error:
                return error.code

    with gs.launch(1, path=tmp_path / "c") as cluster:
        former = token()
        assert status(cluster.rest_url_sync(), former) == 200
        refused = CliRunner().invoke(main, ["token", "--new", "--at", str(tmp_path / "c")])
        assert "the cluster is running; stop it first" in refused.stderr
    new = token("--new")
    assert new == token() != former
    with gs.launch(path=tmp_path / "c") as cluster:
        assert status(cluster.rest_url_sync(), former) == 401
        assert status(cluster.rest_url_sync(), new) == 200
