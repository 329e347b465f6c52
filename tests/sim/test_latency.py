"""``gs.simulate(latency=...)``, and the page that lists the default delays."""

import io
from pathlib import Path
from statistics import NormalDist

import numpy as np
import pandas as pd
import pytest

import gostore as gs
from gostore.common.errors import ConfigError, GoStoreError
from gostore.sim.machines.links import Link
from gostore.sim.machines.loop import Processor
from gostore.sim.machines.net import NetConfig
from gostore.sim.machines.world import SYNC_S, SYNC_SIGMA


class Ping:
    def on_request(self, request):
        self.request, self.begin = request, self.me.now()
        self.me.send(request.args[0], "ping")

    def on_message(self, sender, message):
        if message == "ping":
            self.me.send(sender, "pong")
        else:
            self.request.reply(self.me.now() - self.begin)


def round_trip(latency, to="n2", **options):
    with gs.simulate(4, protocol=Ping, latency=latency, **options) as cluster:
        return cluster.ask_sync("n1", "time", to)


REGIONS = {"eu": {"eu": 0.001, "us": 0.045}, "us": {"us": 0.002, "eu": 0.055}}


@pytest.mark.parametrize(
    ("latency", "expected_s"),
    [
        (0.01, 0.02),
        (np.int64(2), 4.0),
        (np.array([0.2, 0.2]), 0.4),
        ([0.03], 0.06),
        (NormalDist(0.05, 1e-9), 0.1),
        (lambda rng, scale=0.02: scale + 0 * rng.random(), 0.04),
        (lambda message, sender: {"ping": 0.01, "pong": 0.1}[message] + (sender == "n2"), 1.11),
        (REGIONS, 0.1),
        ({"n2": {"n2": 1}, "else": {"else": 1, "n2": lambda receiver: float(receiver[1:])}}, 3.0),
    ],
)
@pytest.mark.parametrize("channels", ["lossy", "fifo"])
def test_a_message_takes_what_was_given(latency, expected_s, channels):
    assert round_trip(latency, channels=channels) == pytest.approx(expected_s, abs=1e-4)


def test_regions_take_nodes_in_turn():
    assert round_trip(REGIONS, "n3") == pytest.approx(0.002, abs=1e-4)


def test_faults_add_to_it_and_clients_keep_their_own():
    with gs.simulate(2, protocol=Ping, latency=10.0) as cluster:
        cluster.faults.delay_sync(5.0, source="n1", target="n2")
        begin = cluster.sim.now
        inside = cluster.ask_sync("n1", "time", "n2", timeout_s=60)
        assert inside == pytest.approx(25, abs=1e-3)
        assert cluster.sim.now - begin - inside < 0.01


@pytest.mark.parametrize(
    ("latency", "said"),
    [
        ("fast", "expected seconds, a list"),
        (True, "expected seconds, a list"),
        (-1, "0 or more"),
        (float("nan"), "0 or more"),
        ([], "at least one"),
        (lambda distance: 1, "takes 'distance'; the available parameters are rng, sender, receiver, message"),
        ({"eu": 1}, "a mapping of regions"),
        ({"eu": {"us": 1}}, "not one of the regions eu"),
        ({"eu": {"eu": 1}, "us": {"us": 1}}, "add latency['eu']['us']"),
        (lambda: None, "from n1 to n2 = None"),
    ],
)
def test_what_is_no_latency_is_named(latency, said):
    with pytest.raises(ConfigError) as raised:
        round_trip(latency)
    assert said in raised.value.message


def test_the_store_runs_in_regions_but_a_function_in_their_table_gets_no_message():
    with gs.simulate(3, seed=1, latency=REGIONS) as cluster:
        cluster.fs.write_sync("/a", b"1")
        assert cluster.fs.read_sync("/a") == b"1"
    table = {"eu": {"eu": lambda message: 0.1}}
    with pytest.raises(GoStoreError, match="whole argument latency="), gs.simulate(3, latency=table):
        pass


@pytest.mark.parametrize("options", [{}, {"protocol": Ping, "bandwidth": 1e6}])
def test_real_processes_say_what_they_have_instead(options):
    with pytest.raises(ConfigError, match=r"cluster\.faults\.delay"):
        gs.launch(3, latency=0.1, **options)


def test_the_page_lists_the_defaults():
    page = (Path(__file__).parents[2] / "docs" / "reference" / "simulator.md").read_text()
    net, link, processor = NetConfig(), Link(), Processor()
    for told in (
        f"median {link.latency_s * 1000:g} ms, shape {link.sigma:g}",
        f"| {net.loopback_latency_s * 1000:g} ms |",
        f"| {net.bandwidth_bytes_per_s * 8 / 1e9:g} Gbit/s |",
        f"| {processor.callback_s * 1000:g} ms |",
        f"| {processor.byte_s * 1e9:g} ns |",
        f"median {SYNC_S * 1000:g} ms, shape {SYNC_SIGMA:g}",
        f"| {net.retransmit_s * 1000:g} ms; on TCP doubling up to {net.retransmit_s_max:g} s |",
    ):
        assert told in page


def frame_of(text):
    return pd.read_csv(io.StringIO(text), index_col=0)


@pytest.mark.parametrize(
    "text", [",a,b,\na,1,2,\nb,2,1,\n", ",a,b\na,1,2\nb,2,1\n,,\n", ",a,b\na,1,2\n", ",a\na,1\nb,2\n"]
)
def test_a_frame_may_have_empty_lines_or_a_region_on_one_axis(text):
    assert gs.simulate(Ping, 2, latency=frame_of(text)).sim.net.placement.regions == {"n1": "a", "n2": "b"}


def test_a_frame_with_a_misspelled_region_names_it():
    with pytest.raises(ConfigError, match="the column 'bb' has no row, the row 'b' has no column"):
        gs.simulate(Ping, 2, latency=frame_of(",a,bb\na,1,2\nb,2,1\n"))


def test_the_error_recommends_the_region_that_contains_a_nodes_name():
    names = ["Cape Town af-south-1", "North Virginia us-east-1", "Ohio us-east-2", "X us-east-11"]
    with pytest.raises(ConfigError, match="resembles 'North Virginia us-east-1'"):
        gs.simulate(Ping, ["us-east-1"], latency=pd.DataFrame(0.01, index=names, columns=names))


def test_a_load_draws_its_regions_at_random_only_on_request():
    table = {"eu": {"eu": 0.001, "us": 0.01}, "us": {"us": 0.001}}
    with gs.simulate(gs.algorithms.ABD, 3, latency=table) as cluster:
        for is_random, repeats in [(False, [0]), (True, range(30, 70))]:
            load = cluster.load_sync("n1", "read", rate=100, count=100, region=list(table), random_region=is_random)
            assert (load.region == load.region.shift()).sum() in repeats


def test_a_new_node_that_cannot_have_its_name_is_refused():
    with gs.simulate(Ping, 3) as cluster:
        cluster.remove_node_sync("n3")
        with pytest.raises(gs.BadRequest, match="such as 'n4'"):
            cluster.add_node_sync("n3")
