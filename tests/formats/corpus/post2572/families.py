"""Subclasses and stacks of the entries that are not logs."""

import networkx as nx

import gostore as gs
from gostore import algorithms as library


def run(protocol, nodes, *requests, seconds=2, read=None, **options):
    """Return the replies to the requests, and then each node's attribute ``read``, or else its deliveries."""
    with gs.simulate(protocol, nodes, seed=1, latency=0.005, **options) as cluster:
        replies = [cluster.ask_sync(*request) for request in requests]
        cluster.sleep_sync(seconds)
        if read is None:
            return replies, [cluster.delivered(node) for node in cluster.nodes]
        return replies, [getattr(node, read) for node in cluster.instances().values()]


def triangle():
    graph = nx.Graph()
    graph.add_weighted_edges_from([(0, 1, 1), (1, 2, 2), (0, 2, 4)])
    return graph


BROADCASTS = (("n1", "broadcast", "a"), ("n1", "broadcast", "b"))


class Shouting(library.FifoBroadcast):
    def broadcast(self, value):
        super().broadcast(self.release(value))

    def release(self, value):
        return value.upper()


def program_fifo_with_own_release():
    return run(Shouting, 3, *BROADCASTS)


class Unanimous(library.UniformReliableBroadcast):
    def quorum(self):
        return len(self.me.nodes())


def program_stack_of_broadcasts():
    below = gs.role(library.CausalBroadcast, below=Unanimous)
    return run(gs.role(library.TotalOrderBroadcast, below=below), 3, *BROADCASTS)


class Finishing(library.UniformReliableBroadcast):
    def __init__(self, me):
        super().__init__(me)
        self.finished = []

    def relay(self, message):
        self.finished.append(message.value)
        super().relay(message)


def program_layer_with_own_attribute():
    return run(gs.role(library.FifoBroadcast, below=Finishing), 3, *BROADCASTS)


class OneBehind(library.CausalBroadcast):
    def is_ready(self, origin, message):
        return len(self.held_back) > 1 and super().is_ready(origin, message)


def program_causal_is_ready():
    return run(OneBehind, 3, *BROADCASTS)


class LastLeads(library.EventualLeader):
    def choose(self, suspected):
        return max(set(self.me.nodes()) - suspected)


def program_leader_over_swim():
    with gs.simulate(gs.role(LastLeads, detector=library.SWIM), 3, seed=1) as cluster:
        cluster.faults.kill_sync("n3")
        cluster.sleep_sync(10)
        return cluster.instances()["n1"].leader


class Tolls(library.BellmanFord):
    def __init__(self, me):
        super().__init__(me)
        if me.label == 2:
            self.lengths = {peer: length + 10 for peer, length in self.lengths.items()}


def program_bellman_ford_lengths():
    return run(Tolls, triangle(), read="distance")


class Weighing(library.GHS):
    total = None

    def weight(self):
        return sum(self.weights[peer][0] for peer in self.branches)

    def finish(self):
        super().finish()
        self.total = self.weight()


def program_ghs_with_own_weight():
    return run(Weighing, triangle(), read="total")


class Marking(library.Luby):
    def is_marked(self, rival):
        return rival > self.me.name

    def beats(self, rival, marked):
        return self.is_marked(rival)


def program_luby_with_own_method():
    with gs.simulate(Marking, nx.cycle_graph(6), seed=1) as cluster:
        cluster.wait_settled_sync()
        return [node.is_member for node in cluster.instances().values()]


class Snapshots(library.ChandyLamport):
    markers_seen = 0

    def on_marker(self, sender, message):
        self.markers_seen += 1

    def on_message(self, sender, message):
        self.on_marker(sender, message)
        super().on_message(sender, message)


def program_snapshot_with_own_on_marker():
    return run(Snapshots, 3, ("n1", "snapshot"), read="markers_seen")


class SmallestWins(library.ChangRoberts):
    def gives_way_to(self, label):
        return label < self.me.label


def program_election_rule():
    return run(SmallestWins, 4)


def program_inherited_example():
    return gs.explore(SmallestWins.example()).outcome


class Polite(library.RicartAgrawala):
    def has_priority_over(self, rival, number):
        return False


def program_broken_lock():
    return gs.explore(Polite.example()).outcome


class Advising(library.Raymond):
    def __init__(self, me):
        super().__init__(me)
        self.advice = []

    def assign_privilege(self):
        self.advice.append(self.queue[0])
        super().assign_privilege()


