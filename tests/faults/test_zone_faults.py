"""Faults of several nodes at once, and the random fault ``zone``."""

from random import Random

import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.common.zones import assign_zones
from gostore.experiments.replay import Token, replay_simulation
from gostore.experiments.simulation import run_seed
from gostore.experiments.soak import SoakPlan, soak
from gostore.faults import PROFILES, Nemesis, Step, draw
from gostore.faults.generators import DownLimit
from gostore.faults.nemesis import nodes_down

NAMES = [f"n{number}" for number in range(1, 7)]
ZONES = assign_zones(NAMES, 3)
GROUPS = [["n1", "n4"], ["n2", "n5"], ["n3", "n6"]]
ONE_SHARD = {"db": {"shards": 1}}


def states(cluster):
    return [str(cluster.process_state(name)) for name in cluster.nodes]


def test_a_list_of_nodes_is_struck_before_any_is_awaited():
    with gs.simulate(3, seed=1, **ONE_SHARD) as cluster:
        cluster.faults.slow_disk_sync(["n1", "n2"], 0.2)
        began_s = cluster.sim.now
        cluster.faults.restart_sync(["n1", cluster.nodes["n2"]])
        together_s = cluster.sim.now - began_s
        cluster.faults.restart_sync("n1")
        alone_s = cluster.sim.now - began_s - together_s
    assert alone_s > 0.2
    assert together_s < 1.5 * alone_s


@pytest.mark.parametrize("nodes", [["n1", "n3"], ["n1", "n9"], [], ("n1", "n2")])
def test_a_list_that_does_not_fit_strikes_no_node(nodes):
    with gs.simulate(gs.algorithms.ABD, 3, seed=1) as cluster:
        cluster.faults.kill_sync("n3")
        with pytest.raises(BadRequest):
            cluster.faults.kill_sync(nodes)
        with pytest.raises(BadRequest):
            cluster.faults.isolate_sync(["n1", "n2"])
        assert states(cluster) == ["running", "running", "killed"]


def test_a_tuple_is_the_label_of_a_node():
    networkx = pytest.importorskip("networkx")

    class Idle:
        def on_message(self, sender, message):
            pass

    with gs.simulate(Idle, networkx.grid_2d_graph(2, 2), seed=1) as cluster:
        cluster.faults.kill_sync((0, 1))
        cluster.faults.pause_sync([(1, 0), (1, 1)])
        assert states(cluster) == ["running", "killed", "paused", "paused"]


@pytest.mark.parametrize("step", [(0.1, "kill", ["n1", "n2"]), Step(0.1, 1.0, "power_cut", {"node": ["n1", "n2"]})])
def test_a_schedule_restarts_all_nodes_of_a_list(step):
    with gs.simulate(gs.algorithms.ABD, 5, seed=1) as cluster:
        cluster.perform_sync([step])
        assert [event.data["fault"] for event in cluster.events.of_kind("fault")].count("restart") == 2
        assert set(states(cluster)) == {"running"}


def test_a_nemesis_erases_several_disks_only_if_the_store_can_spare_them_together():
    with gs.simulate(6, seed=1, zones=3, **ONE_SHARD) as cluster:
        cluster.wait_settled_sync()
        voters = cluster.snapshot_sync()["health"]["shards"][0]["voters"]
        assert all(map(cluster.can_spare, voters))
        for nodes, done in [(voters[:2], {}), (GROUPS[0], {"lose_disk": 1})]:
            nemesis = Nemesis(cluster, [Step(0.0, 0.1, "lose_disk", {"node": nodes})])
            cluster.run(nemesis.run(0.2))
            assert nemesis.done == done


def drawn(faults, **limits):
    return [draw(Random(seed), NAMES, 30, faults, zones=ZONES, **limits) for seed in range(40)]


def of_zones(schedules):
    return {step.word for steps in schedules for step in steps if isinstance(step.arguments.get("node"), list)}


def test_a_zone_stops_as_a_whole_and_only_while_no_other_node_is_down():
    schedules = drawn("full,zone")
    assert of_zones(schedules) == {"kill", "power_cut", "pause"}
    assert any(step.word == "fail_syncs" for steps in schedules for step in steps)
    for steps in schedules:
        for index, step in enumerate(steps):
            if isinstance(step.arguments.get("node"), list):
                assert step.arguments["node"] in GROUPS
                assert nodes_down(steps[:index], step.at_s) == []
    assert "lose_disk" in of_zones(drawn(["zone", "lose_disk"]))


def test_the_limits_of_the_user_hold_for_zones():
    assert of_zones(drawn("zone", max_down=1)) == set()
    assert of_zones(drawn("zone", limits=[DownLimit(NAMES[:3], 0, may_crash=False)])) == set()
    assert of_zones(drawn("zone", max_down=2))


@pytest.mark.parametrize("profile", PROFILES)
def test_no_profile_depends_on_the_zones(profile):
    assert draw(Random(1), NAMES, 60, profile, zones=ZONES) == draw(Random(1), NAMES, 60, profile)


async def nothing(cluster):
    pass


@pytest.mark.parametrize("system", [3, gs.algorithms.ABD])
def test_the_fault_is_refused_without_zones(system):
    with pytest.raises(BadRequest, match="two zones or more"):
        gs.search_faults(system, nothing, faults=["zone"], seeds=1)


def test_a_run_with_zone_faults_holds_and_is_replayed():
    run = run_seed(1, nodes=6, seconds=6, faults="full,zone", zones=["a", "b", "c"], **ONE_SHARD)
    assert run.fine
    assert of_zones([run.schedule])
    assert "--zones a,b,c" in run.replay
    for is_drawn in (True, False):
        again = replay_simulation(str(Token.of(run, drawn=is_drawn)))
        again.close()
        assert again.reproduced


@pytest.mark.slow
def test_a_file_of_results_tells_the_zones_apart(tmp_path):
    plans = [SoakPlan(3, 0.5, "none", shards=1, zones=zones) for zones in (None, 3, ("a", "b"))]
    assert [SoakPlan.of(soak([1], plan, file=tmp_path / "runs")[0]) for plan in plans] == plans


class FirstNodes:
    """Ignores the zones, and so puts two replicas into the first."""

    def __init__(self, nodes, replicas, tokens_per_node):
        self.chosen = tuple(sorted(nodes)[:replicas])

    def owners(self, key):
        return self.chosen


async def keep_writing(cluster):
    await cluster.db.create_container("table")
    for number in range(3):
        try:
            await cluster.db.set("table", "key", number)
        except gs.GoStoreError as error:
            raise AssertionError("the store has stopped") from error
        await cluster.sleep(0.5)


@pytest.mark.slow
def test_the_search_finds_a_placement_that_does_not_survive_a_zone():
    options = {"faults": ["zone"], "zones": ["a", "a", "b", "c"], "seeds": 4, **ONE_SHARD}
    result = gs.search_faults(4, keep_writing, placement=FirstNodes, **options)
    assert "the store has stopped" in result.violation
    (step,) = result.schedule
    assert list(step.arguments.values()) == [["n1", "n2"]]
    again = gs.search_faults(4, keep_writing, placement=FirstNodes, replay=result.token, **options)
    assert again.violation == result.violation
    assert gs.search_faults(4, keep_writing, **options)


@pytest.mark.slow
def test_a_search_gives_the_notice_of_unequal_zones_once(capsys):
    result = gs.search_faults(4, nothing, schedule=[], zones=["a", "a", "a", "b"], seeds=2, **ONE_SHARD)
    assert result.checked.seen["runs"] >= 2
    assert capsys.readouterr().err.count("very unequal") == 1
