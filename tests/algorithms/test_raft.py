"""Raft follows Figure 8 of its paper, and makes progress under lasting faults and after long outages."""

from random import Random

import pytest

import gostore as gs
from gostore.algorithms import Raft
from gostore.algorithms.raft import Role
from gostore.algorithms.state_machines import Command

SERVERS = ("S1", "S2", "S3", "S4", "S5")


class SingleEntries(Raft):
    """Sends one entry per message, so that a leader can be interrupted between two of them."""

    def entries_after(self, length):
        return tuple(self.log[length : length + 1])


class CountsReplicas(SingleEntries):
    """Commits an entry of any term that a majority stores."""

    def may_commit(self, index):
        return self.is_majority(1 + sum(match >= index for match in self.match_index.values()))


class Handle:
    """The ``me`` of a server whose messages wait in a list, and whose timers never expire by themselves."""

    def __init__(self, name, in_flight):
        self.name = name
        self.peers = tuple(server for server in SERVERS if server != name)
        self.in_flight = in_flight
        self.storage = {}
        self.random = Random(0)
        self.delivered = []
        self.deliver = self.delivered.append
        self.timer = self.cancel = self.explain = lambda *arguments: None

    def nodes(self):
        return SERVERS

    def send(self, to, message):
        self.in_flight.append((self.name, to, message))


class Figure8:
    """Five servers that have reached the state (c) of the figure."""

    def __init__(self, cls):
        self.cls = cls
        self.in_flight = []
        self.servers = {name: cls(Handle(name, self.in_flight)) for name in SERVERS}
        self.elect("S2", SERVERS)
        self.write("S2", "first")
        self.exchange(SERVERS)
        self.servers["S2"].send_heartbeats()
        self.exchange(SERVERS)
        # (a) S1 leads term 2, and replicates entry 2 to S2 only.
        self.elect("S1", SERVERS)
        self.write("S1", "of term 2")
        self.exchange(["S1", "S2"])
        assert self.terms() == [[1, 2], [1, 2], [1], [1], [1]]
        # (b) S1 crashes. S5 wins term 3, and accepts another entry 2.
        self.restart("S1")
        self.elect("S5", ["S3", "S4", "S5"])
        self.write("S5", "of term 3")
        assert self.terms() == [[1, 2], [1, 2], [1], [1], [1, 3]]
        # (c) S5 crashes. S1 wins term 4, and replicates its old entry until it knows that a majority stores it.
        self.restart("S5")
        self.elect("S1", ["S1", "S2", "S3", "S4"])
        for follower in ("S3", "S4"):
            self.servers["S1"].replicate_to(follower)
            self.exchange(["S1", follower], until=lambda name=follower: self.servers["S1"].match_index[name] == 2)
        assert self.terms() == [[1, 2, 4], [1, 2], [1, 2], [1, 2], [1, 3]]

    def terms(self):
        return [[entry.term for entry in server.log] for server in self.servers.values()]

    def exchange(self, group, until=lambda: False):
        """Deliver the messages within a group, and lose all others."""
        while self.in_flight and not until():
            sender, receiver, message = self.in_flight.pop(0)
            if sender in group and receiver in group:
                self.servers[receiver].on_message(sender, message)
        self.in_flight.clear()

    def elect(self, name, group):
        """Let a server stand in up to three terms, and stop the messages as soon as it leads."""
        server = self.servers[name]
        for _ in range(3):
            if not server.is_leader:
                server.on_timer("heartbeat")
                self.exchange(group, until=lambda: server.is_leader)

    def write(self, name, value):
        self.servers[name].propose(Command(value, name, "write", (value,)))

    def restart(self, name):
        self.in_flight.clear()
        self.servers[name] = self.cls(self.servers[name].me)

    def replace_s1_by_s5(self):
        self.restart("S1")
        self.elect("S5", SERVERS[1:])
        if self.servers["S5"].is_leader:
            self.servers["S5"].send_heartbeats()
            self.exchange(SERVERS)

    def executed(self):
        return {command.id for server in self.servers.values() for command in server.me.delivered}


def test_figure_8d_overwrites_an_entry_that_a_majority_stores_and_that_nobody_has_executed():
    figure = Figure8(SingleEntries)
    figure.replace_s1_by_s5()
    assert figure.terms() == [[1, 3, 5]] * 5
    assert figure.executed() == {"first", "of term 3"}


def test_figure_8d_loses_an_executed_command_if_a_leader_counts_the_replicas_of_an_old_entry():
    figure = Figure8(CountsReplicas)
    figure.replace_s1_by_s5()
    assert figure.executed() == {"first", "of term 2", "of term 3"}


def test_figure_8e_commits_the_old_entry_with_one_of_the_current_term():
    figure = Figure8(SingleEntries)
    figure.servers["S1"].send_heartbeats()
    figure.exchange(["S1", "S2", "S3"])
    figure.replace_s1_by_s5()
    assert not figure.servers["S5"].is_leader
    assert figure.terms() == [[1, 2, 4], [1, 2, 4], [1, 2, 4], [1, 2], [1, 3]]
    assert figure.executed() == {"first", "of term 2"}


@pytest.mark.parametrize("seed", range(3))
def test_a_leader_that_receives_nothing_steps_down(seed):
    with gs.simulate(gs.role(Raft, leader="n3"), 5, seed=seed) as cluster:
        cluster.ask_sync("n1", "write", 1)
        assert cluster.instances()["n3"].role is Role.LEADER
        cluster.faults.isolate_sync("n3", direction="in")
        assert cluster.ask_sync("n1", "cas", 1, 2)
        assert cluster.instances()["n3"].role is not Role.LEADER


def test_a_follower_catches_up_on_more_than_one_message_can_carry():
    with gs.simulate(gs.role(Raft, leader="n1"), 3, seed=1) as cluster:
        cluster.faults.kill_sync("n3")
        for number in range(30):
            cluster.ask_sync("n1", "write", number, "x" * 90_000)
        cluster.faults.restart_sync("n3")
        cluster.eventually_sync(lambda nodes: len(nodes["n3"].machine.values) == 30)
        assert {node.term for node in cluster.instances().values()} == {1}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:the receive buffer")
@pytest.mark.filterwarnings("ignore:Raft assumes delays of at most")  # The time in a queue counts as a delay.
@pytest.mark.parametrize("clients", [256, 1024])
def test_load_alone_causes_no_election(clients):
    protocol = gs.role(Raft, leader="n1")
    with gs.simulate(protocol, 5, seed=1, latency=gs.algorithms.FIVE_REGIONS, service_time=0.002) as cluster:
        cluster.ask_sync("n1", "read")
        writes = cluster.load_sync(None, lambda number: ("write", number), clients=clients, seconds=4)
        assert set(writes.outcome) == {"ok"}
        assert {node.term for node in cluster.instances().values()} == {1}
