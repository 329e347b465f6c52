"""The simulated network against closed forms, for each parameter on each kind of channel."""

import math
from statistics import NormalDist, mean, median, stdev

import networkx as nx
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError
from gostore.sim.machines.links import Link
from gostore.sim.machines.loop import Processor
from gostore.sim.machines.net import NetConfig

ASYNCHRONOUS = ("lossy", "reliable", "fifo")
asynchronous = pytest.mark.parametrize("channels", ASYNCHRONOUS)
every_kind = pytest.mark.parametrize("channels", [*ASYNCHRONOUS, "synchronous"])
REGIONS = {"eu": {"eu": 0.01, "us": 0.2}, "us": {"us": 0.03, "eu": 0.4}}
COUNT = 600


class Probe:
    """Sends timestamps to its targets, and keeps the delay of each one that it receives."""

    def on_start(self):
        self.delays = []

    def on_request(self, request):
        if request.kind == "read":
            return bytes(request.args[0])
        self.targets, self.left, self.size, self.gap_s = request.args
        self.me.timer(request.kind, 0.1)
        return True

    def on_timer(self, name):
        for target in self.targets:
            self.me.send(target, [self.me.now(), bytes(self.size)])
        self.left -= 1
        if self.left:
            self.me.timer(name, self.me.random.expovariate(1 / self.gap_s) if name == "poisson" else self.gap_s)

    def on_message(self, sender, message):
        self.delays.append(self.me.now() - message[0])


def probe(cluster, count=1, *, source="n1", targets=("n2",), size=0, gap_s=2.0, arrivals="even"):
    cluster.ask_sync(source, arrivals, targets, count, size, gap_s)
    cluster.sleep_sync(1.2 * count * gap_s + 1_000)
    return cluster.instances()[targets[0]].delays


def pair(node=None, **edge):
    graph = nx.Graph([(1, 2, edge)])
    graph.nodes[1].update(node or {})
    return graph


def within_error(expected, deviation, count=COUNT):
    """Allow four standard errors of a mean."""
    return pytest.approx(expected, abs=4 * deviation / math.sqrt(count) + 1e-4)


@every_kind
@pytest.mark.parametrize(
    ("nodes", "options"),
    [
        (2, {"net": NetConfig(bandwidth_bytes_per_s=1e5)}),
        (2, {"bandwidth": 1e5}),
        (2, {"bandwidth": {"n1": 1e5, "n2": 1}}),
        (pair({"bandwidth": 1e5}), {"bandwidth": 1}),
        (pair({"bandwidth": 2e4}), {"bandwidth": {1: 1e5}}),
        (pair(bandwidth=1e5), {"bandwidth": 2e5}),
        (pair(bandwidth=2e5), {"bandwidth": 1e5}),
    ],
)
def test_transmission_takes_the_size_over_the_narrowest_bandwidth(nodes, options, channels):
    with gs.simulate(Probe, nodes, channels=channels, latency=0.5, **options) as cluster:
        delays = probe(cluster, targets=["n2"] * 3, size=100_000)
    assert delays == pytest.approx([3.5] * 3 if channels == "synchronous" else [1.5, 2.5, 3.5], rel=0.002)


@asynchronous
def test_the_default_bandwidth_is_ten_gigabits(channels):
    with gs.simulate(Probe, 2, channels=channels, latency=0) as cluster:
        assert probe(cluster, size=1_000_000) == pytest.approx([8e6 / 10e9], rel=0.01)


@asynchronous
def test_edges_transmit_side_by_side_and_keep_their_own_times(channels):
    star = nx.Graph([(1, leaf, {"bandwidth_bytes_per_s": 1_000 / leaf, "latency_s": 1}) for leaf in range(2, 8)])
    with gs.simulate(Probe, star, channels=channels) as cluster:
        leaves = list(cluster.nodes)[1:]
        probe(cluster, targets=leaves, size=960)
        assert [cluster.instances()[leaf].delays[0] for leaf in leaves] == pytest.approx(range(3, 9), rel=0.01)


