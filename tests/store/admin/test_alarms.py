"""What an operator is told: metrics with types, and problems with an action."""

from __future__ import annotations

import itertools
from typing import Any

import pytest

import gostore as gs
from gostore.cli.status import _look
from gostore.common.errors import Corrupt
from gostore.sim import SimCluster
from gostore.sim.clusters.disk_loss_safety import intact_chunks
from gostore.store.client.status import health


def look(cluster: SimCluster) -> list[str]:
    """Kinds of problems, as ``gostore status`` finds them."""
    answers, silent = {}, []
    for node in cluster.snapshot_sync()["nodes"]:
        if node["stale"] or not node["alive"]:
            silent.append(node["name"])
        else:
            answers[node["name"]] = cluster.reports.statuses[node["name"]]
    return [problem.kind for problem in health.problems(answers, silent)]


def metric(cluster: SimCluster, node: str, name: str) -> float:
    app = cluster._machines[node].app
    assert app is not None
    kind, value, _ = app.admin.alarms()[name]
    assert kind == ("counter" if name.endswith("_total") else "gauge")
    return value


def test_problems_and_metrics_follow_the_cluster() -> None:
    with gs.simulate(3, seed=3, db={"shards": 4}) as cluster:
        cluster.fs.write_sync("/a", b"x" * 100_000)
        cluster.wait_settled_sync()
        assert look(cluster) == []
        assert metric(cluster, "n1", "members_offline") == 0
        for number in range(20):  # saving a file again is no problem
            cluster.fs.write_sync("/a", bytes([number]) * 100_000)
        assert look(cluster) == []
        assert sum(metric(cluster, node, "commits_total") for node in cluster.nodes) > 20

        cluster.faults.kill_sync("n2")
        cluster.wait_state_sync("n2", "offline")
        cluster.wait_settled_sync()
        assert look(cluster) == ["offline n2"]
        assert metric(cluster, "n1", "members_offline") == 1

        cluster.faults.restart_sync("n2")
        cluster.wait_settled_sync()
        assert look(cluster) == []

        cluster.faults.full_disk_sync("n3", 0)
        assert look(cluster) == ["disk n3"]
        assert metric(cluster, "n3", "disk_refuses_files") == 1


def test_a_cluster_that_could_not_lose_another_node_is_not_healthy() -> None:
    with gs.simulate(3, seed=5, db={"shards": 1}) as cluster:
        cluster.wait_settled_sync()
        assert look(cluster) == []
        answers = dict(cluster.reports.statuses)
    (leader,) = [name for name, status in answers.items() if status["voting"]["leads"]]

    def with_status(**changed: Any) -> list[str]:
        return [problem.kind for problem in health.problems({**answers, leader: {**answers[leader], **changed}}, [])]

    voting = answers[leader]["voting"]
    assert with_status(voting={**voting, "complete": False}) == ["masters"]
    assert with_status(voting={**voting, "leads": False}) == ["master"]
    assert with_status(repair={"active": True, "missing": 0, "copied": 0}) == ["copies"]
    assert with_status() == []


def test_a_node_that_runs_is_never_to_be_started_or_removed() -> None:
    with gs.simulate(3, seed=3, db={"shards": 2}) as cluster:
        cluster.faults.kill_sync("n2")
        cluster.wait_state_sync("n2", "offline")
        cluster.wait_settled_sync()
        cluster.snapshot_sync()
        answers = {name: cluster.reports.statuses[name] for name in ("n1", "n3")}
    known = answers["n1"]["members"]["n2"]["incarnation"]

    def told(answers: dict[str, Any], running: dict[str, int | None]) -> str:
        return "\n".join(map(str, health.problems(answers, ["n2"], running)))

    assert "start it again" in told(answers, {})
    for incarnation in (None, known + 1):
        for reports in (answers, {}):
            assert told(reports, {"n2": incarnation}) == f"n2 has not joined yet: {health.UNTIL_COMPLETE}"
    assert told(answers, {"n2": known}).startswith("n2 runs, but the other nodes count it as offline")
    assert not health.complete(health.problems(answers, ["n2"], {"n2": None}))
    leaderless = {
        name: {**status, "shards": [], "shards_held": [], "shard_replicas": []} for name, status in answers.items()
    }
    assert "start n2 again" in told(leaderless, {})
    assert "no leader" in (advice := told(leaderless, {"n2": None}))
    assert "start" not in advice
    assert "recover" not in advice


def complete(cluster: SimCluster) -> bool:
    """Whether each node has, on its disk, the shards and chunks that it should hold."""
    nodes = {name: machine.app for name, machine in cluster._machines.items()}
    chunks = {name: intact_chunks(cluster.sim.node(name).disk) for name in nodes}
    view = max((node.cls.view for node in nodes.values()), key=lambda view: view.epoch)
    for key in set().union(*chunks.values()):
        if any(key not in chunks[owner] for owner in view.resolve(key.encode()).owners):
            return False
    for shard in range(4):
        groups = {name: node.db.replicas[shard].replication._group for name, node in nodes.items()}
        owners = next(iter(nodes.values())).db.replicas[shard].replication._shard.owners(view)
        if any(groups[owner].last.index < max(group.committed for group in groups.values()) for owner in owners):
            return False
    return True


