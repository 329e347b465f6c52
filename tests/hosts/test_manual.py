"""The manual for several machines, followed word for word: the commands are read from its pages.

Clients write objects and files, by the library and over HTTP, all the time; at the end everything is read back.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from .conftest import SECRET, WAIT_S
from .events import worst
from .namespaces import Switch, why_not

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.timeout(1800)]

DOCS = Path(__file__).parents[2] / "docs" / "operations"
WRITER = Path(__file__).with_name("writer.py")
KINDS = ("objects", "files", "rest")


def page(name: str) -> str:
    """With the addresses and the secret that the hosts have here."""
    text = (DOCS / name).read_text().replace("10.0.0.", "10.77.7.").replace("THE_SECRET", SECRET)
    return text.replace("the same on all nodes, at least 16 characters", SECRET)


def command(name: str, begin: str) -> str:
    """The line of a page with this command, in a block or between backquotes."""
    found = re.search(rf"{re.escape(begin)}[^\n`#]*", page(name))
    assert found, f"docs/operations/{name} has no command {begin!r}"
    return found[0].strip()


class Operator:
    """Who types the commands of the manual, on one host or another; each has a directory of its own."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.switch = Switch(root)
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.clients: dict[str, subprocess.Popen[str]] = {}
        self.environment = {**os.environ, "GOSTORE_REST__PORT": "7180", "COLUMNS": "200"}
        for setting in shlex.split(command("hosts.md", "export GOSTORE_SECRET"))[1:]:
            name, _, value = setting.partition("=")
            self.environment[name] = value
        for number in range(1, 7):
            self.switch.add(number)
            self.home(number).mkdir()

    def home(self, number: int) -> Path:
        return self.root / f"host{number}"

    def _inside(self, number: int, line: str) -> list[str]:
        program, *options = shlex.split(line)
        assert program == "gostore"
        return self.switch._inside(f"h{number}", sys.executable, "-m", "gostore.cli", *options)

    def type(self, number: int, line: str, *, fails: bool | None = False) -> str:
        """A command that ends; all that it prints. ``fails``: None if its exit status does not matter."""
        done = subprocess.run(
            self._inside(number, line), env=self.environment, cwd=self.home(number),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3 * WAIT_S, check=False,
        )  # fmt: skip
        assert fails in (None, done.returncode != 0), f"{line}: exit status {done.returncode}\n{done.stdout}"
        return done.stdout

    def start(self, number: int, line: str, **settings: str) -> None:
        """A node; returns when it says that it is ready."""
        with open(self.home(number) / "log", "ab") as log:
            node = subprocess.Popen(
                self._inside(number, f"{line} --json"), env={**self.environment, **settings},
                cwd=self.home(number), stdout=subprocess.PIPE, stderr=log,
            )  # fmt: skip
        self.nodes[number] = node
        assert node.stdout is not None
        assert node.stdout.readline(), self.log(number)

    def log(self, number: int) -> str:
        return (self.home(number) / "log").read_text()

    def end(self, number: int, *, kill: bool = False) -> None:
        (self.nodes[number].kill if kill else self.nodes[number].terminate)()
        self.ended(number)

    def ended(self, number: int) -> int:
        """The exit status of a node that ends by itself."""
        node = self.nodes.pop(number)
        assert node.stdout is not None
        node.stdout.close()
        return node.wait()

    def until_well(self, *names: str) -> None:
        """``gostore status`` ends with 0, as the manual has its readers wait for; then these are online."""
        line = command("hosts.md", "gostore status --at")
        deadline_s = time.monotonic() + 2 * WAIT_S
        while True:
            try:
                found = json.loads(self.type(6, f"{line} --json").splitlines()[-1])
                break
            except AssertionError:
                if time.monotonic() > deadline_s:
                    raise
        assert {node["name"] for node in found["nodes"] if node["state"] == "online"} == set(names), found["nodes"]

    def close(self) -> None:
        for number in list(self.nodes):
            self.end(number, kill=True)
        for client in self.clients.values():
            client.kill()
            client.communicate()
        self.switch.close()

    def write(self) -> None:
        """Clients begin to write, until :meth:`nothing_lost`."""
        addresses = ",".join(f"10.77.7.{number}:7100" for number in (1, 2, 3))
        for kind in KINDS:
            options = [str(WRITER), addresses, kind, str(self.root / kind), str(self.root / "stop")]
            inside = self.switch._inside("h6", sys.executable, *options)
            self.clients[kind] = subprocess.Popen(inside, env=self.environment, stdout=subprocess.PIPE, text=True)

    def nothing_lost(self) -> None:
        (self.root / "stop").touch()
        for kind in KINDS:
            answer = json.loads(self.clients.pop(kind).communicate()[0])
            longest_s, errors = worst(self.root / kind, 0.0, time.monotonic())
            print(f"{kind}: {answer['written']} writes, the longest took {longest_s:.1f} s")
            assert (answer["lost"], errors) == ([], [])
            assert answer["written"]