@every_kind
@pytest.mark.parametrize(
    ("nodes", "latency", "mean_s", "deviation_s"),
    [
        (2, [0.1, 0.3], 0.2, 0.1),
        (2, NormalDist(0.2, 0.02), 0.2, 0.02),
        (2, lambda rng: rng.uniform(0.1, 0.7), 0.4, 0.6 / math.sqrt(12)),
        (2, REGIONS, 0.2, 0),
        (pair({"region": "us"}), REGIONS, 0.03, 0),
        (pair(latency_s=0.07), REGIONS, 0.07, 0),
        (pair(latency_s=[0.1, 0.3]), None, 0.2, 0.1),
    ],
)
def test_latency_has_its_mean_and_deviation(nodes, latency, mean_s, deviation_s, channels):
    with gs.simulate(Probe, nodes, channels=channels, latency=latency) as cluster:
        delays = probe(cluster, COUNT if deviation_s else 2)
    assert mean(delays) == within_error(mean_s, deviation_s)
    assert stdev(delays) == within_error(deviation_s, deviation_s)


@asynchronous
def test_the_default_latency_is_log_normal_and_loopback_is_constant(channels):
    with gs.simulate(Probe, 2, channels=channels) as cluster:
        delays = probe(cluster, COUNT)
        assert probe(cluster, targets=["n1"]) == pytest.approx([20e-6], abs=1e-6)
    assert median(delays) == pytest.approx(0.0005, rel=0.07)
    assert stdev(map(math.log, delays)) == within_error(0.35, 0.25)


@every_kind
def test_an_injected_delay_adds_to_the_latency_of_an_edge(channels):
    with gs.simulate(Probe, pair(latency_s=0.1), channels=channels) as cluster:
        cluster.faults.delay_sync(0.2, 0.6)
        assert mean(probe(cluster, COUNT)) == within_error(0.6, 0.6 / math.sqrt(12))
        cluster.faults.heal_sync()
        assert probe(cluster)[-1] == within_error(0.1, 0)
        cluster.add_link_sync(1, 2, latency_s=0.7)
        assert probe(cluster)[-1] == within_error(0.7, 0)


@pytest.mark.slow_for("0.36-None-0-synchronous", "0-0.36-0-fifo", "0-0.36-0-synchronous", "0-0.2-0.2-synchronous")
@every_kind
@pytest.mark.parametrize(("of_net", "of_edge", "injected"), [(0.36, None, 0), (0, 0.36, 0), (0, 0.2, 0.2)])
def test_loss_is_binomial_and_retransmissions_are_geometric(of_net, of_edge, injected, channels):
    loss, net = 0.36, NetConfig(link=Link(loss=of_net), retransmit_s=0.1)
    with gs.simulate(Probe, pair(loss=of_edge), channels=channels, latency=0.01, net=net) as cluster:
        cluster.faults.loss_sync(injected)
        delays = probe(cluster, COUNT)
    if channels in ("lossy", "synchronous"):
        assert len(delays) / COUNT == within_error(1 - loss, math.sqrt(loss * (1 - loss)))
    else:
        assert len(delays) == COUNT
        assert mean(delays) == within_error(0.01 + 0.1 * loss / (1 - loss), 0.1 * math.sqrt(loss) / (1 - loss))


@every_kind
def test_nothing_passes_an_edge_that_loses_everything(channels):
    with gs.simulate(Probe, pair(loss_percent=100), channels=channels) as cluster:
        assert probe(cluster) == []


@every_kind
def test_lost_transmissions_use_bandwidth(channels):
    with gs.simulate(Probe, pair(loss=0.5), channels=channels, bandwidth=1e5) as cluster:
        delays = probe(cluster, targets=["n2"] * COUNT, size=10_000)
    assert len(delays) * 10_000 / max(delays) == pytest.approx(0.5e5, rel=0.15)


@every_kind
def test_a_quorum_waits_for_an_order_statistic(channels):
    with gs.simulate(Probe, 6, channels=channels, latency=lambda rng: rng.expovariate(10)) as cluster:
        targets = list(cluster.nodes)[1:]
        probe(cluster, COUNT, targets=targets)
        broadcasts = zip(*(cluster.instances()[name].delays for name in targets), strict=True)
    # The gaps between the arrivals are exponential with the rates 50, 40, ... A round waits for all five.
    gaps_s = [1 / (10 * left) for left in (5, 4, 3, 2, 1)][: 5 if channels == "synchronous" else 3]
    assert mean(sorted(delays)[2] for delays in broadcasts) == within_error(sum(gaps_s), math.hypot(*gaps_s))


