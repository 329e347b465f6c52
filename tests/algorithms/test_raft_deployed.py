"""Raft's extensions combine in any subset, and together survive joins, departures and faults in constant space."""

import asyncio
import gc
import itertools
import os
import sys
from contextlib import suppress
from random import Random

import pytest

import gostore as gs
from gostore.algorithms import (
    DeployedRaft,
    LeaseRaft,
    PreVoteRaft,
    Raft,
    ReadIndexRaft,
    ReconfigurableRaft,
    SnapshotRaft,
)
from gostore.algorithms.mistakes import raft_deployed
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.object_attributes import Handle

# A cluster that has shrunk to two nodes meets the same faults, and only has to survive them.
pytestmark = pytest.mark.filterwarnings("ignore:.* assumes at most 0 faulty nodes")

SEEDS = int(os.environ.get("GOSTORE_SEEDS", "100"))
CHANGES = {"add_server": None, "remove_server": None}
PATIENT = {"retry": 0.4, "timeout_s": 120}

SUBSETS = [
    tuple(filter(None, choice))
    for choice in itertools.product(
        (None, PreVoteRaft), (None, ReadIndexRaft, LeaseRaft), (None, SnapshotRaft), (None, ReconfigurableRaft)
    )
]


def combination(bases):
    return type("Combined", bases, {}) if len(bases) > 1 else next(iter(bases), Raft)


def members_are_the_nodes(nodes):
    return all(set(node.members) == set(nodes) for node in nodes.values())


class ChurnRun:
    """Clients that retry, an operator who replaces nodes, and faults, all at the same time."""

    def __init__(self, cluster, seed, has_changes=True):
        self.cluster = cluster
        self.rng = Random(seed)
        self.has_changes = has_changes
        self.values = itertools.count(1)
        self.is_over = False

    def any_node(self):
        return self.rng.choice(list(self.cluster.nodes))

    async def run(self):
        await asyncio.gather(self.operate(), self.disturb(), *map(self.send_requests, ("ann", "bob", "eve")))
        for node in list(self.cluster.nodes):
            await self.cluster.ask(node, "write", node, **PATIENT)
            await self.cluster.ask(self.any_node(), "read", **PATIENT)

    async def send_requests(self, client):
        seen = None
        while not self.is_over:
            value = next(self.values)
            request = self.rng.choice([("read",), ("read",), ("write", value), ("cas", seen, value)])
            with suppress(gs.GoStoreError):  # the history records the error
                reply = await self.cluster.ask(self.any_node(), *request, client=client, retry=0.4, timeout_s=1.5)
                seen = reply if request[0] == "read" else value
            await self.cluster.sleep(self.rng.uniform(0, 0.2))

    async def operate(self):
        for change in self.rng.sample(["join", "join", "leave", "vanish"], 4):
            await self.cluster.sleep(self.rng.uniform(0, 3))
            if not self.has_changes:
                continue
            if change == "join" or len(self.cluster.nodes) < 3:
                await self.cluster.add_node()
            if change == "join":
                continue
            # A node that vanishes counts as crashed, so the others must be a majority of every configuration in use.
            names = set(self.cluster.nodes)
            await self.cluster.eventually(lambda nodes, names=names: self.has_committed(nodes, names), within_s=120)
            node = self.any_node()
            if change == "leave":
                await self.cluster.ask(self.any_node(), "remove_server", node, **PATIENT)
            await self.cluster.remove_node(node)
        self.is_over = True

    @staticmethod
    def has_committed(nodes, names):
        return any(set(node.configuration_at(node.commit_index).members) == names for node in nodes.values())

    async def disturb(self):
        faults = self.cluster.faults
        while not self.is_over:
            leaders = [name for name, node in self.cluster.instances().items() if node.is_leader]
            node = self.rng.choice(leaders) if leaders and self.rng.random() < 0.6 else self.any_node()
            kind = self.rng.choice(["both", "in", "out", "power cut", "pause", "network"])
            if kind == "power cut":
                await faults.power_cut(node)
            elif kind == "pause":
                await faults.pause(node)
            elif kind == "network":
                await faults.loss(0.2)
                await faults.duplicate(0.2)
                await faults.delay(0.0, 0.2)
            else:
                await faults.isolate(node, direction=kind)
            await self.cluster.sleep(self.rng.uniform(0.3, 2))
            if node in self.cluster.nodes and kind in ("power cut", "pause"):
                await (faults.resume if kind == "pause" else faults.restart)(node)
            await faults.heal()
            await self.cluster.sleep(self.rng.uniform(0, 0.7))


def churn(cls, seed):
    """Return the verdict on a run, after asserting that the cluster has ended in working order."""
    has_changes = issubclass(cls, ReconfigurableRaft)
    parameters = {"snapshot_interval": 4} if issubclass(cls, SnapshotRaft) else {}
    with gs.simulate(gs.role(cls, **parameters), 3, seed=seed, latency=(0.001, 0.03), hashed=False) as cluster:
        cluster.disable_recording()
        if issubclass(cls, LeaseRaft):
            cluster.faults.skew_sync("n1", 0.025)
            cluster.faults.skew_sync("n2", -0.025)
        cluster.run(ChurnRun(cluster, seed, has_changes).run())
        verdict = gs.check(cluster.history, "register", kinds=CHANGES)
        if verdict:
            assert not has_changes or cluster.eventually_sync(members_are_the_nodes)
            assert not cluster.failures
        return verdict


