"""Subclasses and stacks that use the entries, rules and parameters which this release added."""

import asyncio

import networkx as nx

import gostore as gs
from gostore import algorithms as library


def run(protocol, nodes, *requests, read=None):
    """Return the replies to the requests, and then each node's attribute ``read``."""
    with gs.simulate(protocol, nodes, seed=1, latency=0.005) as cluster:
        replies = []
        for request in requests:
            replies.append(cluster.ask_sync(*request, timeout_s=30))
            cluster.sleep_sync(1)
        return replies, read and [getattr(node, read) for node in cluster.instances().values()]


async def write_at_once(cluster):
    await asyncio.gather(*[cluster.ask("n2", "write", number, timeout_s=30) for number in range(30)])


def burst(protocol, nodes=3):
    """Return a node after 30 concurrent writes."""
    with gs.simulate(protocol, nodes, seed=1, latency=0.005) as cluster:
        cluster.ask_sync("n2", "read", timeout_s=30)
        cluster.run(write_at_once(cluster))
        cluster.sleep_sync(1)
        return cluster.instances()["n2"]


class Narrow(library.Raft):
    WINDOW = 2


class Batching(library.Raft):
    handles_batches = True

    def propose(self, command):
        super().propose(command)


def program_batches():
    protocols = (Narrow, gs.role(Batching, window=2), gs.role(library.Raft, window=2, batch_size=1))
    return [(len(node.log) < 30, node.batch_size, len(node.attempts)) for node in map(burst, protocols)]


class Counting:
    applied_writes = 0
    delivered_writes = 0

    def apply(self, command):
        self.applied_writes += command.kind == "write"
        return super().apply(command)

    def deliver(self, command):
        self.delivered_writes += command.kind == "write"
        super().deliver(command)


class CountingRaft(Counting, library.DeployedRaft):
    pass


class CountingPaxos(Counting, library.MultiPaxos):
    pass


class CountingEPaxos(Counting, library.EPaxos):
    pass


class CountingHotStuff(Counting, library.HotStuff):
    pass


def program_apply_and_deliver():
    nodes = [burst(protocol, 4) for protocol in (CountingRaft, CountingPaxos, CountingEPaxos, CountingHotStuff)]
    return [(node.applied_writes, node.delivered_writes) for node in nodes]


class Stubborn(library.Raft):
    def step_down(self):
        pass


class Confident(library.Raft):
    def is_in_touch(self, followers):
        return True


def leads_alone(protocol):
    with gs.simulate(protocol, 3, seed=1) as cluster:
        cluster.ask_sync("n1", "write", 1)
        leader = cluster.instances()["n1"].leader
        cluster.faults.partition_sync([leader])
        cluster.sleep_sync(8)
        return cluster.instances()[leader].is_leader


def program_step_down():
    return [leads_alone(protocol) for protocol in (library.Raft, Stubborn, Confident)]


class Asker:
    def __init__(self, me, log):
        self.log = me.use(log)

    async def on_request(self, request):
        await self.log.ask("write", 3)
        return await self.log.ask("read")


def program_owner_asks():
    with gs.simulate(gs.role(Asker, log=library.PBFT), 4, seed=1, channels="fifo") as cluster:
        return cluster.ask_sync("n2", "go")


def program_systems():
    systems = (library.PrimaryBackup, library.ChainWithMaster, library.COPS, library.LeaseRaft)
    return [run(system, 3, ("n2", "write", "x", 1), ("n3", "read", "x")) for system in systems]


def program_spanner_over_a_subclass():
    requests = ("n1", "txn", [["append", "x", 1], ["append", "y", 2]]), ("n2", "txn", [["r", "y", None]])
    return run(gs.role(library.Spanner, log=Narrow), 6, *requests)


class Tenfold(library.ReplicatedCounter):
    def new_update(self, kind, *args):
        return super().new_update(kind, 10 * args[0])


def program_counter():
    return run(Tenfold, 2, ("n1", "add", 2), ("n2", "read"))


class Visited(library.Maekawa):
    visits = 0

    def admit(self):
        self.visits += 1
        super().admit()


def program_lock():
    return run(Visited, 4, ("n1", "enter"), ("n1", "leave"), ("n4", "enter"), read="visits")


class Siblings(library.Dynamo):
    async def values_and_context(self, key):
        values, _ = await super().values_and_context(key)
        return sorted(values)


def program_siblings():
    return run(Siblings, 3, ("n1", "put", 1, None), ("n2", "put", 2, None), ("n3", "get"))


class FirstValueWins(library.Kademlia):
    def store(self, key, value):
        self.values.setdefault(key, value)


def program_kademlia_store():
    return run(FirstValueWins, 4, ("n1", "put", "x", 1), ("n2", "put", "x", 2), ("n3", "get", "x"))


class Announcing(library.Chord):
    async def on_start(self):
        self.has_started = True
        await super().on_start()


def program_chord_waits_for_the_ring():
    return run(Announcing, 4, ("n3", "lookup", "n2"))


class Blocking(library.TwoPhaseCommit):
    def abort_alone(self):
        self.me.deliver("alone")
        super().abort_alone()


def program_commit():
    with gs.simulate(Blocking, 3, seed=1) as cluster:
        cluster.ask_sync("n3", "refuse")
        return cluster.ask_sync("n1", "commit"), cluster.delivered("n3")


class Shallow(library.BreadthFirstSearch):
    def accepts(self, offer):
        return super().accepts(offer) and self.me.label != 3


def program_over_a_synchronizer():
    with gs.simulate(library.over(Shallow, library.AlphaSynchronizer), nx.path_graph(4), seed=1) as cluster:
        cluster.wait_settled_sync()
        return [node.upper.depth for node in cluster.instances().values()]


def program_directed_lengths():
    graph = nx.DiGraph()
    graph.add_weighted_edges_from([(0, 1, 1), (1, 0, 7), (1, 2, 2), (2, 1, 9)])
    with gs.simulate(library.BellmanFord, graph, seed=1) as cluster:
        cluster.wait_settled_sync()
        return [node.distance for node in cluster.instances().values()]


@gs.solves("election", winner="smallest")
class SmallestWins(library.ChangRoberts):
    def gives_way_to(self, label):
        return label < self.me.label


def program_declared_problem():
    return gs.explore(SmallestWins.example()).outcome
