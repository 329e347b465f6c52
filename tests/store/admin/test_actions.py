"""Each action that ``gostore status`` names helps: the problem is made, the action is done, and nothing is left."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import pytest

import gostore as gs
from gostore.sim import SimCluster
from gostore.store.client.status import health

Step = Callable[[SimCluster], object]

LARGE = 100_000
ALL = "n1", "n2", "n3", "n4", "n5"


def told(cluster: SimCluster) -> list[str]:
    """What the status says, with those silent that do not answer it."""
    nodes = cluster.snapshot_sync()["nodes"]
    silent = [node["name"] for node in nodes if node["stale"] or not node["alive"]]
    answers = {name: status for name, status in cluster.reports.statuses.items() if name not in silent}
    lost = cluster.fs.lost_sync() if any(status["repair"]["lost"] for status in answers.values()) else []
    return [str(problem) for problem in (*health.problems(answers, silent), *health.losses(lost))]


def damage(cluster: SimCluster) -> None:
    for name in cluster.nodes:
        for file in cluster.sim.node(name).disk.files():
            if file.startswith("blobs/"):
                cluster.faults.corrupt_sync(name, file)
    cluster.fs.scrub_sync()


def kill(*names: str) -> Step:
    return lambda cluster: [cluster.faults.kill_sync(name) for name in names]


def start(*names: str) -> Step:
    return lambda cluster: [cluster.faults.restart_sync(name) for name in names]


@pytest.mark.parametrize(
    ("problem", "says", "action"),
    [
        (kill("n2"), "n2 is offline: start it again;", start("n2")),
        (kill("n2"), "n2 is offline: .* run: gostore remove n2", lambda c: c.nodes["n2"].remove_sync()),
        (
            lambda c: c.faults.pause_sync("n2"),
            "n2 does not answer: check whether its process is stopped|n2 is offline: start it again",
            lambda c: c.faults.resume_sync("n2"),
        ),
        (
            lambda c: c.faults.partition_sync(["n2"]),
            "n2 does not answer.*whether a firewall blocks its ports|n2 is offline",
            lambda c: c.faults.heal_sync(),
        ),
        (kill("n1", "n2", "n3"), "the cluster has no master: start n1 and n2 and n3 again", start("n1", "n2", "n3")),
        (kill(*ALL), "no node answers: check that the nodes are running", start(*ALL)),
        (
            kill("n1", "n2", "n3"),
            "shards? .* no leader, .*majority.*: start n1 and n2 and n3 again",
            start("n1", "n2", "n3"),
        ),
        (
            lambda c: c.faults.full_disk_sync("n3", 0),
            "n3 rejects new files, as the disk of n3 is full: .*give it more space",
            lambda c: c.faults.full_disk_sync("n3", -1),
        ),
        (damage, "/f is damaged on .*: restore it from a backup", lambda c: c.fs.write_sync("/f", b"x" * LARGE)),
        (damage, "/f is damaged on .* or delete it", lambda c: c.fs.delete_sync("/f")),
    ],
    ids=["start", "remove", "resume", "firewall", "master", "all", "leaders", "space", "restore", "delete"],
)
def test_what_the_status_says_helps(problem: Step, says: str, action: Step) -> None:
    with gs.simulate(5, seed=11, db={"shards": 4}) as cluster:
        cluster.fs.write_sync("/f", b"x" * LARGE)
        cluster.wait_settled_sync()
        assert told(cluster) == []
        problem(cluster)
        for _ in range(100):
            if any(re.search(says, line) for line in told(cluster)):
                break
            cluster.sleep_sync(0.2)
        else:
            pytest.fail(f"{told(cluster)}")
        action(cluster)
        for _ in range(600):
            if not told(cluster):
                break
            cluster.sleep_sync(0.2)
        assert told(cluster) == []


@pytest.mark.slow_except("add a node")
@pytest.mark.parametrize("action", ["add a node", "delete files"])
def test_a_full_disk_gets_room(action: str) -> None:
    with gs.simulate(3, seed=11, db={"shards": 4}) as cluster:
        for number in range(60):
            cluster.fs.write_sync(f"/{number}", bytes([number]) * 3 * LARGE)
        cluster.wait_settled_sync()
        cluster.faults.full_disk_sync("n3", 50 * LARGE)
        told_so = until(cluster, lambda: told(cluster))
        assert re.search(f"n3 rejects new files, as the disk of n3 is full, .*{action}", told_so[0])
        if action == "add a node":
            cluster.add_node_sync()
        else:
            for number in range(30):
                cluster.fs.delete_sync(f"/{number}")
        until(cluster, lambda: told(cluster) == [])
        cluster.fs.write_sync("/more", b"x" * LARGE)


def test_two_replicas_do_not_survive_a_lost_disk_and_the_status_says_what_does() -> None:
    with gs.simulate(3, seed=11, db={"shards": 4}, ring={"replicas": 2}) as cluster:
        cluster.wait_settled_sync()
        cluster.faults.lose_disk_sync("n2")
        cluster.faults.restart_sync("n2")
        states = {"n1": "online", "n2": "online", "n3": "online"}
        until(cluster, lambda: {node["name"]: node["state"] for node in cluster.snapshot_sync()["nodes"]} == states)
        lost = "no leader: a majority of their replicas was on disks that are lost, so no restart helps"
        until(cluster, lambda: any(lost in line for line in told(cluster)))


def until(cluster: SimCluster, condition: Callable[[], Any]) -> Any:
    """What it gives, as soon as that is true."""
    for _ in range(600):
        if found := condition():
            return found
        cluster.sleep_sync(0.2)
    pytest.fail(f"{told(cluster)}")
