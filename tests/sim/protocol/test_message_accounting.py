"""Every message is received, in flight, or dropped for a named reason."""

import math

import pytest

import gostore as gs
from gostore.protocol import driver, me, node
from tests.sim.protocol.busy_runs import busy_cluster, disturb

REASONS = {"loss", "cut", "down", "sender crashed", "buffer full"}


def assert_balanced(totals):
    assert REASONS.issuperset(totals["dropped"])
    accounted = totals["received"] + totals["in_flight"] + sum(totals["dropped"].values())
    assert totals["sent"] + totals["duplicated"] == accounted


@pytest.mark.slow_except("options0-1", "options2-0", "options2-1", "options2-2", "options3-0", "options4-2")
@pytest.mark.parametrize("seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.sweep) for seed in range(4, 16))])
@pytest.mark.parametrize(
    "options",
    [
        {},
        {"latency": 0.001, "service_time": 0.0003},
        {"channels": "reliable", "bandwidth": 1e6},
        {"channels": "fifo", "service_time": 0.0003},
        {"channels": "synchronous"},
    ],
)
def test_counters_balance_under_random_faults(seed, options):
    with busy_cluster(seed, **options) as cluster:
        for _ in disturb(cluster):
            assert_balanced(cluster.totals_sync())


class Sender:
    def on_request(self, request):
        for target in request.args:
            self.me.send(target, "hello")
        return True


def test_a_full_receive_buffer_warns_once():
    with gs.simulate(Sender, 2, latency=1) as cluster:
        cluster.ask_sync("n1", "send", *["n2"] * 999)
        with pytest.warns(RuntimeWarning, match="receive buffer of n2") as caught:
            cluster.sleep_sync(2)
        totals = cluster.totals_sync()
    assert len(caught) == 1
    assert totals["dropped"] == {"buffer full": 999 - totals["received"]}


def send_to_departed_node(cluster):
    cluster.remove_node_sync("n3")
    cluster.faults.restart_sync("n1")
    for sender in ("n1", "n2", cluster.add_node_sync().name):
        assert cluster.ask_sync(sender, "send", "n3")
    cluster.wait_settled_sync()


@pytest.mark.parametrize("nodes", [3, 120])
@pytest.mark.parametrize("channels", ["lossy", "fifo", "synchronous"])
def test_a_message_to_a_departed_node_is_dropped_whoever_sends_it(nodes, channels):
    with gs.simulate(Sender, nodes, channels=channels) as cluster:
        send_to_departed_node(cluster)
        assert cluster.totals_sync()["dropped"] == {"down": 3}
        assert {len(instance.me.peers) for instance in cluster.instances().values()} == {nodes - 1}
        assert "n3" not in cluster.instances()["n2"].me.nodes()


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.processes)])
def test_a_run_with_a_message_to_a_departed_node_replays(start):
    with start(Sender, 3) as cluster:
        send_to_departed_node(cluster)
        recording = cluster.recording_sync()
    assert gs.replay(recording, Sender).diverged_at is None


class Heartbeats:
    def on_start(self):
        if self.me.name == "n1":
            self.on_timer("beat")

    def on_timer(self, name):
        for peer in self.me.peers:
            self.me.send(peer, name)
        self.me.timer(name, 0.05)


@pytest.mark.parametrize(("limit", "fails"), [(None, False), (math.inf, False), (700, False), (500, True)])
def test_the_storm_guard_scales_with_the_cluster_and_has_an_option(monkeypatch, limit, fails):
    monkeypatch.setattr(driver, "CIRCLE_MAX", 20)
    monkeypatch.setattr(node, "ACTIONS_MAX", 20)
    monkeypatch.setattr(me, "ACTIONS_MAX", 20)
    with gs.simulate(Heartbeats, 30, actions_per_s_max=limit) as cluster:
        cluster.sleep_sync(2)
        assert ["actions_per_s_max" in failure.error for failure in cluster.failures] == [True] * fails
