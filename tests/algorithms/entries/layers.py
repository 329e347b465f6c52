"""Links, failure detectors, broadcasts, clocks and a synchronizer."""

from random import Random

import gostore as gs
from gostore.algorithms.hybrid_logical_clock import Timestamp
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.networks import connected, size_of

TITLE = "Layers"


async def links_trial(trial):
    cluster = trial.cluster
    accepted = []

    async def send():
        for value in range(20):
            await trial.think(1.0)
            sender, receiver = trial.rng.sample(trial.running * 2, 2)
            if sender != receiver:
                await trial.try_ask(sender, "send", receiver, value)
                accepted.append((receiver, (sender, value)))

    def arrived():
        return [(delivery.node, delivery.value) for delivery in cluster.deliveries]

    await trial.under_faults(send())
    due = {(to, (sender, value)) for to, (sender, value) in accepted if {sender, to} <= set(trial.running)}
    await trial.until(lambda: due <= set(arrived()))
    assert set(arrived()) <= set(accepted)
    assert len(set(arrived())) == len(arrived())


def links_costs():
    with gs.simulate(gs.algorithms.PerfectLinks, 2) as cluster:
        for value in range(5):
            cluster.ask_sync("n1", "send", "n2", value)
        cluster.wait_settled_sync()
        yield Cost(sent(cluster), 2 * 5, "messages for 5 values")


class KeepsDuplicates(gs.algorithms.PerfectLinks):
    """A retransmitted message is delivered again."""

    def is_duplicate(self, sender, number):
        return False


async def after_one_more_crash(trial, is_right):
    """Wait until all running nodes are right, both before and after the crash of the first one."""
    await trial.under_faults()
    for _ in range(2):
        await trial.until(lambda: all(map(is_right, trial.running)))
        if len(trial.running) > 1:
            await trial.cluster.faults.kill(trial.running[0])


async def detector_trial(trial):
    await trial.under_faults()
    await trial.cluster.faults.kill("n1")
    for _ in range(2):
        await trial.cluster.eventually(
            lambda nodes: all(one.suspected == {"n1"} for one in nodes.values()), within_s=30
        )
        await trial.think()


def detector_costs(cls):
    with gs.simulate(cls, 4) as cluster:
        cluster.sleep_sync(0.95)
        yield Cost(sent(cluster), 10 * 4 * 3, "messages in 10 periods, n = 4")


class NeverForgives(gs.algorithms.HeartbeatDetector):
    """A suspicion is never withdrawn."""

    def restore(self, peer):
        pass


async def leader_trial(trial):
    await after_one_more_crash(trial, lambda node: trial.cluster.delivered(node)[-1] == trial.running[0])


class KeepsItsLeader(gs.algorithms.EventualLeader):
    """A node changes its leader only when it suspects that one."""

    def choose(self, suspected):
        return super().choose(suspected) if self.leader in suspected else self.leader


def broadcast_trial(order=None, *, is_uniform=True, byzantine=None):
    async def run(trial):
        cluster = trial.cluster
        origins = {}

        async def broadcast(values):
            for value in values:
                await trial.think(2.0)
                origins[value] = trial.rng.choice(trial.running)
                await trial.try_ask(origins[value], "broadcast", value)

        def is_complete():
            due = {(origin, value) for value, origin in origins.items() if origin in correct}
            if is_uniform:
                due |= {delivery.value for delivery in cluster.deliveries}
            return all(due <= set(cluster.delivered(node)) for node in correct)

        await trial.under_faults(broadcast("abcdef"), broadcast("uvwxyz"))
        correct = [node for node in trial.running if node != byzantine]
        await trial.until(is_complete)
        assert all(origins[delivery.value[1]] == delivery.value[0] for delivery in cluster.deliveries)
        assert gs.check(cluster.deliveries, "once")
        assert order is None or gs.check(cluster.deliveries, order)

    return run


