"""Consensus and atomic commitment."""

import gostore as gs
from gostore.algorithms.phase_king import Traitor
from tests.algorithms import entry_checks as checks
from tests.algorithms.entry import GRAPH_SIZES, Cost, Entry, sent
from tests.algorithms.networks import settled

TITLE = "Agreement"


def flood_set_costs():
    for size, faulty in ((2, 1), (6, 2)):
        with settled(gs.role(gs.algorithms.FloodSet, faulty_max=faulty), size) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], faulty + 1, f"rounds, n = {size}, f = {faulty}")
            yield Cost(sent(cluster), (faulty + 1) * size * (size - 1), f"messages, n = {size}, f = {faulty}")


def phase_king_costs():
    for size, faulty in ((5, 1), (10, 2)):
        with settled(gs.algorithms.PhaseKing, size) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], 2 * (faulty + 1), f"rounds, n = {size}, f = {faulty}")
            yield Cost(sent(cluster), (faulty + 1) * (size**2 - 1), f"messages, n = {size}, f = {faulty}")


def ben_or_costs():
    for size in (3, 6):
        with gs.simulate(gs.algorithms.BenOr, size, latency=0.1) as cluster:
            cluster.ask_sync("n1", "propose", 1)
            cluster.wait_settled_sync()
            yield Cost(sent(cluster), 3 * size * (size - 1), f"messages, n = {size}")


def commit_costs(cls, phases):
    for size in (2, 6):
        with gs.simulate(cls, size) as cluster:
            assert cluster.ask_sync("n1", "commit") == "commit"
            cluster.sleep_sync(3)
            yield Cost(sent(cluster) - sent(cluster, "Heartbeat"), phases * (size - 1), f"messages, n = {size}")


ENTRIES = [
    Entry(
        name="FloodSet",
        guarantee="consensus",
        cost="f + 1 rounds of n(n - 1) messages",
        measure=flood_set_costs,
        latency_s=2.0,
        sizes=(5, 6, 7),
    ),
    Entry(
        name="PhaseKing",
        guarantee="Byzantine agreement on a bit",
        cost="(f + 1)(n² - 1) messages in 2(f + 1) rounds",
        measure=phase_king_costs,
        real_nodes=5,
        latency_s=2.0,
        byzantine={"n1": Traitor},
        sizes=GRAPH_SIZES,
    ),
    Entry(
        name="BenOr",
        guarantee="consensus on a bit, with probability 1",
        cost="3n(n - 1) messages for equal proposals",
        measure=ben_or_costs,
        latency_s=1.5,
        think_s=0.5,
        requests=5,
    ),
    Entry(
        name="TwoPhaseCommit",
        guarantee="atomic commitment, which may block",
        cost="3(n - 1) messages",
        measure=lambda: commit_costs(gs.algorithms.TwoPhaseCommit, 3),
        latency_s=0.45,
        think_s=4.0,
        checks=checks.all_reply_the_decision("commit"),
    ),
    Entry(
        name="ThreePhaseCommit",
        guarantee="non-blocking atomic commitment",
        cost="5(n - 1) messages",
        measure=lambda: commit_costs(gs.algorithms.ThreePhaseCommit, 5),
        latency_s=0.05,
        think_s=4.0,
        checks=checks.all_reply_the_decision("commit"),
    ),
]
