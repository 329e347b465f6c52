"""What ordinary events cost clients: ``python -m tests.hosts.events [--times 10] [--profile lan,fast]``.

Three hosts in network namespaces, and clients on a fourth that write all the time: objects, and files by the library,
REST and fsspec. Each event happens several times, at one host after the other. Prints the longest write of each client
for each event, the errors, and what was lost. Needs root on Linux.

``--upgrade-from DIRECTORY`` measures a rolling upgrade instead, from the release whose source is in that directory,
with clients of both releases.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .conftest import SECRET
from .namespaces import PORT, Switch, why_not

HOSTS = ("h1", "h2", "h3")
ADDRESSES = ",".join(f"10.77.7.{number}:{PORT}" for number in (1, 2, 3))
DOWN_S = 6.0
FORMER = "-former"
"""In the name of a client of the release from which the cluster is upgraded."""

WRITER = Path(__file__).with_name("writer.py")

# An hour ahead, as a machine whose clock nobody has set.
WRONG_CLOCK = "import time; now = time.time; time.time = lambda: now() + 3600; from gostore.cli import main; main()"


class Cluster:
    """The hosts, with the settings that they have now."""

    def __init__(self, root: Path, profile: str, source: str, client_source: str | None = None) -> None:
        self.root = root
        self.switch = Switch(root)
        self.secret, self.former = SECRET, ""
        self.source = {**dict.fromkeys(HOSTS, source), "client": source if client_source is None else client_source}
        self._settings = {"cls__profile": profile, "host": "0.0.0.0", "rest__port": "7180"}
        for number in (1, 2, 3, 4):
            self.switch.add(number)
        self.founded = False
        for host in HOSTS:
            self.start(host)
            self.founded = True  # by the first one
        self.settle()

    def start(self, host: str, *, program: str = "") -> None:
        settings = {**self._settings, "secret": self.secret}
        if self.former:
            settings["comm__former_secret"] = self.former
        others = [f"10.77.7.{other[1:]}:{PORT}" for other in HOSTS if other != host]
        self.switch.start(
            host, *(others if self.founded else []), program=program, source=self.source[host], **settings
        )

    def settle(self) -> None:
        """Until all are online and have their copies."""
        command = self.switch._inside("h4", sys.executable, "-m", "gostore.cli", "status", "--at", ADDRESSES, "--json")
        for _ in range(200):
            done = subprocess.run(command, env=self.environment("client"), capture_output=True, text=True, check=False)
            if done.returncode == 0:
                found = json.loads(done.stdout.splitlines()[-1])
                if [node["state"] for node in found["nodes"]] == ["online"] * len(HOSTS):
                    return
        raise AssertionError(done.stdout + done.stderr)

    def environment(self, who: str) -> dict[str, str]:
        source = self.source[who]
        return {**os.environ, "GOSTORE_SECRET": self.secret} | ({"PYTHONPATH": source} if source else {})

    def client(self, kind: str, source: str = "") -> subprocess.Popen[str]:
        name = f"{kind}{FORMER if source else ''}"
        command = [
            sys.executable,
            str(WRITER),
            ADDRESSES,
            kind,
            str(self.root / f"{name}.writes"),
            str(self.root / "stop"),
        ]
        environment = self.environment("client") | ({"PYTHONPATH": source} if source else {})
        with open(self.root / f"{name}.log", "w") as log:
            return subprocess.Popen(
            self.switch._inside("h4", *command), env=environment, stdout=subprocess.PIPE, stderr=log, text=True,
            cwd=self.root,
        )  # fmt: skip

    def end(self, host: str) -> None:
        """As a process manager stops it."""
        node = self.switch._nodes.pop(host)
        node.terminate()
        node.wait()
        assert node.stdout is not None
        node.stdout.close()

    # events

    def kill(self, host: str) -> None:
        self.switch.kill(host)
        time.sleep(DOWN_S)
        self.start(host)

    def pause(self, host: str) -> None:
        subprocess.run(["kill", "-STOP", str(self.switch._nodes[host].pid)], check=True)
        time.sleep(DOWN_S)
        subprocess.run(["kill", "-CONT", str(self.switch._nodes[host].pid)], check=True)

    def unreachable(self, host: str) -> None:
        self.switch.link(host, "down")
        time.sleep(DOWN_S)
        self.switch.link(host, "up")

    def restart(self, host: str) -> None:
        self.end(host)
        self.start(host)

    def lose_disk(self, host: str) -> None:
        self.switch.kill(host)
        shutil.rmtree(self.root / host)
        time.sleep(DOWN_S)
        self.start(host)

    def wrong_clock(self, host: str) -> None:
        self.end(host)
        self.start(host, program=WRONG_CLOCK)
        self.settle()
        self.end(host)
        self.start(host)

    def change_secret(self, host: str) -> None:
        """Change the secret in the manual's three steps, each with a rolling restart. Clients keep the old one."""
        old, new = self.secret, f"{time.monotonic_ns():032x}"
        for secret, former in ((old, new), (new, old), (old, new)):
            self.secret, self.former = secret, former
            for each in HOSTS:
                self.restart(each)
                self.secret = old  # understood by all in each of these steps
                self.settle()
                self.secret = secret
        self.secret, self.former = old, ""