def broadcast_costs(cls, formula):
    for size in (4, 7):
        with gs.simulate(cls, size) as cluster:
            cluster.ask_sync("n2", "broadcast", "a")
            cluster.sleep_sync(5)
            yield Cost(sent(cluster, "Data"), formula(size), f"values on the links, n = {size}")


class ForgetsItself(gs.algorithms.BestEffortBroadcast):
    """The origin sends only to the others."""

    def deliver_locally(self, value):
        pass


class DeliversAtOnce(gs.algorithms.UniformReliableBroadcast):
    """A node delivers a value when it first sees it."""

    def quorum(self):
        return 1


class SkipsGaps(gs.algorithms.FifoBroadcast):
    """The lowest number that has arrived is delivered, without waiting for a gap."""

    def next_of(self, origin):
        return min(self.held_back, default=None)


class OnlyFifo(gs.algorithms.CausalBroadcast):
    """Only the origin's own entry of the vector is compared."""

    def is_ready(self, origin, message):
        return self.delivered[origin] >= message.past[origin]


class DeliversOwnProposal(gs.algorithms.TotalOrderBroadcast):
    """A node delivers the values that it has, instead of the decided batch."""

    def deliver_batch(self, batch):
        values = self.unordered | batch.values
        batch.values.clear()
        batch.values.update((key, value) for key, value in values.items() if key not in self.delivered)
        super().deliver_batch(batch)


class SmallEchoQuorum(gs.algorithms.BrachaBroadcast):
    """The echoes of f + 1 nodes make a node ready."""

    def may_be_ready(self, echoes, readies):
        return max(echoes, readies) > self.faulty_max


class NoAmplification(gs.algorithms.BrachaBroadcast):
    """Only echoes make a node ready."""

    def may_be_ready(self, echoes, readies):
        return super().may_be_ready(echoes, 0)


async def clock_trial(trial):
    cluster = trial.cluster
    stamps = {}

    async def send():
        for value in range(30):
            await trial.think(0.7)
            sender = trial.rng.choice(trial.running)
            receiver = trial.rng.choice([node for node in trial.names if node != sender])
            stamps[value] = (sender, await trial.try_ask(sender, "send", receiver, value))

    await trial.under_faults(send())
    await trial.until(lambda: cluster.deliveries)
    for node in trial.names:
        sendings = [stamp for sender, stamp in stamps.values() if sender == node and stamp is not None]
        receipts = [stamp for _, _, stamp in cluster.delivered(node)]
        assert sendings == sorted(sendings)
        assert receipts == sorted(receipts)
        assert len({*sendings, *receipts}) == len(sendings) + len(receipts)
        assert all((stamps[value][1] or Timestamp(0, 0)) < stamp for _, value, stamp in cluster.delivered(node))


def clock_costs():
    with gs.simulate(gs.algorithms.HybridLogicalClock, 2) as cluster:
        cluster.ask_sync("n1", "send", "n2", "a")
        cluster.wait_settled_sync()
        yield Cost(sent(cluster), 1, "messages for one value of the application")


class IgnoresSender(gs.algorithms.HybridLogicalClock):
    """A receiver stamps by its own clock alone."""

    def merge(self, received):
        return self.latest


async def synchronizer_trial(trial):
    cluster, rounds = trial.cluster, range(1, 4)
    links = [(cluster.nodes[a].name, cluster.nodes[b].name) for a, b in trial.network.to_directed().edges]
    used = [(number, *link) for number in rounds for link in links if trial.rng.random() < 0.4]

    async def take_part(node):
        for number in rounds:
            await trial.think()
            await cluster.ask(node, "round", {to: at for at, sender, to in used if (at, sender) == (number, node)})

    await trial.under_faults(*map(take_part, trial.names))
    await trial.settle()
    for node in trial.names:
        inboxes = [{sender: at for at, sender, to in used if (at, to) == (number, node)} for number in rounds]
        assert cluster.delivered(node) == list(zip(rounds, inboxes, strict=True))


