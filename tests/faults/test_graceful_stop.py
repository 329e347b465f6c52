"""A node that is stopped gracefully tells its peers and hands over its leaderships; ``db.leader_zone`` places them."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from tests.support.zone_stop import disturb


def leaders(cluster: Any) -> list[str | None]:
    return [shard["primary"] for shard in cluster.db.shards_sync()]


def stop_and_restart(cluster: Any) -> None:
    cluster.fs.write_sync("/note", "hello")
    cluster.wait_settled_sync()
    node = cluster.nodes[max(cluster.nodes, key=leaders(cluster).count)]
    node.stop_sync()
    assert node.state == "stopped"
    assert cluster.fs.read_sync("/note") == b"hello"
    with pytest.raises(gs.BadRequest):
        node.stop_sync()
    node.restart_sync()
    cluster.wait_settled_sync()
    assert node.state == "online"
    cluster.db.create_container_sync("t")
    cluster.db.set_sync("t", "k", 1, consistency="all", via=node.name)


@pytest.mark.parametrize("routing", ["launch", "connect"])
def test_a_simulated_node_stops_and_restarts(routing: Any) -> None:
    with gs.simulate(3, seed=1, routing=routing) as cluster:
        stop_and_restart(cluster)
        cluster.sleep_sync(5)
        assert not cluster._connected().has_failed_node()


def test_a_process_stops_and_restarts() -> None:
    with gs.launch(3) as cluster:
        stop_and_restart(cluster)


def test_the_command_stops_a_process_and_a_connected_program_cannot() -> None:
    with gs.launch(3) as cluster:
        at = ["--at", str(cluster.path)]
        with gs.connect(cluster.path) as connected, pytest.raises(gs.NotSupported):
            connected.nodes["n3"].stop_sync()
        run = CliRunner().invoke
        assert run(main, ["db", "set", "t", "k", "1", "--create", "--consistency", "all", *at]).exit_code == 0
        assert run(main, ["stop", "n3", *at]).exit_code == 0
        cluster.wait_state_sync("n3", "offline")
        assert cluster.nodes["n3"].state == "stopped"
        assert run(main, ["db", "get", "t", "k", "--consistency", "one", *at]).output == "1\n"
        for command in (["get", "t", "k"], ["ls", "t"], ["set", "t", "k", "2"], ["rm", "t", "k"]):
            refused = run(main, ["db", *command, "--consistency", "all", *at])
            assert refused.exit_code != 0
            assert "n3 is down" in refused.output


def test_no_shard_waits_for_an_election_although_another_voter_is_down() -> None:
    with gs.simulate(5, seed=1, ring={"replicas": 5}) as cluster:
        cluster.wait_settled_sync()
        cluster.faults.stop_sync("n1")
        cluster.faults.stop_sync("n2")
        assert set(leaders(cluster)) <= {"n3", "n4", "n5"}


@pytest.mark.slow_except("launch-1")
@pytest.mark.parametrize(("routing", "seed"), [("launch", 1), ("connect", 2), ("any", 3)])
def test_stopping_the_leaders_zone_under_load_fails_and_delays_no_call(routing: str, seed: int) -> None:
    found = disturb("stop", seed, routing=routing)
    assert found.calls > 1000
    assert found.failed == []
    assert found.slowest_s <= 0.3


def test_killing_the_leaders_zone_delays_calls() -> None:
    assert disturb("kill", 1, seconds=3, routing="connect").slow


def test_the_leaders_stay_in_their_zone_evenly_and_return_to_it() -> None:
    with gs.simulate(6, zones=3, seed=1, db={"leader_zone": "z2"}) as cluster:
        zone = cluster.nodes_in("z2")
        cluster.wait_settled_sync()
        assert set(Counter(leaders(cluster))) == set(zone)
        cluster.faults.stop_sync(zone)
        assert not set(leaders(cluster)) & {*zone, None}
        cluster.faults.restart_sync(zone)
        cluster.wait_settled_sync()
        assert set(leaders(cluster)) == set(zone)


@pytest.mark.parametrize("start", [gs.simulate, gs.launch])
@pytest.mark.parametrize(
    ("zones", "db", "words"),
    [
        (3, {"leader_zone": "z4"}, "existing zones: z1, z2, z3"),
        (None, {"leader_zone": "z1"}, "existing zones: none"),
        (3, {"leader_zone": "z1", "replication": "quorum"}, "needs the built-in Raft"),
        (3, {"leader_zone": "z 1\n"}, "db.leader_zone"),
    ],
)
def test_a_zone_that_cannot_lead_is_refused(start: Any, zones: int | None, db: dict[str, str], words: str) -> None:
    with pytest.raises(gs.ConfigError, match=words), start(3, zones=zones, db=db):
        pass


def test_schedules_stop_nodes_and_restart_them() -> None:
    def stops(cluster: Any) -> int:
        return sum(event.kind == "fault" and event.data["fault"] == "stop" for event in cluster.events)

    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.perform_sync([gs.Step(0.1, 1.0, "stop", {"node": "n1"}), (2.0, "stop", "n2")])
        assert stops(cluster) == 2
        cluster.random_faults_sync(6, ["stop"])
        assert stops(cluster) > 2
        cluster.wait_settled_sync()
        assert {node.state for node in cluster.nodes.values()} == {"online"}


def test_gostore_sim_checks_the_store_under_stops() -> None:
    result = CliRunner().invoke(main, ["sim", "--faults", "stop,loss", "--seeds", "1", "--seconds", "8"])
    assert result.exit_code == 0, result.output


def test_the_view_says_that_the_node_was_stopped() -> None:
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.faults.stop_sync(["n2", "n3"])
        cluster.sleep_sync(2)
        story = " ".join(cluster.view().picture["story"].values())
        assert "n2 and n3 were stopped gracefully" in story
        assert "majority" in story or "quorum" in story


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_a_protocol_has_nothing_to_hand_over(start: Any) -> None:
    with start(gs.algorithms.ABD, 3) as cluster:
        with pytest.raises(gs.NotSupported, match="use kill"):
            cluster.nodes["n1"].stop_sync()
        assert cluster.nodes["n1"].life == "running"
