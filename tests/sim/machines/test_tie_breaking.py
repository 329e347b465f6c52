"""Messages that arrive at the same moment arrive in an order drawn from the seed."""

from __future__ import annotations

import pytest

import gostore as gs


class Asks:
    """n1 asks all others at once, again and again, and delivers in which order they answer."""

    def on_request(self, request):
        self.answers, self.request = [], request
        for peer in self.me.peers:
            self.me.send(peer, "question")

    def on_message(self, sender, message):
        if message == "question":
            self.me.send(sender, "answer")
        else:
            self.answers.append(sender)
            if len(self.answers) == len(self.me.peers):
                self.request.reply(self.answers)


def orders(seed, **options):
    with gs.simulate(5, protocol=Asks, seed=seed, **options) as cluster:
        return [tuple(cluster.ask_sync("n1", "go")) for _ in range(20)]


@pytest.mark.parametrize("channels", ["lossy", "fifo"])
@pytest.mark.parametrize("latency", [0.05, 0, lambda sender: 0.05, {"eu": {"eu": 0.001, "us": 0.045}, "us": {"us": 0}}])
def test_no_quorum_always_answers_first(latency, channels):
    found = orders(1, latency=latency, channels=channels)
    assert len(set(found)) > 1
    assert found == orders(1, latency=latency, channels=channels), "the same seed, the same order"
    assert found != orders(2, latency=latency, channels=channels)


def test_each_node_is_first_equally_often():
    first = [each[0] for seed in range(20) for each in orders(seed, latency=0.05)]
    assert all(70 <= first.count(name) <= 130 for name in ("n2", "n3", "n4", "n5")), "400 rounds"


def test_what_was_sent_is_under_way_until_it_arrives():
    with gs.simulate(5, protocol=Asks, latency=0.05) as cluster:
        cluster.run(cluster.sleep(0))
        task = cluster.run(started(cluster))
        assert sorted(to for _, to, _, _ in cluster.under_way()) == ["n2", "n3", "n4", "n5"]
        cluster.sleep_sync(1)
        assert cluster.under_way() == []
        assert task.done()


async def started(cluster):
    import asyncio

    task = asyncio.ensure_future(cluster.ask("n1", "go"))
    await cluster.sleep(0.01)
    return task
