"""The events of a real cluster never lag behind what its user has observed."""

import logging
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import gostore as gs
from gostore.clusters import event_barrier

pytestmark = pytest.mark.processes

ROUNDS = 20


class Relay:
    """Delivers a value and passes it on. The reply comes from the last node, through the first."""

    async def on_request(self, request):
        self.me.deliver(request.args[0])
        return await self.me.call("n2", request.args[0], timeout_s=120)

    def on_call(self, sender, value):
        self.me.deliver(value)
        return value


@pytest.fixture
def cluster():
    with gs.launch(2, protocol=Relay) as cluster:
        yield cluster


QUERIES = {
    "deliveries": lambda cluster: [delivery.value for delivery in cluster.deliveries if delivery.node == "n2"],
    "of_kind": lambda cluster: [event.data["value"] for event in cluster.events.of_kind("deliver", node="n2")],
    "recent": lambda cluster: [e.data["value"] for e in cluster.events.recent(ROUNDS, kinds=["deliver"], node="n2")],
    "select": lambda cluster: [event.data["value"] for event in cluster.events.select("deliver", nodes=["n2"])],
}


@pytest.mark.parametrize("query", QUERIES.values(), ids=QUERIES)
def test_a_query_sees_every_event_that_preceded_a_reply(cluster, query):
    for value in range(ROUNDS):
        cluster.ask_sync("n1", "relay", value, timeout_s=120)
        assert query(cluster) == list(range(value + 1))


def test_a_coroutine_on_the_client_thread_flushes_explicitly(cluster):
    async def scenario():
        for value in range(ROUNDS):
            await cluster.ask("n1", "relay", value, timeout_s=120)
            await cluster.flush_events()
            assert cluster.delivered("n2") == list(range(value + 1))

    cluster.run(scenario())


@pytest.mark.parametrize("end", ["kill", "pause", "stop"])
def test_observed_events_survive_the_end_of_their_node(cluster, end, monkeypatch):
    monkeypatch.setattr("gostore.launch.process_table.LAST_EVENTS_TIMEOUT_S", 120)
    for value in range(3):
        cluster.ask_sync("n1", "relay", value, timeout_s=120)
    getattr(cluster if end == "stop" else cluster.nodes["n2"], f"{end}_sync")()
    assert cluster.delivered("n2") == [0, 1, 2]


def test_repeated_queries_need_no_further_round_trip(cluster, monkeypatch):
    cluster.ask_sync("n1", "relay", 1, timeout_s=120)
    counts = [len(cluster.events) for _ in range(3)]
    with monkeypatch.context() as patch:
        patch.setattr(event_barrier, "_flush", None)
        assert [len(cluster.events) for _ in range(100)] == counts[-1:] * 100


def test_a_query_under_the_lock_of_a_subscriber_does_not_deadlock(cluster, monkeypatch, caplog):
    monkeypatch.setattr(event_barrier, "WAIT_S", 0.01)
    lock, is_blocked = threading.Lock(), threading.Event()

    def subscriber(event):
        is_blocked.set()
        with lock:
            pass

    cluster.events.subscribe(subscriber, ["deliver"])
    with ThreadPoolExecutor(1) as pool, lock:
        reply = pool.submit(cluster.ask_sync, "n1", "relay", 1, timeout_s=120)
        assert is_blocked.wait(120)
        assert cluster.events.of_kind("deliver")
    assert reply.result() == 1
    assert "a subscriber blocks the delivery of events" in caplog.text


def test_a_silent_node_delays_one_query_and_is_named(cluster, monkeypatch, caplog):
    monkeypatch.setattr(event_barrier, "WAIT_S", 0.01)
    pid = cluster.pid_of("n2")
    os.kill(pid, signal.SIGSTOP)
    try:
        with caplog.at_level(logging.WARNING):
            for _ in range(3):
                cluster.flush_events_sync("n2")
    finally:
        os.kill(pid, signal.SIGCONT)
    assert caplog.messages == ["n2 has not answered for 0.01 s; its latest events may be missing"]
