"""Published results that the library reproduces with ``gs.sweep`` and ``gs.compare``."""

import random

import networkx as nx
import pytest

import gostore as gs

pytestmark = [pytest.mark.slow, pytest.mark.processes]


def election(seed, nodes):
    ring = nx.cycle_graph(random.Random(seed).sample(range(nodes), nodes), nx.DiGraph)
    with gs.simulate(gs.algorithms.ChangRoberts, ring, seed=seed) as cluster:
        cluster.wait_settled_sync()
        return {"messages": cluster.totals_sync()["messages"]["Candidate"]["sent"]}


def agreement(table, x, y, theory):
    assert not table.error.any()
    return list(gs.compare(table, x, y, theory, statistic="mean").agrees)


def test_chang_and_roberts_need_n_times_the_harmonic_number_of_messages_on_average():
    def harmonic(nodes):
        return nodes * sum(1 / k for k in range(1, nodes + 1))

    table = gs.sweep(election, nodes=[5, 20, 50], seeds=40)
    assert agreement(table, "nodes", "messages", harmonic) == [True] * 3
    assert agreement(table, "nodes", "messages", lambda nodes: 1.2 * harmonic(nodes)) == [False] * 3


def byzantine_broadcast(seed, nodes, loss):
    with gs.simulate(gs.algorithms.BrachaBroadcast, nodes, seed=seed, latency=0.1) as cluster:
        cluster.faults.loss_sync(loss)
        began_s = cluster.sim.now
        cluster.ask_sync("n1", "broadcast", "a")
        cluster.wait_settled_sync()
        assert len(cluster.deliveries) == nodes
        return {
            "delays": round((cluster.deliveries[-1].time_s - began_s) / 0.1, 1),
            "values": cluster.totals_sync()["messages"]["BestEffortBroadcast/PerfectLinks/Data"]["sent"],
        }


def test_the_stack_of_brachas_broadcast_takes_three_delays_and_quadratically_many_messages():
    def transmissions(nodes, loss):
        return (nodes - 1) * (2 * nodes + 1) / (1 - loss) ** 2

    table = gs.sweep(byzantine_broadcast, nodes=[4, 7], loss=[0, 0.2], seeds=12)
    assert agreement(table, ["nodes", "loss"], "values", transmissions) == [True] * 4
    assert agreement(table[table.loss == 0], "nodes", "delays", {4: "3.0", 7: "3.0"}) == [True] * 2
