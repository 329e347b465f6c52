"""No acknowledged write vanishes, and none waits needlessly: limits, snapshots, launches and operators' requests."""

import asyncio
import itertools
from dataclasses import dataclass

import networkx as nx
import pytest

import gostore as gs
from gostore.algorithms import COPS, DeployedRaft, Dynamo, HyParView, Raft, SnapshotRaft, Spanner
from gostore.common.errors import RequestFailed


@pytest.mark.slow_for("70-0")
@pytest.mark.parametrize(("count", "padding"), [(70, 0), (4, 300_000)])
def test_dynamo_refuses_a_put_instead_of_dropping_a_sibling(count, padding):
    async def put_all():
        nodes = ["n1"] if padding else list(cluster.nodes)
        puts = [cluster.ask(nodes[item % len(nodes)], "put", [item, "x" * padding], None) for item in range(count)]
        return await asyncio.gather(*puts, return_exceptions=True)

    with gs.simulate(Dynamo, 3, seed=1) as cluster:
        acknowledged = {item for item, error in enumerate(cluster.run(put_all())) if error is None}
        assert 0 < len(acknowledged) < count
        for node in cluster.nodes:
            values, context = cluster.ask_sync(node, "get")
            assert acknowledged <= {item for item, _ in values}
        cluster.ask_sync("n1", "put", "merged", context)
        assert "merged" in cluster.ask_sync("n2", "get")[0]


@dataclass
class Account:
    balance: int = 0


class TwoIndexes:
    def __init__(self):
        self.by_number = {1: Account()}
        self.by_name = [("ann", self.by_number[1])]

    def add(self):
        self.by_number[1].balance += 1
        return self.by_name[0][1].balance


class ListInClass:
    items = []  # noqa: RUF012

    def add(self):
        ListInClass.items.append(1)
        return len(self.items)


class NumberInClass:
    total = 0

    def add(self):
        NumberInClass.total += 1
        return self.total


class Cycle:
    def __init__(self):
        self.items = []

    def add(self):
        self.items.append(self.items)
        return len(self.items)


TOTAL = 0
ACCOUNTS = {"ann": Account()}
TICKETS = itertools.count(1)


def count_in_global():
    global TOTAL  # noqa: PLW0603
    TOTAL += 1
    return TOTAL


def count_in_default(calls=[]):  # noqa: B006
    calls.append(1)
    return len(calls)


class Bank:
    @staticmethod
    def pay():
        ACCOUNTS["ann"].balance += 1
        return ACCOUNTS["ann"].balance


class GlobalOfHelper:
    def add(self):
        return count_in_global()


class DefaultOfHelper:
    def add(self):
        return count_in_default()


class ObjectOfOtherClass:
    def add(self):
        return Bank.pay()


class GlobalIterator:
    def add(self):
        return next(TICKETS)


class OnlyReadsGlobals(TwoIndexes):
    def add(self):
        return super().add() + ACCOUNTS["ann"].balance + len(nx.empty_graph())


def count_across_restarts(machine):
    """Check that a counter continues after restarts, and return the number of discarded entries."""
    with gs.simulate(gs.role(SnapshotRaft, state_machine=machine, snapshot_interval=2), 1) as cluster:
        for total in range(1, 6):
            assert cluster.ask_sync("n1", "add") == total
            cluster.sleep_sync(0.2)
            cluster.faults.restart_sync("n1")
        return cluster.instances()["n1"].log.start


@pytest.mark.slow_except("TwoIndexes")
@pytest.mark.parametrize("machine", [TwoIndexes, ListInClass, OnlyReadsGlobals])
def test_a_snapshot_restores_shared_parts(machine):
    assert count_across_restarts(machine) > 0


@pytest.mark.slow_except("DefaultOfHelper")
@pytest.mark.parametrize(
    "machine", [NumberInClass, Cycle, GlobalOfHelper, DefaultOfHelper, ObjectOfOtherClass, GlobalIterator]
)
def test_a_node_warns_and_keeps_its_log_if_a_snapshot_would_differ(machine):
    with pytest.warns(RuntimeWarning, match="a snapshot cannot hold"):
        assert count_across_restarts(machine) == 0


