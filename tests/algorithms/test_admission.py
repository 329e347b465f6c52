"""The adaptive window of the logs: alone, against a model of a queue, and in the logs on idle and on slow networks."""

import asyncio
import heapq
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.algorithms import PBFT, EPaxos, MultiPaxos, Raft
from gostore.algorithms.admission import Window
from gostore.algorithms.state_machines import Command
from tests.algorithms.overload import offices


def saturate(round_trip_s, service_s, seconds, size=0, is_fixed=False):
    """Keep a window full in front of one server. Return the throughput and longest latency of the last second."""
    now = free_at = 0.0
    window = Window(SimpleNamespace(now=lambda: now), 0.5, 8, is_fixed)
    due, latencies, numbers = [], [], iter(range(10**6))
    while now < seconds:
        window.note_wait()
        while window.has_room():
            window.start(command := Command(next(numbers), "n1", "write", ("x" * size,)))
            free_at = max(free_at, now) + service_s
            heapq.heappush(due, (free_at + round_trip_s(now), now, command.id))
        now, began, number = heapq.heappop(due)
        window.finish(number)
        latencies += [now - began] * (now > seconds - 1)
    return len(latencies), max(latencies)


@pytest.mark.parametrize(("service_s", "size"), [(0.002, 0), (0.002, 10_000), (0.1, 10_000)])
def test_a_window_fills_the_server_and_keeps_its_queue_short(service_s, size):
    throughput, latency_s = saturate(lambda now: 0.1, service_s, 8, size)
    assert throughput >= 0.95 / service_s
    assert latency_s < 0.15 + 4 * service_s


def test_a_window_learns_that_the_network_has_become_slower():
    throughput, _ = saturate(lambda now: 0.02 if now < 2 else 0.3, 0.005, 16)
    assert throughput >= 190


def test_a_fixed_window_does_not_grow():
    assert saturate(lambda now: 0.1, 0.0001, 3, is_fixed=True)[0] <= 81


class OwnWindow(MultiPaxos):
    WINDOW = 8


@pytest.mark.slow_except("OwnWindow-24-False")
@pytest.mark.parametrize(
    ("protocol", "clients", "adapts"), [(MultiPaxos, 24, True), (PBFT, 3, True), (OwnWindow, 24, False)]
)
def test_further_clients_add_no_latency_on_idle_nodes(protocol, clients, adapts):
    with gs.simulate(gs.role(protocol, leader="n1", batch_size=1), 4, seed=1, latency=0.05) as cluster:
        alone = cluster.load_sync("n2", ("write", 1), clients=1, count=3)
        together = cluster.load_sync("n2", ("write", 1), clients=clients, seconds=2.2, warmup_s=1.5)
    assert (together.latency_ms.quantile(0.9) < 1.05 * alone.latency_ms.median()) == adapts


@pytest.mark.slow_except("MultiPaxos-6")
@pytest.mark.filterwarnings("ignore::gostore.protocol.assumptions.AssumptionWarning")
@pytest.mark.parametrize(("name", "per_s"), [("MultiPaxos", 6), ("PBFT", 4.5), ("HotStuff", 4.5), ("Streamlet", 1)])
def test_large_values_on_slow_links_cause_no_collapse(name, per_s):
    """A node can send 8.3 of these values per second to three others. Streamlet sends each value twice."""
    with gs.simulate(getattr(gs.algorithms, name), 4, seed=1, latency=0.005, bandwidth=250_000) as cluster:
        cluster.ask_sync("n1", "read")
        before, began = offices(cluster), cluster.sim.now
        table = cluster.load_sync(None, ("write", "x" * 10_000), clients=40, count=50, timeout_s=60)
        assert set(table.outcome) == {"ok"}
        assert offices(cluster) == before
        assert 50 / (cluster.sim.now - began) > per_s