def program_lock_with_own_attribute():
    return run(Advising, 3, ("n3", "enter"), ("n3", "leave"), read="advice")


class Hasty(library.FloodSet):
    def rounds(self):
        return 1


def program_too_few_rounds():
    return gs.explore(Hasty.example()).outcome


class Doubling(library.Paxos):
    def choose_value(self):
        return 2 * super().choose_value()


def program_paxos_value():
    return run(Doubling, 3, ("n1", "propose", 4))


class Veto(library.TwoPhaseCommit):
    def count(self, voter, is_yes):
        super().count(voter, is_yes and voter != "n3")


def program_commit_with_veto():
    return run(Veto, 3, ("n1", "commit"))


class Serving(library.ABD):
    served = 0

    def serve(self):
        self.served += 1

    async def write_back(self, key, version):
        self.serve()
        await super().write_back(key, version)


def program_register_with_own_serve():
    return run(Serving, 3, ("n1", "write", 1), ("n2", "read"), read="served")


class Cart(library.Dynamo):
    def reconcile(self, values):
        return sorted({item for value in values for item in value})


def program_dynamo_reconcile():
    return run(Cart, 3, ("n1", "write", "cart", ["tea", "jam"]), ("n2", "read", "cart"))


class Selective(library.Kademlia):
    def remember(self, node):
        if node != "n5":
            super().remember(node)


def program_kademlia_remember():
    with gs.simulate(gs.role(Selective, is_joined=True), 8, seed=1) as cluster:
        return [sorted(node.known_nodes()) for node in cluster.instances().values()]


class Discreet(library.Kademlia):
    def known_nodes(self):
        return [node for node in super().known_nodes() if node != "n5"]


def program_kademlia_known_nodes():
    return run(gs.role(Discreet, is_joined=True), 6, ("n1", "lookup", "n5"), seconds=0.1)


class Caching(library.Kademlia):
    def __init__(self, me):
        super().__init__(me, is_joined=True)
        self.store = []

    def on_request(self, request):
        self.store.append(request.kind)
        super().on_request(request)


def program_kademlia_with_own_store():
    return run(Caching, 4, ("n1", "put", "x", 1), ("n2", "get", "x"), read="store")


class RefreshesOnce(library.Kademlia):
    def on_start(self):
        self.refresh()


class WithoutFingers(library.Chord):
    async def on_start(self):
        while True:
            if not self.successors:
                await self.join()
            await self.me.sleep(self.period_s)
            await self.stabilize()


def late_lookup(protocol):
    with gs.simulate(protocol, 4, seed=1) as cluster:
        cluster.sleep_sync(10)
        return cluster.ask_sync("n3", "lookup", "n2", timeout_s=0.2)


def program_kademlia_with_own_start():
    return late_lookup(RefreshesOnce)


def program_chord_with_own_loop():
    return late_lookup(WithoutFingers)


class KnowsTheRing(library.Chord):
    def assume_ring(self, ring):
        self.size = len(ring)
        super().assume_ring(ring)


def program_chord_assume_ring():
    return run(gs.role(KnowsTheRing, successors=1, is_joined=True), 10, seconds=0.01, read="size")


class Joining(library.Cyclon):
    def has_joined(self):
        return bool(self.view)

    def on_timer(self, name):
        self.was_member = self.has_joined()
        super().on_timer(name)


def program_cyclon_with_own_method():
    return run(Joining, 4, seconds=6, read="was_member")


class Mutable(library.HyParView):
    silent = False

    def on_request(self, request):
        request.reply(self.silent)


def program_hyparview_with_own_flag():
    return run(Mutable, 4, ("n2", "is_silent"), read="silent")


class Line(library.Plumtree):
    def on_start(self):
        self.set_neighbours({"n1": ["n2"], "n2": ["n1"], "n3": []}[self.me.name])


def program_plumtree_with_own_neighbours():
    return run(Line, 3, *BROADCASTS)


class Local:
    value = None

    def on_request(self, request):
        if request.kind == "write":
            self.value = request.args[0]
        request.reply(self.value if request.kind == "read" else None)


def program_one_time_clients():
    with gs.simulate(Local, 2) as cluster:
        cluster.ask_sync("n1", "write", 1)
        cluster.sleep_sync(1)
        cluster.ask_sync("n2", "read")
    verdicts = [gs.check(cluster.history, "register", consistency=model) for model in ("sequential", "strongest")]
    return [(verdict.outcome, verdict.consistency) for verdict in verdicts]