def synchronizer_costs():
    graph = connected(Random(0), 10)
    with gs.simulate(gs.algorithms.AlphaSynchronizer, graph) as cluster:
        for node in graph:
            cluster.ask_sync(node, "round", {cluster.nodes[next(iter(graph[node]))].name: "a"})
        cluster.wait_settled_sync()
        yield Cost(sent(cluster, "Safe"), 2 * graph.size(), f"Safe messages in one round, {size_of(graph)}")
        yield Cost(sent(cluster, "Ack"), len(graph), f"acknowledgements for {len(graph)} values")


class SafeWithoutAcks(gs.algorithms.AlphaSynchronizer):
    """A node is safe as soon as it has sent its messages."""

    def is_safe(self):
        return True


def to_all_pairs(size):
    return size * (size - 1)


ENTRIES = [
    Entry(
        name="PerfectLinks",
        guarantee="each message arrives exactly once",
        cost="2 messages per value",
        measure=links_costs,
        trial=links_trial,
        mistakes=(KeepsDuplicates,),
    ),
    Entry(
        name="HeartbeatDetector",
        guarantee="eventually perfect failure detection",
        cost="n(n - 1) messages per period",
        measure=lambda: detector_costs(gs.algorithms.HeartbeatDetector),
        trial=detector_trial,
        mistakes=(NeverForgives,),
        nodes=4,
    ),
    Entry(
        name="EventualLeader",
        guarantee="eventually, one running leader",
        cost="that of its detector",
        measure=lambda: detector_costs(gs.algorithms.EventualLeader),
        trial=leader_trial,
        mistakes=(KeepsItsLeader,),
        nodes=4,
    ),
    Entry(
        name="BestEffortBroadcast",
        guarantee="delivery if the origin survives",
        cost="n - 1 values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.BestEffortBroadcast, lambda size: size - 1),
        trial=broadcast_trial(is_uniform=False),
        mistakes=(ForgetsItself,),
    ),
    Entry(
        name="UniformReliableBroadcast",
        guarantee="all deliver what any node delivers",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.UniformReliableBroadcast, to_all_pairs),
        trial=broadcast_trial(),
        mistakes=(DeliversAtOnce,),
        latency_s=0.1,
    ),
    Entry(
        name="FifoBroadcast",
        guarantee="FIFO order",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.FifoBroadcast, to_all_pairs),
        trial=broadcast_trial("fifo"),
        mistakes=(SkipsGaps,),
        latency_s=0.1,
    ),
    Entry(
        name="CausalBroadcast",
        guarantee="causal order",
        cost="n(n - 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.CausalBroadcast, to_all_pairs),
        trial=broadcast_trial("causal"),
        mistakes=(OnlyFifo,),
        latency_s=0.1,
    ),
    Entry(
        name="TotalOrderBroadcast",
        guarantee="total order",
        cost="n(n - 1) values on the links, and one consensus per batch",
        measure=lambda: broadcast_costs(gs.algorithms.TotalOrderBroadcast, to_all_pairs),
        trial=broadcast_trial("total-order"),
        mistakes=(DeliversOwnProposal,),
        nodes=3,
    ),
    Entry(
        name="BrachaBroadcast",
        guarantee="Byzantine reliable broadcast",
        cost="(n - 1)(2n + 1) values on the links",
        measure=lambda: broadcast_costs(gs.algorithms.BrachaBroadcast, lambda size: (size - 1) * (2 * size + 1)),
        trial=broadcast_trial(byzantine="n1"),
        mistakes=(SmallEchoQuorum, NoAmplification),
        nodes=4,
        real_nodes=4,
        options={"byzantine": {"n1": "twins"}},
    ),
    Entry(
        name="HybridLogicalClock",
        guarantee="timestamps that respect causality",
        cost="no messages of its own",
        measure=clock_costs,
        trial=clock_trial,
        mistakes=(IgnoresSender,),
    ),
    Entry(
        name="AlphaSynchronizer",
        guarantee="rounds on an asynchronous network",
        cost="2m messages per round, and one per value",
        measure=synchronizer_costs,
        trial=synchronizer_trial,
        mistakes=(SafeWithoutAcks,),
        nodes=connected,
        latency_s=1.0,
    ),
]
