"""The main features from end to end, for systems on which the rest of the suite does not run."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest

import gostore as gs
from gostore.common.errors import ConfigError
from gostore.common.system.files.local_paths import extended_path
from gostore.common.system.platforms import LINUX, MACOS, WINDOWS
from gostore.common.system.process.children import start_process

pytestmark = [pytest.mark.platforms, pytest.mark.processes]

ROOT = Path(__file__).parents[2]
GOSTORE = [sys.executable, "-m", "gostore.cli"]
START_TIMEOUT_S = 400
"""For the tests that CI runs. Under Wine on a busy machine, a node can take a minute to import its code."""

BINARY = b"\r\n\n\x1a\0\xff" * 400_000
"""Text mode would translate or truncate this. It is long enough to be streamed."""


class Door:
    """A wrong lock, which grants every request for permission."""

    def __init__(self, me):
        self.me = me

    def on_request(self, request):
        if request.kind == "leave":
            return True
        self.request, self.yes = request, set()
        for peer in self.me.peers:
            self.me.send(peer, {"type": "may I?"})
        return None

    def on_message(self, sender, message):
        if message["type"] == "may I?":
            self.me.send(sender, {"type": "yes"})
        else:
            self.yes.add(sender)
            if len(self.yes) == len(self.me.peers) and not self.request.answered:
                self.request.reply()


class Hoarder:
    """Saves so much that the file of saved values is replaced several times."""

    def __init__(self, me):
        self.me = me

    def on_request(self, request):
        if request.kind == "save":
            self.me.save([request.args[0], "x" * 20_000])
        return self.me.saved[0]


def gostore(*arguments: object, stdin: bytes = b"") -> bytes:
    done = subprocess.run([*GOSTORE, *map(str, arguments)], input=stdin, capture_output=True, check=False, timeout=500)
    assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")
    return done.stdout


def last_json(output: bytes) -> Any:
    return json.loads(output.splitlines()[-1])


@pytest.mark.smoke
def test_a_cluster_survives_kill_pause_restart_and_relaunch(tmp_path: Path) -> None:
    with gs.launch(3, path=tmp_path / "Zoë 集群", db={"shards": 2}, timeout_s=START_TIMEOUT_S) as cluster:
        cluster.fs.write_sync("/file", BINARY)
        victim = psutil.Process(cluster.nodes["n1"].pid)
        cluster.nodes["n1"].kill_sync()
        assert not victim.is_running()
        assert cluster.fs.read_sync("/file") == BINARY
        cluster.nodes["n1"].restart_sync()
        cluster.wait_settled_sync()

        address = cluster.rest_url_of("n2")
        cluster.nodes["n2"].pause_sync()
        with pytest.raises(TimeoutError):
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address, timeout=0.5)
        cluster.nodes["n2"].resume_sync()
        cluster.wait_settled_sync()

        with pytest.raises(ConfigError, match="a cluster runs there already"):
            gs.launch(path=tmp_path / "Zoë 集群")
        processes = cluster.process_table
    assert [process.status for process in processes.values()] == [0, 0, 0], "the nodes were asked to stop"
    with gs.launch(path=tmp_path / "Zoë 集群", timeout_s=START_TIMEOUT_S) as cluster:
        assert cluster.fs.read_sync("/file") == BINARY


def test_a_node_returns_without_its_disk_and_another_is_removed() -> None:
    with gs.launch(3, db={"shards": 2}) as cluster:
        cluster.fs.write_sync("/file", BINARY)
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        cluster.faults.lose_disk_sync("n2")
        assert not (cluster._place.root / "n2").exists()
        cluster.nodes["n2"].restart_sync()
        cluster.wait_settled_sync()
        assert cluster.fs.read_sync("/file") == BINARY
        if WINDOWS:
            with pytest.raises(ConfigError, match="Windows allows no directory of this name"):
                cluster.add_node_sync("aux")
        if not LINUX:
            with pytest.raises(ConfigError, match="its directory would be that of the node n1"):
                cluster.add_node_sync("N1")
    assert not cluster._place.root.exists()


@pytest.mark.skipif(not WINDOWS, reason="only Windows limits the length of paths")
def test_long_paths_work_without_the_registry_setting(tmp_path: Path) -> None:
    """Wine accepts any length, so an audit hook imposes the limit of Windows on this process."""
    refused: list[str] = []
    watching = [True]

    def watch(event: str, arguments: tuple[Any, ...]) -> None:
        if watching and (event == "open" or event.startswith("os.")):
            paths = [os.fsdecode(path) for path in arguments if isinstance(path, str | bytes | os.PathLike)]
            refused.extend(path for path in paths if len(path) > 259 and not path.startswith("\\\\?\\"))

    deep = "/".join(["d" * 60] * 5)
    sys.addaudithook(watch)
    try:
        with gs.launch(1, path=tmp_path.joinpath(*["c" * 60] * 4), db={"shards": 1}) as cluster:
            cluster.fs.write_sync(f"/tree/{deep}/file", BINARY)
            assert cluster.fs.get_tree_sync("/tree", tmp_path / "copy") == {"files": 1, "bytes": len(BINARY)}
            assert cluster.fs.put_tree_sync(tmp_path / "copy", "/again") == {"files": 1, "bytes": len(BINARY)}
            assert cluster.fs.sync_down_sync("/again", tmp_path / "copy")["same"] == 1
            cluster.fs.get_sync(f"/again/{deep}/file", tmp_path / deep / "single")
    finally:
        watching.clear()
    assert refused == []
    assert Path(extended_path(str(tmp_path / deep / "single"))).read_bytes() == BINARY


@pytest.mark.skipif(not MACOS or "macos_imitation" not in sys.modules, reason="the imitation counts the calls")
@pytest.mark.smoke
@pytest.mark.parametrize("temporary", [False, True])
def test_only_a_lasting_cluster_flushes_the_drive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, temporary: bool
) -> None:
    log = tmp_path / "flushes"
    log.touch()
    monkeypatch.setenv("MACOS_FULL_SYNC_LOG", str(log))
    with gs.launch(1, path=None if temporary else tmp_path / "cluster", db={"shards": 1}) as cluster:
        before = log.stat().st_size
        cluster.fs.write_sync("/file", b"acknowledged")
        after = log.stat().st_size
    assert after == 0 if temporary else after > before


@pytest.fixture(scope="module")
def up(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    """The JSON line of a running ``gostore up``."""
    path = tmp_path_factory.mktemp("up")
    command = [*GOSTORE, "up", "--nodes", "3", "--path", str(path), "--set", "db.shards=2", "--json"]
    with start_process(command, stdout=subprocess.PIPE) as process:
        try:
            yield json.loads(next(line for line in process.stdout if line.startswith(b"{")))
        finally:
            process.terminate()


def test_the_commands_fs_db_and_status(up: dict[str, Any], tmp_path: Path) -> None:
    at = ("--at", up["path"])
    gostore("fs", "put", "-", "/集群/Zoë", *at, stdin=BINARY)
    assert gostore("fs", "cat", "/集群/Zoë", *at) == BINARY
    assert "集群" in gostore("fs", "ls", "/", *at).decode()
    gostore("db", "set", "notes", "~/$PATH*", "42", "--create", *at)
    assert b"~/$PATH*" in gostore("db", "ls", "notes", *at)
    gostore("db", "backup", tmp_path / "backup", *at)
    assert (tmp_path / "backup").stat().st_size > 0
    assert b"n3" in gostore("status", *at)


def test_the_live_view_is_served(up: dict[str, Any]) -> None:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(up["page"], timeout=60) as page:
        assert b"<script" in page.read()
    with opener.open(up["page"] + "events", timeout=60) as events:
        assert any(b"n3" in events.readline() for _ in range(100))


def test_the_demo_on_a_small_tree() -> None:
    result = last_json(gostore("demo", "--nodes", "3", "--path", ROOT / "labs", "--json"))
    assert result["files"] > 20
    assert (result["lost"], result["corrupt"], result["orphans"]) == (0, 0, 0)


def test_the_demo_on_the_standard_library() -> None:
    result = last_json(gostore("demo", "--json"))
    assert result["files"] > 500
    assert (result["lost"], result["corrupt"], result["orphans"]) == (0, 0, 0)


def test_a_student_joins_a_classroom() -> None:
    room = gs.classroom(shards=2)
    try:
        student = gs.join(room.short_code, name="Zoë")
        try:
            student.fs.write_sync("/hello", b"from a student")
            assert room.fs.read_sync("/hello") == b"from a student"
            assert student.joined
        finally:
            student.close_sync()
    finally:
        room.stop_sync()


@pytest.mark.smoke
def test_search_replay_and_game(tmp_path: Path) -> None:
    found = gs.explore(Door, 3, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")
    assert found.found == "n1 and n2 both hold the lock"
    assert gs.replay(found.token, Door).violation == found.found
    with gs.launch(2, protocol=Door, timeout_s=START_TIMEOUT_S) as cluster:
        cluster.ask_sync("n1", "enter")
        cluster.ask_sync("n2", "enter")
    assert not cluster._place.root.exists()
    recording = cluster.recording_sync().save(tmp_path / "run.gsrec")
    assert gs.replay(recording, Door).violation == found.found
    assert gs.replay(gs.play(recording, Door).token, Door).violation == found.found


def test_a_recording_puts_each_message_after_its_cause() -> None:
    """The steps of the nodes are merged by time, and many of them fit into one tick of Windows' usual clock."""
    with gs.launch(2, protocol=Door) as cluster:
        for _ in range(20):
            cluster.ask_sync("n2", "enter")
            cluster.ask_sync("n2", "leave")
    replay = gs.replay(cluster.recording_sync(), Door)
    assert replay.diverged_at is None
    times = [step.time_s for step in replay.steps][-80:]
    assert len(set(times)) == 80


def test_a_saved_value_survives_many_saves_and_a_kill() -> None:
    with gs.launch(1, protocol=Hoarder) as cluster:
        for number in range(40):
            cluster.ask_sync("n1", "save", number)
        cluster.nodes["n1"].restart_sync()
        assert cluster.ask_sync("n1", "read") == 39