@pytest.mark.slow_except("0")
@pytest.mark.parametrize(
    "seed", [seed if seed < 2 else pytest.param(seed, marks=pytest.mark.sweep) for seed in range(SEEDS)]
)
def test_all_extensions_are_linearizable_with_joins_departures_and_faults(seed):
    assert churn(DeployedRaft, seed)


@pytest.mark.slow
def test_the_same_runs_catch_a_stale_read():
    assert any(churn(raft_deployed.LeaseNeverEnds, seed).outcome == "violated" for seed in range(100))


@pytest.mark.slow_except("ReadIndexRaft", "LeaseRaft", "PreVoteRaft")
@pytest.mark.parametrize("bases", SUBSETS, ids=lambda bases: "+".join(base.__name__ for base in bases) or "Raft")
def test_each_subset_works_in_either_order(bases):
    assert churn(combination(bases), seed=1)
    assert len(bases) < 2 or churn(combination(bases[::-1]), seed=2)


@pytest.mark.parametrize("bases", list(itertools.permutations([LeaseRaft, ReconfigurableRaft, SnapshotRaft])))
def test_a_combination_has_the_declarations_of_all_its_bases(bases):
    assumed = assumptions_of(combination(bases))
    assert (assumed.membership, assumed.clock_error_s, assumed.faults) == ("reconfigurable", 0.025, "crash-recovery")
    declared = {"snapshots": True, "reconfigures": True, "sizes": (4, 5)}
    assert gs.solved_problem(combination(bases))[1] == declared | {"tested_with": {"snapshot_interval": (1, 2, 4)}}


def memory_of(node):
    """Return the bytes of all objects that a node's attributes reach, without code and without the simulator."""
    seen = {}
    waiting = [vars(node)]
    while waiting:
        value = waiting.pop()
        if id(value) not in seen and not callable(value) and not isinstance(value, Handle):
            seen[id(value)] = value
            waiting += gc.get_referents(value)
    return sum(map(sys.getsizeof, seen.values()))


async def send_requests(cluster, count):
    """Let eight clients send ``count`` requests in all: three writes to 50 keys for each read."""

    async def send(client):
        for number in range(client, count, 8):
            request = ("read", 1) if number % 32 < 8 else ("write", number % 50, number)
            await cluster.ask(f"n{number % 3 + 1}", *request, client=f"c{client}")

    await asyncio.gather(*map(send, range(8)))


def peak_sizes(cluster, requests):
    """Send requests, and return the largest memory and storage of any node, measured after every 100."""
    memory = storage = 0
    for _ in range(requests // 100):
        cluster.run(send_requests(cluster, 100))
        for node in cluster.instances().values():
            memory = max(memory, memory_of(node))
            storage = max(storage, gs.printed_length(dict(node.me.storage)))
    return memory, storage


@pytest.mark.slow
def test_memory_and_disk_stay_constant_over_20000_requests():
    with gs.simulate(DeployedRaft, 3, seed=1, hashed=False) as cluster:
        cluster.disable_recording()
        first = peak_sizes(cluster, 2_000)
        cluster.run(send_requests(cluster, 16_000))
        last = peak_sizes(cluster, 2_000)
    print(f"bytes of memory and characters in storage: {first} at first, {last} at last")
    assert last[0] < 1.1 * first[0]
    assert last[1] < 1.1 * first[1]


@pytest.mark.slow
def test_the_same_measurement_sees_plain_raft_grow():
    with gs.simulate(Raft, 3, seed=1, hashed=False) as cluster:
        first = peak_sizes(cluster, 400)
        last = peak_sizes(cluster, 400)
    assert last[0] > 1.5 * first[0]
    assert last[1] > 1.5 * first[1]


@pytest.mark.slow
@pytest.mark.processes
def test_real_processes_replace_every_node_and_start_again_from_their_directory(tmp_path):
    protocol = gs.role(DeployedRaft, snapshot_interval=3)
    with gs.launch(protocol, 3, path=tmp_path) as cluster:
        for value in range(10):
            cluster.ask_sync("n1", "write", value, **PATIENT)
        for old in ("n1", "n2", "n3"):
            cluster.add_node_sync()
            cluster.eventually_sync(members_are_the_nodes, within_s=120)
            cluster.remove_node_sync(old)
            cluster.eventually_sync(members_are_the_nodes, within_s=120)
        assert cluster.ask_sync("n6", "cas", 9, 10, **PATIENT)
        assert gs.check(cluster.history, "register")
        assert not cluster.failures
    with gs.launch(protocol, 3, path=tmp_path) as cluster:
        assert cluster.ask_sync("n4", "read", **PATIENT) == 10
        assert not cluster.failures
