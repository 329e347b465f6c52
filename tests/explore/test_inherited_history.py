"""A search from a running simulation inherits the replies and deliveries that wait for a save."""

import asyncio
from contextlib import contextmanager

import pytest

import gostore as gs
from gostore.core.errors import ConfigError


class Register:
    """Replies to a write once it is saved. The other nodes learn of it later."""

    def __init__(self, me):
        self.me, self.value = me, 0

    def on_request(self, request):
        self.value = request.args[0] if request.args else self.value
        self.me.save(self.value)
        for peer in self.me.peers if request.args else ():
            self.me.send(peer, self.value)
        request.reply(self.value)

    def on_message(self, sender, message):
        self.value = message


class DeliversTwice:
    def on_request(self, request):
        self.me.save(1)
        self.me.deliver("news")
        self.me.send(self.me.name, "news")

    def on_message(self, sender, message):
        self.me.deliver(message)


@contextmanager
def saving(cluster, node, *request):
    """Send a request, and stop the simulation while the node's save is in flight."""

    async def begin():
        await cluster.faults.slow_disk(node, 5.0)
        task = asyncio.create_task(cluster.ask(node, *request))
        await cluster.sleep(1.0)
        return task

    task = cluster.run(begin())
    assert not task.done()
    yield
    task.cancel()


def test_a_reply_that_waits_for_a_save_precedes_the_search():
    with gs.simulate(2, protocol=Register) as cluster, saving(cluster, "n1", "write", 1):
        result = gs.explore(Register, 2, ask={"n2": ["read"]}, check="register", initial=0, start=cluster)
    assert result.outcome == "violated"
    assert len(result.steps) == 1, "the stale read"
    assert result.found == "n2 read 0 after write(1) had completed"
    assert [event.kind for event in result.continued.events if event.node == "n1"] == ["send", "reply"]


def test_a_client_continues_after_a_reply_that_waits_for_a_save():
    with gs.simulate(1, protocol=Register) as cluster, saving(cluster, "n1", "write", 1):
        result = gs.explore(Register, 1, ask={"n1": ["read"]}, check="register", initial=0, start=cluster)
    assert result.outcome == "holds"


def test_a_delivery_that_waits_for_a_save_precedes_the_search():
    def at_most_once(deliveries):
        return "delivered twice" if len(deliveries["n1"]) > 1 else None

    with gs.simulate(1, protocol=DeliversTwice) as cluster, saving(cluster, "n1", "tell"):
        result = gs.explore(DeliversTwice, 1, check=gs.check.delivered(at_most_once), start=cluster)
    assert (result.found, len(result.steps)) == ("delivered twice", 1)


def test_a_wrong_reply_that_waits_for_a_save_is_reported():
    with gs.simulate(2, protocol=Register) as cluster:
        cluster.faults.isolate_sync("n2")
        cluster.ask_sync("n1", "write", 1)
        with saving(cluster, "n2", "read"), pytest.raises(ConfigError, match="a reply that n2 holds back for a save"):
            gs.explore(Register, 2, check="register", initial=0, start=cluster)


def test_the_turning_point_of_a_recording_may_be_a_reply_that_waits_for_a_save():
    with gs.simulate(2, protocol=Register) as cluster:
        cluster.faults.isolate_sync("n2")
        cluster.ask_sync("n1", "write", 1)
        cluster.ask_sync("n2", "read")
        recording = cluster.recording_sync()
    assert gs.replay(recording, Register, check="register", initial=0).turning_point().step
