"""``wait_settled`` stops the clock at the last event, and nodes that do nothing cost nothing."""

import asyncio
import cProfile

import networkx as nx
import pytest

import gostore as gs


class Busy:
    """Passes a token on after a message, a timer or a save, and cancels a late timer at the end."""

    def on_start(self):
        if self.me.label == 0:
            self.me.timer("never", 50)
            self.me.send(self.me.peers[0], 12)

    def on_message(self, sender, hops):
        if hops % 3 == 0:
            self.me.save("x" * hops)
        self.hops = hops
        self.me.timer("pass", 0.003 * (hops % 2))

    def on_timer(self, name):
        self.me.cancel("never")
        if self.hops:
            self.me.send(self.me.peers[0], self.hops - 1)


def last_event_s(cluster):
    return max(event.time_s for event in cluster.events)


@pytest.mark.parametrize(
    "options",
    [{}, {"latency": 0.2}, {"channels": "fifo"}, {"channels": "reliable", "latency": 1}, {"channels": "synchronous"}],
    ids=str,
)
def test_the_clock_stops_at_the_last_event(options):
    with gs.simulate(Busy, nx.path_graph(2), **options) as cluster:
        assert cluster.wait_settled_sync() is None
        settled_s = cluster.sim.now
        cluster.wait_settled_sync()
        assert cluster.sim.now == settled_s
        cluster.sleep_sync(100)
        assert settled_s == pytest.approx(last_event_s(cluster), abs=1e-5)
        assert cluster.totals_sync()["received"] == 13


def test_the_timer_of_a_dead_node_does_not_count():
    with gs.simulate(Busy, nx.path_graph(2)) as cluster:
        cluster.faults.kill_sync(0)
        cluster.wait_settled_sync()
        assert cluster.sim.now < 0.1


def test_two_waits_and_a_pause_end_at_the_same_instant():
    async def wait(cluster):
        await cluster.wait_settled()
        return cluster.sim.now

    async def pause(cluster):
        await cluster.faults.pause(1)
        await cluster.sleep(7)
        await cluster.faults.resume(1)

    async def together(cluster):
        return await asyncio.gather(wait(cluster), wait(cluster), pause(cluster))

    with gs.simulate(Busy, nx.path_graph(2)) as cluster:
        first_s, second_s, _ = cluster.run(together(cluster))
        assert 7 < first_s == second_s == pytest.approx(last_event_s(cluster), abs=1e-5)


@pytest.mark.slow_except("fifo")
@pytest.mark.parametrize("channels", ["lossy", "fifo", "synchronous"])
def test_idle_nodes_are_visited_a_fixed_number_of_times(channels):
    class Long(Busy):
        def on_request(self, request):
            self.me.send(self.me.peers[0], request.args[0])
            return True

    def calls(idle, hops):
        graph = nx.empty_graph(2 + idle)
        graph.add_edge(0, 1)
        with gs.simulate(Long, graph, channels=channels) as cluster:
            cluster.disable_recording()
            cluster.wait_settled_sync()
            cluster.ask_sync(0, "go", hops)
            with cProfile.Profile() as profile:
                cluster.wait_settled_sync()
        return sum(entry.callcount for entry in profile.getstats())

    assert calls(200, 60) - calls(200, 30) < 1.2 * (calls(0, 60) - calls(0, 30))


class Sizes:
    def on_start(self):
        self.me.send(self.me.peers[0], bytes(100 * self.me.label))


@pytest.mark.parametrize("channels", ["lossy", "synchronous"])
def test_the_totals_have_the_largest_message(channels):
    with gs.simulate(Sizes, nx.path_graph(3), channels=channels) as cluster:
        cluster.remove_node_sync(2)
        assert (cluster.totals_sync()["bytes_max"], cluster.totals_sync()["bytes"]) == (202, 306)