@pytest.mark.slow_except("PrimaryBackup")
@pytest.mark.parametrize("name", ["MultiPaxos", "PrimaryBackup", "EPaxos"])
def test_waiting_for_lost_messages_does_not_prolong_the_next_resend(name):
    with gs.simulate(getattr(gs.algorithms, name), 3, seed=1, latency=0.02) as cluster:
        cluster.ask_sync("n1", "read")
        cluster.faults.loss_sync(0.1)
        table = cluster.load_sync("n2", lambda number: ("write", number, 1), clients=30, count=300, timeout_s=30)
    assert table.latency_ms.quantile(0.9) < 2_000


def test_a_key_that_waits_for_a_recovery_delays_no_other_key():
    async def write_to_both(cluster):
        own = cluster.load("n1", lambda number: ("write", number, 1), rate=60, seconds=1.2)
        return await asyncio.gather(own, cluster.load("n1", ("write", "hot", 1), rate=120, seconds=1.2))

    with gs.simulate(EPaxos, 5, seed=1, latency=0.01) as cluster:
        with pytest.raises(gs.GoStoreError):
            cluster.ask_sync("n5", "write", "hot", 0, timeout_s=0.015)
        cluster.faults.kill_sync("n5")
        own, hot = cluster.run(write_to_both(cluster))
    assert {*own.outcome, *hot.outcome} == {"ok"}
    assert own.latency_ms.max() < 200 < 900 < hot.latency_ms.max()


def test_raft_has_few_public_names():
    with gs.simulate(Raft, 1, seed=1) as cluster:
        cluster.ask_sync("n1", "write", 1)
        node = cluster.instances()["n1"]
        assert len([name for name in dir(node) if not name.startswith("_")]) <= 105


@pytest.mark.slow_except("1", "2", "3", "4")
@pytest.mark.parametrize("seed", range(1, 9))
def test_raft_makes_progress_close_to_its_declared_delay(seed):
    with gs.simulate(Raft, 5, seed=seed, latency=0.45) as cluster:
        cluster.ask_sync("n1", "write", 1, timeout_s=40)


@pytest.mark.slow_except("None-0.05-bounds_ms2")
@pytest.mark.parametrize(
    ("window", "loss", "bounds_ms"), [(None, 0, (80, 95)), (256, 0, (95, 600)), (None, 0.05, (80, 600))]
)
def test_raft_waits_for_overtaken_entries_but_not_for_lost_ones(window, loss, bounds_ms):
    protocol = gs.role(gs.algorithms.Raft, leader="n1", window=window)  # a fixed window keeps the rule of Figure 2
    with gs.simulate(protocol, 2, seed=1, latency=[0.04, 0.041]) as cluster:
        cluster.ask_sync("n1", "write", 0)
        cluster.faults.loss_sync(loss, source="n1", target="n2")
        table = cluster.load_sync("n1", ("write", 1), rate=300, seconds=1.2, warmup_s=0.8)
    assert set(table.outcome) == {"ok"}
    assert bounds_ms[0] < table.latency_ms.quantile(0.9) < bounds_ms[1]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [101, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in (102, 103))])
@pytest.mark.parametrize("name", ["Raft", "SnapshotRaft", "DeployedRaft"])
def test_raft_is_linearizable_if_its_leader_crashes_while_requests_wait_for_a_gap(name, seed):
    def request(key, number):
        return ("write", key, number) if number % 4 else ("read", key)

    async def crash_at_a_gap():
        await cluster.sleep(0.7)
        await cluster.faults.loss(0.05)
        for _ in range(100):
            await cluster.sleep(0.005)
            if any(node._early for node in cluster.instances().values()):
                await cluster.faults.restart("n1")
                return
        pytest.fail("no request has waited")

    async def run():
        load = cluster.load(None, request, rate=300, count=450, keys=150, retry=True, timeout_s=60)
        return (await asyncio.gather(load, crash_at_a_gap()))[0]

    protocol = gs.role(getattr(gs.algorithms, name), leader="n1")
    with gs.simulate(protocol, 3, seed=seed, latency=[0.04, 0.042]) as cluster:
        cluster.ask_sync("n1", "write", 0, -1)
        assert set(cluster.run(run()).outcome) == {"ok"}
        cluster.sleep_sync(2)
        first, *others = cluster.instances().values()
        assert all(node.machine.values == first.machine.values for node in others)
        assert gs.check(cluster, "register")
