"""The service as it is, in the simulated world, under faults drawn from a seed. A failure names its seed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from gostore.common.errors import Unavailable
from gostore.sim.machines.world import World
from gostore.store.cls import MembershipService
from tests.support.worlds import run_until

from .conftest import is_master
from .worlds import NAMES, Cluster, settled_cluster

FAULTS_S = 40.0
QUIET_S_MAX = 60.0


def nemesis(world: World, names: tuple[str, ...]) -> None:
    """Draw faults for ``FAULTS_S`` seconds from now; at the end everything is healed."""
    rng = world.rng("nemesis")
    kinds = rng.sample(("crash", "power", "pause", "partition", "oneway", "loss"), rng.randrange(1, 5))

    def at(delay_s: float, function: Callable[..., Any], *arguments: Any) -> None:
        world.at(world.now + delay_s, lambda: function(*arguments))

    time_s = 0.0
    while (time_s := time_s + rng.uniform(0.3, 6.0)) < FAULTS_S - 8.0:
        kind, name, length_s = rng.choice(kinds), rng.choice(names), rng.uniform(0.1, 7.0)
        some = rng.sample(names, rng.randrange(1, len(names)))
        others = [other for other in names if other not in some]
        match kind:
            case "crash" | "power":
                at(time_s, world.crash if kind == "crash" else world.power_cut, name)
                at(time_s + length_s, world.restart, name)
            case "pause":
                at(time_s, world.pause, name)
                at(time_s + length_s, world.resume, name)
            case "partition":
                at(time_s, world.net.partition, some, others)
                at(time_s + length_s, world.net.heal)
            case "oneway":
                at(time_s, world.net.cut, some, others)
                at(time_s + length_s, world.net.heal)
            case "loss":
                for one in some:
                    for other in others:
                        at(time_s, lambda a=one, b=other: world.net.links.set(a, b, loss=0.3, duplicate=0.1))
                at(time_s + length_s, world.net.heal)
    at(FAULTS_S, world.net.heal)


def storm(seed: int) -> Cluster:
    """Faults, and no judgement."""
    with World(seed) as world:
        cluster = Cluster(world)
        run_until(world, cluster.settled, timeout_s=20.0, what="the first view")
        nemesis(world, NAMES)
        world.run_for(FAULTS_S + 1.0)
        return cluster


def run(seed: int) -> Cluster:
    with World(seed) as world:
        cluster = Cluster(world)
        run_until(world, cluster.settled, timeout_s=20.0, what="the first view")
        nemesis(world, NAMES)
        world.run_for(FAULTS_S + 1.0)
        assert not cluster.problems, f"seed {seed}: {cluster.problems[:3]}"
        run_until(world, cluster.settled, timeout_s=QUIET_S_MAX, what="all to meet again")
        assert not cluster.problems, f"seed {seed}: {cluster.problems[:3]}"
        return cluster


@pytest.mark.parametrize("way", ["both", "deaf", "mute"])
@pytest.mark.parametrize("seed", range(3))
def test_a_master_that_is_cut_off_is_replaced_and_expels_nobody(seed: int, way: str) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        old, others = cluster.services["n1"], [name for name in NAMES if name != "n1"]
        before = old.view
        assert is_master(old)
        if way != "deaf":
            world.net.cut(["n1"], others)
        if way != "mute":
            world.net.cut(others, ["n1"])

        def replaced() -> bool:
            views = [cluster.services[name].view for name in others]
            return all(view.online == tuple(others) and view.master != "n1" for view in views)

        run_until(world, replaced, timeout_s=10.0, what="another master")
        run_until(world, lambda: not is_master(old), timeout_s=5.0, what="the old one to notice")
        assert not any(view.epoch > before.epoch and view.master == "n1" for view in cluster.histories.values()), (
            "it decided something alone"
        )
        world.net.heal()
        run_until(world, cluster.settled, timeout_s=10.0, what="all to meet again")
        assert cluster.forks == 0
        assert not cluster.problems


@pytest.mark.parametrize("seed", range(3))
def test_a_paused_master_steps_down_if_another_was_elected(seed: int) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        old = cluster.services["n1"]
        world.pause("n1")
        others = [cluster.services[name] for name in NAMES if name != "n1"]
        run_until(
            world, lambda: all("n1" not in cls.view.online for cls in others), timeout_s=10.0, what="n1 to be expelled"
        )
        world.resume("n1")
        run_until(world, cluster.settled, timeout_s=10.0, what="all to meet again")
        assert not is_master(old)
        assert cluster.forks == 0


@pytest.mark.parametrize("seed", range(3))
def test_the_masters_group_recovers_from_a_power_failure_of_all_nodes(seed: int) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        before = max(cls.view.epoch for cls in cluster.services.values())
        for name in NAMES:
            world.power_cut(name)
        cluster.services.clear()
        for name in NAMES:
            world.restart(name)
        run_until(world, cluster.settled, timeout_s=10.0, what="all to be back")
        assert all(cls.view.epoch > before for cls in cluster.services.values())
        assert cluster.forks == 0


@pytest.mark.parametrize("seed", range(3))
def test_the_masters_group_of_an_idle_cluster_sends_no_messages(seed: int) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        before = [cls.group.statistics() for cls in cluster.services.values()]
        sent = [cls._state.groups.statistics()["casts"] for cls in cluster.services.values()]
        world.run_for(60.0)
        assert [cls.group.statistics() for cls in cluster.services.values()] == before
        assert [cls._state.groups.statistics()["casts"] for cls in cluster.services.values()] == sent


class Barriers:
    """In front of the read barriers of a master: the first ``failing`` fail, the others wait for :meth:`open`."""

    def __init__(self, world: World, cls: MembershipService, *, failing: int = 0) -> None:
        self.failing = failing
        self.reached = self.failed = self.passed = 0
        self._world = world
        self._opened = asyncio.Event()
        self._barrier = cls.group.read_barrier
        cls.group.read_barrier = self.pass_  # type: ignore[method-assign]

    async def pass_(self, deadline_s: float) -> None:
        self.reached += 1
        if self.failed < self.failing:
            self.failed += 1
            raise Unavailable("no quorum confirmed in time")
        late_s = -asyncio.get_running_loop().time()
        await self._opened.wait()
        late_s += asyncio.get_running_loop().time()
        await self._barrier(deadline_s + late_s)
        self.passed += 1

    def open(self) -> None:
        self._world.at(self._world.now, self._opened.set)


@pytest.mark.parametrize("seed", range(3))
def test_a_last_call_that_failed_is_repeated_although_something_wakes_the_leader(seed: int) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        master = cluster.services["n1"]
        barriers = Barriers(world, master, failing=2)
        barriers.open()
        world.crash("n5")
        run_until(world, lambda: barriers.failed == 1, timeout_s=20.0, what="a last call to fail")
        world.at(world.now, master._leader.wake)
        run_until(world, lambda: barriers.failed == 2, timeout_s=20.0, what="the next one to fail")
        world.at(world.now, master._leader.wake)
        run_until(world, lambda: "n5" not in master.view.online, timeout_s=20.0, what="n5 to be expelled")


@pytest.mark.parametrize("seed", range(3))
def test_a_node_that_is_found_dead_during_a_last_call_gets_the_next_one(seed: int) -> None:
    """The first goes to n4, which answers when n5 has been found dead: nothing has to be decided after it."""
    with World(seed) as world:
        cluster = settled_cluster(world)
        master = cluster.services["n1"]
        call, called, answer = master.endpoint.call, [], asyncio.Event()

        async def slow_call(to: Any, service: str, function: str, *args: Any, **options: Any) -> Any:
            if function == "last_call":
                called.append(to)
                await answer.wait()
            return await call(to, service, function, *args, **options)

        master.endpoint.call = slow_call  # type: ignore[method-assign]
        world.pause("n4")
        run_until(world, lambda: "n4" in called, timeout_s=20.0, what="a last call")
        world.resume("n4")
        world.crash("n5")
        run_until(world, lambda: "n5" in master._state.found_dead(), timeout_s=20.0, what="n5 to be found dead")
        world.at(world.now, answer.set)
        run_until(world, lambda: "n5" not in master.view.online, timeout_s=20.0, what="n5 to be expelled")
        assert called[:2] == ["n4", "n5"]
        assert "n4" in master.view.online


def hold_a_last_call(world: World, cluster: Cluster) -> Barriers:
    """n5 is silent until its last call is over, and answers before the master knows that it may declare it dead."""
    barriers = Barriers(world, cluster.services["n1"])
    world.pause("n5")
    run_until(world, lambda: barriers.reached == 1, timeout_s=20.0, what="the last call to be over")
    world.resume("n5")
    run_until(world, cluster.settled, timeout_s=20.0, what="n5 to answer")
    return barriers


@pytest.mark.parametrize("seed", range(3))
def test_a_node_that_answers_right_after_a_last_call_is_not_expelled(seed: int) -> None:
    with World(seed) as world:
        cluster = settled_cluster(world)
        before = set(cluster.histories)
        hold_a_last_call(world, cluster).open()
        world.run_for(5.0)
        assert set(cluster.histories) == before, "somebody was expelled"


@pytest.mark.parametrize("seed", range(3))
def test_a_last_call_counts_for_one_incarnation_only(seed: int) -> None:
    """n5 has answered, is found dead once more in a later incarnation, and answers the last call for that."""
    with World(seed) as world:
        cluster = settled_cluster(world)
        master, before = cluster.services["n1"], set(cluster.histories)
        barriers = hold_a_last_call(world, cluster)
        world.pause("n5")
        run_until(world, lambda: "n5" in master._state.found_dead(), timeout_s=20.0, what="n5 to be found dead again")
        assert master._state.found_dead()["n5"] > master.view.members["n5"].incarnation
        barriers.open()
        run_until(world, lambda: barriers.passed == 1, timeout_s=20.0, what="the first last call to end")
        world.resume("n5")
        world.run_for(5.0)
        assert set(cluster.histories) == before, "somebody was expelled"


SEEDS = (1, 2, 3, 8, 22, 26, 37, 84)
"""Under the rule of before (the first of the ring that sees a majority of those online decides, without a vote on what)
the seeds 8, 22, 26 and 37 had epochs that were numbered twice, by two masters."""


@pytest.mark.slow_except("1", "2")
@pytest.mark.parametrize("seed", SEEDS)
def test_all_nodes_converge_on_one_view_after_any_faults(seed: int) -> None:
    assert run(seed).forks == 0


def test_without_majorities_every_partition_forks(monkeypatch: pytest.MonkeyPatch) -> None:
    """The classical mistake: whoever says that he leads does."""
    monkeypatch.setattr(
        "gostore.store.raft.configuration._majority", lambda voters, numbers: max(numbers.values(), default=0)
    )
    forks = [storm(seed).forks for seed in range(32)]
    assert sum(forks) > len(forks)
    assert sum(map(bool, forks)) > len(forks) // 2
