"""Graphs and rounds on real processes."""

import networkx as nx
import pytest

import gostore as gs
from tests.graphs.algorithms import AwaitingFloodSet, FloodSet, ImportCheckingEcho, Routing, in_lock_step
from tests.graphs.test_simulation import assert_shortest_paths

pytestmark = pytest.mark.processes


@pytest.mark.slow
@pytest.mark.parametrize("graph", [nx.grid_2d_graph(2, 3), nx.karate_club_graph()])
def test_echo_sends_two_messages_on_each_edge(graph):
    with gs.launch(ImportCheckingEcho, graph) as cluster:
        cluster.wait_settled_sync()
        assert cluster.totals_sync()["sent"] == 2 * len(graph.edges)
        assert nx.is_tree(cluster.graph(edges="parent"))
        assert {count for *_, count in cluster.graph().edges(data="messages")} == {2}
        assert cluster.ask_sync(min(graph), "modules") == ["gostore.launch.protocol_node"]


@pytest.mark.slow
@pytest.mark.parametrize("channels", ["fifo", "synchronous"])
def test_routing_tables_follow_link_changes(channels):
    graph = nx.cycle_graph(["New York", "Zürich", 3, "lock"])
    with gs.launch(Routing, graph, channels=channels) as cluster:
        for change, apply in (("fail", graph.remove_edge), ("restore", graph.add_edge)):
            getattr(cluster, f"{change}_link_sync")("New York", "Zürich")
            apply("New York", "Zürich")
            cluster.wait_settled_sync()
            assert_shortest_paths(cluster, graph)
        cluster.add_node_sync("new")
        cluster.add_link_sync("new", 3, weight=2)
        graph.add_edge("new", 3, weight=2)
        cluster.wait_settled_sync()
        assert_shortest_paths(cluster, graph)
    replay = gs.replay(cluster.recording_sync(), Routing)
    assert replay.reproduced
    assert_shortest_paths(replay.cluster, graph)


@pytest.mark.slow
@pytest.mark.parametrize("cls", [FloodSet, AwaitingFloodSet])
def test_rounds_continue_after_a_crash(cls):
    spec = gs.Specification(gs.role(cls, rounds=20), 3, channels="synchronous", always=in_lock_step)
    with gs.launch(spec) as cluster:
        cluster.wait_rounds_sync(2)
        cluster.faults.kill_sync("n1")
        cluster.wait_settled_sync()
        assert cluster.delivered("n2") == cluster.delivered("n3") == ["n1"]
        assert cluster.totals_sync()["rounds"] == 20
    assert gs.replay(cluster.recording_sync(), spec).outcome == "holds"


class Calling:
    async def on_start(self):
        replies = await self.me.quorum("label", len(self.me.peers) + 1)
        await self.me.sleep(0)
        self.labels = sorted(replies.values())

    async def on_call(self, sender, message):
        await self.me.round()
        self.me.save(sender)
        return self.me.label


@pytest.mark.parametrize("start", [gs.simulate, gs.launch])
def test_calls_saves_and_timers_work_in_rounds(start):
    with start(Calling, nx.path_graph(3), channels="synchronous") as cluster:
        cluster.wait_settled_sync()
        assert dict(cluster.graph().nodes(data="labels")) == {0: [0, 1], 1: [0, 1, 2], 2: [1, 2]}
        assert cluster.rounds == 2


class Timed:
    async def on_request(self, request):
        began_s = self.me.now()
        await self.me.call(self.me.peers[0], "ping", timeout_s=60)
        return self.me.now() - began_s

    def on_call(self, sender, message):
        return None


def test_real_processes_delay_the_messages_of_an_edge_with_a_latency():
    with gs.launch(Timed, nx.Graph([(0, 1, {"latency_ms": 100})]), channels="fifo") as cluster:
        assert cluster.ask_sync(0, "ping") >= 0.19
        with pytest.raises(gs.ConfigError, match="'loss'"):
            cluster.add_link_sync(0, 1, loss=0.5)
        with pytest.raises(gs.ConfigError, match="contradict"):  # The edge would keep its latency_ms.
            cluster.add_link_sync(0, 1, latency_s=0.2)
        cluster.add_link_sync(0, 1, latency_ms=200)
        assert cluster.ask_sync(1, "ping") >= 0.39


@pytest.mark.parametrize(
    ("attributes", "channels"),
    [
        ({"loss": 0.1}, "lossy"),
        ({"bandwidth_mbps": 1}, "fifo"),
        ({"delay": 5}, "fifo"),
        ({"latency_s": 1}, "synchronous"),
    ],
)
def test_real_processes_refuse_an_attribute_that_they_cannot_follow(attributes, channels):
    with pytest.raises(gs.ConfigError, match=next(iter(attributes))):
        gs.launch(Timed, nx.Graph([(0, 1, attributes)]), channels=channels)
