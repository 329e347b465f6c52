"""Consensus and atomic commitment."""

import networkx as nx

import gostore as gs
from gostore.algorithms.phase_king import Traitor
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.networks import settled

TITLE = "Agreement"


def with_proposals(rng, size, values):
    graph = nx.complete_graph([f"n{number}" for number in range(1, size + 1)])
    choices = rng.choice([values, values, values[:1], values[1:]])
    nx.set_node_attributes(graph, {node: rng.choice(choices) for node in graph}, "proposal")
    return graph


async def agreed_value(trial, deciders):
    """Wait until ``deciders`` have decided, and return the one value that any node has ever delivered."""
    await trial.until(lambda: all(map(trial.cluster.delivered, deciders)))
    [value] = {delivery.value for delivery in trial.cluster.deliveries}
    return value


async def flood_set_trial(trial):
    await trial.under_faults()
    assert await agreed_value(trial, trial.running) in dict(trial.network.nodes(data="proposal")).values()


def flood_set_costs():
    for size, faulty in ((2, 1), (6, 2)):
        with settled(gs.role(gs.algorithms.FloodSet, faulty_max=faulty), size) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], faulty + 1, f"rounds, n = {size}, f = {faulty}")
            yield Cost(sent(cluster), (faulty + 1) * size * (size - 1), f"messages, n = {size}, f = {faulty}")


class OneRoundShort(gs.algorithms.FloodSet):
    """It runs f rounds instead of f + 1."""

    def rounds(self):
        return self.faulty_max


async def phase_king_trial(trial):
    await trial.under_faults()
    honest = [node for node in trial.names if node != "n1"]
    decision = await agreed_value(trial, [node for node in honest if node in trial.running])
    assert decision in {trial.network.nodes[node]["proposal"] for node in honest}


def phase_king_costs():
    for size, faulty in ((5, 1), (10, 2)):
        with settled(gs.algorithms.PhaseKing, size) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], 2 * (faulty + 1), f"rounds, n = {size}, f = {faulty}")
            yield Cost(sent(cluster), (faulty + 1) * (size**2 - 1), f"messages, n = {size}, f = {faulty}")


class OneKingShort(gs.algorithms.PhaseKing):
    """It has f kings instead of f + 1."""

    def kings(self):
        return super().kings()[:-1]


async def ben_or_trial(trial):
    proposals = {node: trial.rng.randrange(2) for node in trial.names}

    async def propose(node):
        await trial.think(0.5)
        await trial.try_ask(node, "propose", proposals[node])

    await trial.under_faults(*map(propose, trial.names))
    assert await agreed_value(trial, trial.running) in proposals.values()


def ben_or_costs():
    for size in (3, 6):
        with gs.simulate(gs.algorithms.BenOr, size, latency=0.1) as cluster:
            cluster.ask_sync("n1", "propose", 1)
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), 3 * size * (size - 1), f"messages, n = {size}")


class AlwaysFlips(gs.algorithms.BenOr):
    """A node flips its coin although it has seen a ratified bit."""

    def next_estimate(self, ratified):
        return self.me.random.randrange(2)


async def commit_trial(trial):
    cluster, rng = trial.cluster, trial.rng
    is_refused = trial.is_simulated and rng.random() < 0.25
    if is_refused:
        assert await cluster.ask(rng.choice(trial.names), "refuse")

    async def commit():
        await trial.think(4.0)
        await trial.try_ask(rng.choice(trial.running), "commit")

    await trial.under_faults(commit())
    outcomes = {await cluster.ask(node, "commit") for node in trial.running}
    assert outcomes == {await agreed_value(trial, trial.running)}
    assert outcomes == {"abort"} or not is_refused


def commit_costs(cls, phases):
    for size in (2, 6):
        with gs.simulate(cls, size) as cluster:
            assert cluster.ask_sync("n1", "commit") == "commit"
            cluster.sleep_sync(3)
            yield Cost(sent(cluster) - sent(cluster, "Heartbeat"), phases * (size - 1), f"messages, n = {size}")


class AbortsWhenUncertain(gs.algorithms.TwoPhaseCommit):
    """A participant that has voted yes aborts after a timeout."""

    def when_uncertain(self):
        self.decide("abort")


class ForgetsDecision(gs.algorithms.TwoPhaseCommit):
    """The decision is not saved."""

    def save_decision(self, outcome):
        pass


class SkipsPrecommit(gs.algorithms.ThreePhaseCommit):
    """The coordinator commits right after the vote."""

    def when_unanimous(self):
        self.announce("commit")


ENTRIES = [
    Entry(
        name="FloodSet",
        guarantee="consensus",
        cost="f + 1 rounds of n(n - 1) messages",
        measure=flood_set_costs,
        trial=flood_set_trial,
        mistakes=(OneRoundShort,),
        nodes=lambda rng, size: with_proposals(rng, min(size, 7), range(9)),
        latency_s=2.0,
    ),
    Entry(
        name="PhaseKing",
        guarantee="Byzantine agreement on a bit",
        cost="(f + 1)(n² - 1) messages in 2(f + 1) rounds",
        measure=phase_king_costs,
        trial=phase_king_trial,
        mistakes=(OneKingShort,),
        nodes=lambda rng, size: with_proposals(rng, size, (0, 1)),
        real_nodes=5,
        latency_s=2.0,
        options={"byzantine": {"n1": Traitor}},
    ),
    Entry(
        name="BenOr",
        guarantee="consensus on a bit, with probability 1",
        cost="3n(n - 1) messages for equal proposals",
        measure=ben_or_costs,
        trial=ben_or_trial,
        mistakes=(AlwaysFlips,),
        latency_s=1.5,
    ),
    Entry(
        name="TwoPhaseCommit",
        guarantee="atomic commitment, which may block",
        cost="3(n - 1) messages",
        measure=lambda: commit_costs(gs.algorithms.TwoPhaseCommit, 3),
        trial=commit_trial,
        mistakes=(AbortsWhenUncertain, ForgetsDecision),
        latency_s=0.45,
    ),
    Entry(
        name="ThreePhaseCommit",
        guarantee="non-blocking atomic commitment",
        cost="5(n - 1) messages",
        measure=lambda: commit_costs(gs.algorithms.ThreePhaseCommit, 5),
        trial=commit_trial,
        mistakes=(SkipsPrecommit,),
        latency_s=0.05,
    ),
]
