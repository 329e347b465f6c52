"""Entries handle unusual labels, weights and values, or refuse them."""

import math

import networkx as nx
import numpy as np
import pytest

import gostore as gs
from gostore.algorithms.bracha_broadcast import Initial


class SendsOnce:
    def __init__(self, me, to):
        self.me = me
        self.to = to
        self.links = me.use(gs.algorithms.PerfectLinks, on_deliver=me.deliver)

    def on_start(self):
        if self.me.label == (0, 0):
            self.links.send(self.to, "a")


@pytest.mark.parametrize("to", [(0, 1), "n0_1"])
def test_perfect_links_send_to_a_label_or_a_name(to):
    with gs.simulate(gs.role(SendsOnce, to=to), nx.grid_2d_graph(1, 3)) as cluster:
        cluster.sleep_sync(2)
        assert cluster.delivered((0, 1)) == [("n0_0", "a")]
        assert not cluster.instances()["n0_0"].links.unacknowledged


@pytest.mark.parametrize("to", [(0, 2), "nobody"])
def test_perfect_links_refuse_a_node_without_a_link(to):
    with (
        pytest.raises(gs.GoStoreError, match="ValueError"),
        gs.simulate(gs.role(SendsOnce, to=to), nx.grid_2d_graph(1, 3)) as cluster,
    ):
        cluster.sleep_sync(2)


@pytest.mark.parametrize(("name", "weight"), [("GHS", math.inf), ("GHS", math.nan), ("BellmanFord", math.nan)])
def test_a_weight_that_would_give_a_wrong_result_is_refused(name, weight):
    graph = nx.Graph()
    graph.add_weighted_edges_from([(1, 2, 1), (3, 4, 1), (2, 3, weight)])
    with pytest.raises(gs.GoStoreError, match="NaN weight"), gs.simulate(getattr(gs.algorithms, name), graph):
        pass


def test_push_sum_keeps_its_estimate_while_it_receives_nothing():
    with gs.simulate(gs.role(gs.algorithms.PushSum, value=3.3, period_s=0.001), 2, latency=5) as cluster:
        cluster.sleep_sync(1.2)
        assert cluster.instances()["n1"].estimate == pytest.approx(3.3)


class ChangesItsValue(gs.algorithms.Plumtree):
    def on_start(self):
        value = ["a"]
        self.broadcast(value)
        value.clear()


def test_plumtree_keeps_the_value_as_it_was_broadcast():
    with gs.simulate(ChangesItsValue, 1) as cluster:
        assert cluster.instances()["n1"].received == {("n1", 1): ["a"]}


class ProposesText(gs.algorithms.BenOr):
    def on_start(self):
        self.propose("a")


def test_ben_or_refuses_a_proposal_that_is_no_bit():
    with pytest.raises(gs.GoStoreError, match="0 or 1"), gs.simulate(ProposesText, 3) as cluster:
        cluster.sleep_sync(1)


class SendsNonsense:
    def __init__(self, me):
        self.me = me
        self.below = me.use(gs.algorithms.BestEffortBroadcast)

    def on_start(self):
        self.below.broadcast(Initial(1, np.arange(2)))
        self.below.links.me.send("n2", "nonsense")


def test_bracha_survives_nonsense_and_refuses_a_value_that_it_cannot_compare():
    with gs.simulate(gs.algorithms.BrachaBroadcast, 4, byzantine={"n1": SendsNonsense}) as cluster:
        for value in (math.nan, np.arange(2)):
            with pytest.raises(gs.GoStoreError, match="equal its copy"):
                cluster.ask_sync("n2", "broadcast", value)
        cluster.ask_sync("n2", "broadcast", "a")
        cluster.sleep_sync(2)
        assert cluster.delivered("n3") == [("n2", "a")]