EVENTS = ("kill", "pause", "unreachable", "restart", "lose_disk", "wrong_clock", "change_secret")


def worst(file: Path, since_s: float, until_s: float) -> tuple[float, list[str]]:
    """The longest write in this time, and the errors."""
    lines = [json.loads(line) for line in file.read_text().splitlines() if line.endswith("]")]
    within = [line for line in lines if line[0] + line[1] >= since_s and line[0] <= until_s]
    return max((line[1] for line in within), default=until_s - since_s), [line[3] for line in within if line[3]]


def measure(cluster: Cluster, events: list[str], kinds: list[str], times: int, profile: str) -> None:
    """Let the events happen while clients of these kinds write, and print what it cost them."""
    clients = {kind: cluster.client(kind) for kind in kinds}
    time.sleep(3.0)
    for event in events:
        happen: Callable[[str], None] = getattr(cluster, event)
        found: dict[str, list[float]] = {kind: [] for kind in kinds}
        errors: list[str] = []
        for number in range(times):
            begin_s = time.monotonic()
            happen(HOSTS[number % len(HOSTS)])
            cluster.settle()
            for kind in kinds:
                longest_s, failed = worst(cluster.root / f"{kind}.writes", begin_s, time.monotonic())
                found[kind].append(round(longest_s, 2))
                errors += failed
        report: dict[str, Any] = {kind: {"longest_s": max(all_s), "each_s": all_s} for kind, all_s in found.items()}
        print(json.dumps({"profile": profile, "event": event, **report, "errors": errors}), flush=True)
    (cluster.root / "stop").touch()
    for kind, client in clients.items():
        print(kind, client.communicate()[0].strip(), (cluster.root / f"{kind}.log").read_text()[-2000:], flush=True)


def upgrade(root: Path, kinds: list[str], profile: str, former: str) -> None:
    """Replace one node after the other by one of this release, and print what clients of both releases noticed."""
    cluster = Cluster(root, profile, former, client_source="")
    try:
        clients = {f"{kind}{FORMER}": cluster.client(kind, former) for kind in kinds}
        clients |= {kind: cluster.client(kind) for kind in kinds}
        time.sleep(3.0)
        begin_s = time.monotonic()
        for host in HOSTS:
            cluster.source[host] = ""
            cluster.restart(host)
            cluster.settle()
        (root / "stop").touch()
        answers = {name: client.communicate()[0].strip() for name, client in clients.items()}
        for name, answer in answers.items():
            longest_s, errors = worst(root / f"{name}.writes", begin_s, time.monotonic())
            report = {"profile": profile, "upgrade": name, "longest_s": round(longest_s, 2), "errors": errors}
            print(json.dumps(report | (json.loads(answer) if answer else {})), flush=True)
            print((root / f"{name}.log").read_text()[-2000:], end="", flush=True)
    finally:
        cluster.switch.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=10)
    parser.add_argument("--profile", default="lan,fast", help="lan, fast, or both: one cluster after the other.")
    parser.add_argument("--events", default=",".join(EVENTS))
    parser.add_argument("--clients", default="objects,files,rest,fsspec", help="Also: transactions, crowd (of 200).")
    parser.add_argument("--source", default="", help="Run the code in this directory instead, for a comparison.")
    parser.add_argument("--upgrade-from", metavar="DIRECTORY", default="", help="Measure an upgrade from this release.")
    options = parser.parse_args()
    if reason := why_not():
        raise SystemExit(reason)
    for profile in options.profile.split(","):
        for _ in range(options.times if options.upgrade_from else 0):
            with tempfile.TemporaryDirectory() as directory:
                upgrade(Path(directory), options.clients.split(","), profile, options.upgrade_from)
        if options.upgrade_from:
            continue
        with tempfile.TemporaryDirectory() as directory:
            cluster = Cluster(Path(directory), profile, options.source)
            try:
                measure(cluster, options.events.split(","), options.clients.split(","), options.times, profile)
            finally:
                cluster.switch.close()


if __name__ == "__main__":
    main()