@pytest.fixture
def operator(tmp_path: Path) -> Iterator[Operator]:
    reason = why_not()
    if reason:
        pytest.skip(reason)
    made = Operator(tmp_path)
    yield made
    made.close()


@pytest.fixture
def cluster(operator: Operator) -> Operator:
    """Three machines, as the manual begins."""
    operator.type(1, command("hosts.md", "gostore init --data-dir"))
    for number in (1, 2, 3):
        operator.start(number, command("hosts.md", f"gostore node --name n{number}"))
    operator.until_well("n1", "n2", "n3")
    return operator


def test_hosts(cluster: Operator) -> None:
    """docs/operations/hosts.md and "Remove a node" of docs/operations/disks.md."""
    cluster.write()
    (cluster.home(6) / "notes.txt").write_text("notes")
    cluster.type(6, command("hosts.md", "gostore fs put notes.txt"))

    # One more machine, and the same command starts the node again.
    add = command("hosts.md", "gostore add n4")
    for _ in range(2):
        cluster.start(4, add)
        cluster.until_well("n1", "n2", "n3", "n4")
        cluster.end(4)

    # A host is replaced: the directory survives.
    shutil.copytree(cluster.home(4) / "data", cluster.home(5) / "data")
    moved = "gostore node --name n4 --data-dir data --join 10.77.7.1:7100"
    assert "copy" in cluster.type(5, moved, fails=True)
    subprocess.run(shlex.split(command("hosts.md", "rm data/")), cwd=cluster.home(5), check=True)
    cluster.start(5, moved)
    cluster.until_well("n1", "n2", "n3", "n4")

    # The disk is lost.
    for number in (3, 2):
        cluster.end(number, kill=True)
        shutil.rmtree(cluster.home(number) / "data")
        cluster.start(number, command("hosts.md", f"gostore node --name n{number}"))
        cluster.until_well("n1", "n2", "n3", "n4")

    # The host does not come back; later its machine starts the node.
    cluster.end(2, kill=True)
    cluster.type(6, command("hosts.md", "gostore remove n2"))
    cluster.until_well("n1", "n3", "n4")
    again = cluster.type(2, command("hosts.md", "gostore node --name n2"), fails=None)
    assert "n2 was removed" in again

    # With a configuration file.
    toml = re.search(r"```toml\n(.*?)```", page("hosts.md"), re.DOTALL)
    assert toml
    shutil.rmtree(cluster.home(2) / "data")
    (cluster.home(2) / "node.toml").write_text(toml[1].replace("/var/lib/gostore", str(cluster.home(2) / "data")))
    cluster.start(2, "gostore node --config node.toml")
    cluster.until_well("n1", "n2", "n3", "n4")

    # A node that runs is removed, and its name is free.
    cluster.type(6, command("disks.md", "gostore remove n3") + " --at 10.77.7.1:7100")
    cluster.until_well("n1", "n2", "n4")
    assert cluster.ended(3) == 0
    shutil.rmtree(cluster.home(3) / "data")
    cluster.start(3, command("hosts.md", "gostore node --name n3"))
    cluster.until_well("n1", "n2", "n3", "n4")
    cluster.nothing_lost()