@pytest.mark.slow_except("2-options0-0-lossy", "2-options1-0.0064-lossy")
@asynchronous
@pytest.mark.parametrize(
    ("nodes", "options", "variance"),
    [
        (2, {"service_time": {"n2": 0.1}}, 0),
        (2, {"service_time": {"n2": [0.02, 0.18]}}, 0.08**2),
        (2, {"service_time": {"n2": lambda rng: rng.expovariate(10)}}, 0.1**2),
        (2, {"bandwidth": 4_430}, 0),
        (pair(bandwidth_bytes_per_s=4_430), {}, 0),
    ],
)
def test_queues_follow_pollaczek_khinchine(nodes, options, variance, channels):
    """With no variance of the service time, this is an M/D/1 queue. A packet has 443 bytes."""
    rate, service_s = 5, 0.1
    with gs.simulate(Probe, nodes, channels=channels, latency=0, **options) as cluster:
        delays = probe(cluster, 4_000, size=400, gap_s=1 / rate, arrivals="poisson")
    waiting_s = rate * (service_s**2 + variance) / (2 * (1 - rate * service_s))
    assert mean(delays) == pytest.approx(service_s + waiting_s, rel=0.1 if variance else 0.06)


@asynchronous
def test_a_processor_handles_a_burst_one_callback_at_a_time(channels):
    with gs.simulate(Probe, 2, channels=channels, latency=0, processor=Processor(callback_s=0.01)) as cluster:
        assert probe(cluster, targets=["n2"] * 3) == pytest.approx([0, 0.01, 0.02], abs=1e-5)


def test_a_client_pays_for_its_region_and_for_the_size_of_the_reply():
    with gs.simulate(Probe, 2, latency=REGIONS, bandwidth={"n2": 1_000}) as cluster:
        cluster.ask_sync("n1", "read", 1_000, region="us")
        cluster.ask_sync("n2", "read", 1_000, region="us")
        with pytest.raises(BadRequest, match="eu, us"):
            cluster.ask_sync("n1", "read", 1, region="mars")
        assert [one.returned_s - one.invoked_s for one in cluster.history] == pytest.approx([0.6, 1.06], rel=0.01)


class Regional(Probe):
    def __init__(self, me, region):
        self.me, self.region = me, region


@pytest.mark.slow_for("arguments4-regions4-us eu us")
@pytest.mark.parametrize(
    ("arguments", "regions", "expected"),
    [
        ((Probe, ["alice", "bob", "carol"]), None, "eu us eu"),
        ((Probe, ["alice", "us", "bob"]), None, "eu us eu"),
        (({"us": gs.role(Probe, 2), "eu": gs.role(Probe, 2)},), None, "us us eu eu"),
        (({"a": gs.role(Probe, 1), "b": gs.role(Probe, 1)},), None, "eu us"),
        (({"a": gs.role(Regional, 3, region="mine")},), {"a": "us", "a2": "eu"}, "us eu us"),
        ((Probe, 2), "us", "us us"),
    ],
)
def test_nodes_are_placed_by_name_by_role_or_in_turn(arguments, regions, expected):
    with gs.simulate(*arguments, latency=REGIONS, regions=regions) as cluster:
        assert list(cluster.regions.values()) == expected.split()


def test_a_new_node_has_the_settings_of_its_role_or_its_own():
    with gs.simulate({"a": gs.role(Probe, 1)}, latency=REGIONS, regions={"a": "us"}, bandwidth={"a": 1e5}) as cluster:
        with pytest.raises(ConfigError):
            cluster.add_node_sync(region="mars")
        cluster.add_node_sync()
        cluster.add_node_sync(region="eu", bandwidth=2e5)
        probe(cluster, source="a2", targets=["a1"], size=100_000)
        assert probe(cluster, source="a3", targets=["a1"], size=100_000) == pytest.approx([1.03, 0.7], rel=0.002)


@pytest.mark.parametrize(
    ("nodes", "options", "named"),
    [
        (2, {"regions": "eu"}, "latency="),
        (2, {"regions": {"n9": "eu"}, "latency": REGIONS}, "n9"),
        (2, {"bandwidth": 0}, "bytes per second"),
        (2, {"bandwidth": {"n1": math.nan}}, "bytes per second"),
        (2, {"actions_per_s_max": 0}, "actions_per_s_max"),
        (["eu", "us", "lost"], {"latency": REGIONS}, "regions="),
        (pair({"region": "mars"}), {"latency": REGIONS}, "mars"),
        (pair(bandwidth="10 Gbps"), {}, "from n1 to n2"),
        (pair(loss=5), {}, "from n1 to n2"),
        (pair(latency_s=-1), {}, "from n1 to n2"),
    ],
)
def test_an_invalid_description_is_refused(nodes, options, named):
    with pytest.raises(ConfigError, match=named):
        gs.simulate(Probe, nodes, **options)