@pytest.mark.slow
@pytest.mark.processes
def test_the_timestamps_of_spanner_continue_across_launches(tmp_path):
    spanner = gs.role(Spanner, shards=1, replicas=1, log=SnapshotRaft, leaders=["n1"])
    for launch in range(3):
        with gs.launch(spanner, 1, path=tmp_path) as cluster:
            assert cluster.ask_sync("n1", "read", "x", timeout_s=60) == (launch or None)
            cluster.load_sync("n1", ("write", "x", launch + 1), rate=20, count=1 + 10 * (2 - launch), timeout_s=60)
            recording = cluster.recording_sync()
    assert gs.replay(recording, spanner).reproduced


@pytest.mark.parametrize(
    "placement", [{"leaders": ["n2", "n6"]}, {"log": gs.role(Raft, leader="n2"), "leaders": {1: "n6"}}]
)
def test_the_leaders_of_spanner_can_be_placed(placement):
    with gs.simulate(gs.role(Spanner, **placement), 6) as cluster:
        cluster.sleep_sync(0.1)
        leaders = [log.leader for node in cluster.instances().values() for log in node.shards.logs.values()]
    assert leaders == ["n2"] * 3 + ["n6"] * 3


def test_a_leader_outside_its_shard_is_refused():
    with pytest.raises(gs.GoStoreError, match="that shard is on n4, n5, n6"):
        gs.simulate(gs.role(Spanner, leaders=["n1", "n1"]), 6).start_sync()


@pytest.mark.parametrize("removed", ["n1", "n2"])
def test_a_removal_that_would_lose_the_quorum_is_refused(removed):
    with gs.simulate(gs.role(DeployedRaft, leader="n1"), 3) as cluster:
        cluster.ask_sync("n1", "write", 1)
        cluster.sleep_sync(0.01)
        cluster.faults.kill_sync("n3")
        with pytest.raises(RequestFailed, match="would lose the quorum"):
            cluster.ask_sync("n1", "remove_server", removed)
        cluster.ask_sync("n1", "remove_server", "n3")
        cluster.ask_sync("n1", "remove_server", removed)
        assert cluster.ask_sync("n1", "read") == 1


@pytest.mark.slow_for("400-1-None-1")
@pytest.mark.parametrize(("count", "size", "bandwidth", "within_s"), [(400, 1, None, 1), (18, 10_000, 2e5, 1.8)])
def test_cops_catches_up_at_the_speed_of_the_network(count, size, bandwidth, within_s):
    with gs.simulate(COPS, 2, seed=1, latency=0.02, bandwidth=bandwidth) as cluster:
        cluster.faults.kill_sync("n2")
        cluster.load_sync("n1", lambda number: ("write", number, "x" * size), clients=4, count=count)
        cluster.sleep_sync(within_s)
        cluster.faults.restart_sync("n2")
        cluster.sleep_sync(within_s)
        assert not cluster.instances()["n1"].outbox
        assert cluster.statistics_sync()["n2"]["messages"]["Write"]["received"] < 1.2 * count


@pytest.mark.slow
@pytest.mark.parametrize("latency", [None, 0.05])
def test_simultaneous_joins_give_hyparview_a_random_overlay(latency):
    with gs.simulate(HyParView, 120, seed=1, latency=latency) as cluster:
        cluster.sleep_sync(2)
        overlay = cluster.graph(edges="active").to_undirected()
    assert nx.is_connected(overlay)
    assert nx.average_clustering(overlay) < 0.08


def test_separate_groups_violate_nothing_together():
    with gs.simulate({name: gs.role(Raft, 1, group=name) for name in "ab"}) as cluster:
        cluster.ask_sync("a1", "write", 1)
        cluster.ask_sync("b1", "read")
        cluster.ask_sync("b1", "write", 2)
        for model in ("register", "agreement"):
            assert "the groups a, b would violate" in gs.check(cluster, model).reason
        assert gs.check(cluster, "register", initial=7).outcome == "violated", "b alone has read another value"


def test_a_replay_without_the_byzantine_nodes_says_so():
    with gs.simulate(gs.algorithms.PBFT, 4, byzantine={"n4": "silent"}) as cluster:
        cluster.ask_sync("n1", "write", 1)
        assert "n4 was Byzantine" in gs.replay(cluster.recording_sync(), gs.algorithms.PBFT).divergence_cause
