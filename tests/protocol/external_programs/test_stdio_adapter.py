"""A protocol class that runs under other runners: here, under our own."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import gostore as gs

CLASS = """
class Node:
    def on_start(self):
        self.seen = []

    def on_message(self, sender, message):
        self.seen.append(message[1])

    def on_request(self, request):
        if request.kind == "topology":
            return {}
        if request.kind == "read":
            return {"messages": self.seen}
        self.seen.append(request.args[0]["message"])
        for peer in self.me.peers:
            self.me.send(peer, ("new", request.args[0]["message"]))
        return {}
"""


@pytest.mark.slow
def test_a_class_speaks_the_same_lines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "node.py").write_text(CLASS)
    monkeypatch.chdir(tmp_path)  # each node runs in a directory of its own
    command = [sys.executable, "-m", "gostore.cli", "node", "--stdio", "node.py:Node"]
    result = gs.workload("broadcast", command, nodes=2, seconds=2, rate=5)
    assert result, result
    assert result.metrics["messages"] > 0


COUNTER = """
class Counter:
    def on_start(self):
        self.waiting = {}

    def on_request(self, request):
        number = len(self.waiting)
        self.waiting[number] = request
        self.me.send("seq-kv", {"type": "read", "key": self.me.name, "msg_id": number})

    def on_message(self, sender, message):
        request = self.waiting[message["in_reply_to"]]
        request.reply({"value": 0} if request.kind == "read" else {})
"""


def test_a_class_finds_the_services(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text(COUNTER)
    command = [sys.executable, "-m", "gostore.cli", "node", "--stdio", f"{tmp_path}/node.py:Counter"]
    result = gs.workload("g-counter", command, nodes=1, seconds=2, rate=5)
    assert result.metrics["ok"] > 0
    assert "no such node" not in str(result)


@pytest.mark.skipif(sys.platform != "linux", reason="other systems can watch the null device")
def test_an_input_that_cannot_be_watched_is_refused(tmp_path):
    (tmp_path / "node.py").write_text(CLASS)
    command = [sys.executable, "-m", "gostore.cli", "node", "--stdio", f"{tmp_path}/node.py:Node"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0
    assert "reads from a pipe" in done.stderr
