"""Nodes that ``gostore init`` has all prepared found one cluster, and ``gostore status`` notices separate ones."""

import asyncio
import random

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.sim.machines.world import World
from gostore.store import node as node_module
from gostore.store.cls.first_start import discover_cluster
from gostore.store.config import DbConfig, NodeConfig
from tests.hosts.conftest import SECRET, NodeProcess

PORT = 7100
NAMES = ["n1", "n2", "n3", "n4"]
LISTS = {
    "one list for all": lambda name, hub: NAMES,
    "all list one node, which lists nobody": lambda name, hub: [] if name == hub else [hub],
    "one node lists all, which list nobody": lambda name, hub: NAMES if name == hub else [],
    "each lists the next": lambda name, hub: [NAMES[(NAMES.index(name) + 1) % len(NAMES)]],
}


def start_prepared(seed, contacts_of):
    """Start prepared nodes within 0.2 s, and return the names through which each then joins."""
    rng = random.Random(seed)
    hub = rng.choice(NAMES)
    with World(seed) as world:
        machines = {name: world.add_node(name) for name in NAMES}
        names = {f"{machine.address}:{PORT}": name for name, machine in machines.items()}

        async def start(name):
            await asyncio.sleep(rng.uniform(0, 0.2))
            join = tuple(f"{machines[other].address}:{PORT}" for other in contacts_of(name, hub))
            config = NodeConfig(
                name=name, data_dir="unused", secret=SECRET, host=machines[name].address, tcp_port=PORT, join=join
            )
            found = await discover_cluster(
                machines[name].env, config, is_marked=lambda: True, is_launched=False, stop=asyncio.Event()
            )
            return [names[contact] for contact in found.contacts]

        tasks = {name: machines[name].spawn(start(name), name="start") for name in NAMES}
        world.run_for(10)
        return {name: task.result() for name, task in tasks.items()}


@pytest.mark.parametrize("lists", LISTS)
@pytest.mark.parametrize("seed", range(3))
def test_one_of_several_prepared_nodes_founds_and_the_others_join_it(lists, seed):
    contacts = start_prepared(seed, LISTS[lists])
    (founder,) = (name for name in NAMES if not contacts[name])
    assert {contacts[name][0] for name in NAMES if name != founder} == {founder}


def start_nodes(monkeypatch, plan, unprepared=""):
    """Start each node of ``{name: (time, contacts)}``, and return the members that each knows in the end."""

    def discover_as_planned(env, *args, **keywords):
        return discover_cluster(env, *args, **keywords | {"is_marked": lambda: env.name != unprepared})

    async def start(name, start_s, contacts):
        await asyncio.sleep(start_s)
        config = NodeConfig(
            name=name, data_dir="unused", secret=SECRET, host=machines[name].address, tcp_port=PORT,
            join=tuple(f"{machines[other].address}:{PORT}" for other in contacts.split()), db=DbConfig(shards=1),
        )  # fmt: skip
        node = node_module.Node(config, machines[name].env, is_launched=False)
        await node.start()
        return node

    monkeypatch.setattr(node_module, "discover_cluster", discover_as_planned)
    with World(1) as world:
        machines = {name: world.add_node(name) for name in plan}
        tasks = [machines[name].spawn(start(name, *plan[name]), name="start") for name in plan]
        world.run_for(max(start_s for start_s, _ in plan.values()) + 12)
        return [sorted(task.result().cls.view.members) for task in tasks]


@pytest.mark.parametrize("starts_s", [(0, 1, 2.5), (0, 1.9, 2.1), (0, 2.5, 1), (8, 0, 0)])
def test_nodes_that_list_only_one_contact_found_one_cluster_however_late_they_start(starts_s, monkeypatch):
    plan = {name: (start_s, "n3") for name, start_s in zip(("n3", "n2", "n1"), starts_s, strict=True)}
    assert start_nodes(monkeypatch, plan) == [["n1", "n2", "n3"]] * 3


@pytest.mark.parametrize("its_contacts", ["n1", "n2", pytest.param("n1 n2 n3", marks=pytest.mark.slow)])
def test_prepared_nodes_wait_for_their_only_contact_and_meet_through_it(its_contacts, monkeypatch):
    plan = {"n1": (0, "n3"), "n2": (0, "n3"), "n3": (8, its_contacts)}
    assert start_nodes(monkeypatch, plan, unprepared="n3") == [["n1", "n2", "n3"]] * 3


def test_a_loser_names_the_winner_for_as_long_as_that_waits(monkeypatch):
    plan = {"n1": (0, "n4"), "n2": (0, "n1"), "n3": (10, "n2"), "n4": (16, "n1")}
    assert start_nodes(monkeypatch, plan, unprepared="n4") == [NAMES] * 4


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("second", ["n1", "n2"])
def test_status_fails_for_the_addresses_of_separate_clusters(second, tmp_path, request):
    def start(folder, name, **settings):
        (tmp_path / folder).mkdir()
        node = NodeProcess(tmp_path / folder / name, name, db={"shards": 1}, cls={"arrival_s": 0.0}, **settings)
        request.addfinalizer(node.stop)
        return node.address

    def status(*addresses):
        return CliRunner().invoke(main, ["status", "--at", ",".join(addresses)], env={"GOSTORE_SECRET": SECRET})

    first = start("a", "n1")
    member = start("b", "n3", join=[first])
    assert "separate" not in status(first, member).output
    result = status(first, member, start("c", second))
    assert (result.exit_code, "2 separate clusters" in " ".join(result.output.split())) == (1, True)