@pytest.mark.slow_except("0-new node", "0-restart", "1-new node", "2-new node")
@pytest.mark.parametrize(("seed", "event"), list(itertools.product(range(3), ["new disk", "new node", "restart"])))
def test_all_is_well_only_when_every_copy_exists(seed: int, event: str) -> None:
    """Whoever replaces one disk after the other, and waits for this each time, loses nothing."""
    with gs.simulate(3, seed=seed, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.wait_settled_sync()
        for name in ("n2", "n3", "n1"):
            if event == "new node":
                cluster.add_node_sync()
            else:
                (cluster.faults.lose_disk_sync if event == "new disk" else cluster.faults.kill_sync)(name)
                if event == "restart":
                    cluster.wait_state_sync(name, "offline")
                cluster.fs.write_sync(f"/{name}", bytes(100_000))
                cluster.db.set_sync("c", name, name)
                cluster.faults.restart_sync(name)
            looks = 0
            while problems := look(cluster):
                looks += 1
                assert looks < 10_000, problems
                cluster.sleep_sync(0.01)
            assert complete(cluster)
        if event != "new node":
            assert [cluster.db.get_sync("c", name) for name in ("n1", "n2", "n3")] == ["n1", "n2", "n3"]
            assert all(cluster.fs.read_sync(f"/{name}") == bytes(100_000) for name in ("n1", "n2", "n3"))


@pytest.mark.parametrize(
    ("seen", "told"),
    [
        (["copies", "silent", "copies", ""], []),
        (["", "copies"], []),
        (["copies", "silent"] * 100, ["copies", "silent"]),
        (["copies"] * 100, ["copies"]),
        (["offline"], ["offline"]),
    ],
)
def test_all_is_well_only_after_a_look_without_a_problem(
    monkeypatch: pytest.MonkeyPatch, seen: list[str], told: list[str]
) -> None:
    """A silent node hides that copies are missing, and the other way round."""
    looks = iter(seen)

    class Seen:
        async def attach(self) -> Any:
            return self

        async def snapshot(self) -> dict[str, Any]:
            return {"nodes": [], "health": {"chunks": {"lost": 0}}}

        def statuses(self) -> dict[str, Any]:
            return {}

    def problems(*_: object) -> list[health.Problem]:
        kind = next(looks)
        return [health.Problem(kind, kind, "act", passing=kind != "offline")] if kind else []

    monkeypatch.setattr(health, "problems", problems)
    with gs.simulate(1, seed=1) as cluster:
        found = cluster.run(_look(Seen()))["problems"]
    assert found == [] if not told else found[0].partition(":")[0] in told


def test_shards_are_named_in_ranges() -> None:
    assert health._shards([7]) == "shard 7"
    assert health._shards([0, 1, 2, 7, 9, 10]) == "shards 0-2, 7, 9-10"


def test_the_status_names_lost_files_and_disks_that_damage_data() -> None:
    lost = [{"path": f"/{number}", "reason": f"/{number} is damaged", "action": "act"} for number in range(12)]
    told = list(map(str, health.losses(lost)))
    assert told[0] == "/0 is damaged: act"
    assert told[10:] == ["2 more files are damaged: `gostore fs scrub` names them"]
    assert health.losses(lost[:10])[-1].reason == "/9 is damaged"
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        cluster.fs.write_sync("/a", bytes(100_000))
        cluster.wait_settled_sync()
        (chunk,) = [file for file in cluster.sim.node("n1").disk.files() if file.startswith("blobs/")]
        cluster.faults.corrupt_sync("n1", chunk)
        assert cluster.fs.scrub_sync() == {"checked": 3, "damaged": 1, "unreached": []}
        cluster.wait_settled_sync()
        assert look(cluster) == []
        (note,) = health.notes(cluster.reports.statuses)
        assert note == "n1 has replaced 1 damaged piece of files since its start: its disk may be failing"
        assert metric(cluster, "n1", "copies_damaged_total") == 1
        for name in cluster.nodes:
            cluster.faults.corrupt_sync(name, chunk)
        (file,) = cluster.fs.scrub_sync()["lost"]
        assert (file["path"], file["nodes"]) == ("/a", ["n1", "n2", "n3"])
        cluster.wait_settled_sync()
        assert metric(cluster, "n1", "chunks_lost") == 1
        found = cluster.run(_look(_Client(cluster)))
        assert found["problems"] == ["/a is damaged on n1, n2 and n3: restore it from a backup, or delete it"]
        assert found["complete"], "it keeps no node from being stopped"
        with pytest.raises(Corrupt, match="/a is damaged on n1, n2 and n3"):
            cluster.fs.read_sync("/a")
        cluster.fs.delete_sync("/a")  # as it says
        assert cluster.run(_look(_Client(cluster)))["problems"] == []


class _Client:
    """As ``gostore status`` has it, of a simulated cluster."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self.fs = cluster.fs
        self.admin = self

    async def version(self, node):
        return "1.0"

    async def attach(self) -> Any:
        return self

    async def snapshot(self) -> Any:
        return await self._cluster.snapshot()

    def statuses(self) -> Any:
        return dict(self._cluster.reports.statuses)