def test_operations_and_disks(cluster: Operator) -> None:
    """docs/operations/backup.md, and the copies of docs/operations/disks.md."""
    cluster.write()
    at = " --at 10.77.7.1:7100,10.77.7.2:7100"
    lines = {number: command("hosts.md", f"gostore node --name n{number}") for number in (1, 2, 3)}
    names = ("n1", "n2", "n3")

    cluster.type(6, command("backup.md", "gostore db backup all.gsb") + at)
    cluster.type(6, "gostore fs scrub" + at)

    # The backup of a directory is put back: refused, with what helps.
    data = cluster.home(2) / "data"
    cluster.end(2)
    shutil.copytree(data, cluster.home(2) / "old")
    cluster.start(2, lines[2])
    cluster.until_well(*names)
    cluster.end(2)
    shutil.rmtree(data)
    shutil.move(cluster.home(2) / "old", data)
    assert "mpty" in cluster.type(2, lines[2], fails=True)
    shutil.rmtree(data)
    cluster.start(2, lines[2])
    cluster.until_well(*names)

    # The first node loses its disk: it has no --join, and the other nodes are running.
    cluster.end(1, kill=True)
    shutil.rmtree(cluster.home(1) / "data")
    cluster.start(1, lines[1])
    cluster.until_well(*names)

    # A directory is started under another node's name.
    cluster.end(3)
    assert "n3" in cluster.type(3, lines[3].replace("--name n3", "--name n2"), fails=True)
    cluster.start(3, lines[3])
    cluster.until_well(*names)
    cluster.nothing_lost()


def test_a_setting_that_the_nodes_share(cluster: Operator) -> None:
    """The manual prescribes a rolling restart. Two replicas stop while one is away, so nobody writes."""
    (cluster.home(6) / "notes.txt").write_text("notes")
    cluster.type(6, command("hosts.md", "gostore fs put notes.txt"))
    for replicas in ("2", "3"):
        for number in (1, 2, 3):
            cluster.end(number)
            line = command("hosts.md", f"gostore node --name n{number}")
            cluster.start(number, line, GOSTORE_RING__REPLICAS=replicas)
            cluster.until_well("n1", "n2", "n3")
    assert cluster.type(6, "gostore fs cat /notes.txt --at 10.77.7.1:7100") == "notes"


def test_after_a_majority_is_lost(cluster: Operator) -> None:
    """The last steps of docs/operations/backup.md, and a backup that is restored."""
    (cluster.home(6) / "notes.txt").write_text("notes")
    cluster.type(6, command("hosts.md", "gostore fs put notes.txt"))
    for what in ("backup all.gsb", "restore all.gsb"):
        line = command("backup.md", f"gostore db {what}").removesuffix(" --at restored")
        cluster.type(6, f"{line} --at 10.77.7.1:7100")
    cluster.until_well("n1", "n2", "n3")
    for number in (1, 2, 3):
        cluster.end(number, kill=True)
    line = command("backup.md", "gostore recover --node n1=")
    survivor, copied = cluster.home(1) / "data", cluster.home(6) / "n1"
    shutil.copytree(survivor, copied)
    told = cluster.type(6, f"gostore recover --node n1={copied} --lost n2 --lost n3 {shlex.split(line)[-1]}")
    shutil.move(survivor, cluster.home(1) / "aside")
    shutil.move(copied, survivor)
    secret: Any = re.search(r"recovered-[0-9a-f]+-[0-9a-f]+", told)
    assert secret, told
    cluster.environment["GOSTORE_SECRET"] = secret[0]
    cluster.start(1, command("hosts.md", "gostore node --name n1"))
    assert cluster.type(6, "gostore fs cat /notes.txt --at 10.77.7.1:7100") == "notes"
