"""A protocol that makes progress by chance is not mistaken for a deadlock or a disagreement."""

from __future__ import annotations

import pytest

import gostore as gs

ONE_SENDER = {"n1": [("say", "a")]}
TWO_SENDERS = {**ONE_SENDER, "n2": [("say", "b")]}

pytestmark = pytest.mark.parametrize("channels", ["lossy", "fifo"])


class Gossip:
    """Each node periodically sends all that it knows to one random peer."""

    def on_start(self):
        self.seen = set()
        self.me.timer("round", 1.0)

    def on_request(self, request):
        self.on_message(self.me.name, [request.args[0]])
        request.reply()

    def on_timer(self, name):
        self.me.timer("round", 1.0)
        self.me.send(self.me.random.choice(self.me.peers), sorted(self.seen))

    def on_message(self, sender, values):
        for value in sorted(set(values) - self.seen):
            self.seen.add(value)
            self.me.deliver(value)


class FirstValueGossip(Gossip):
    def on_message(self, sender, values):
        if not self.seen:
            Gossip.on_message(self, sender, values)


class CoinReader:
    """Answers a read in the first round in which its coin allows that."""

    CHANCE = 0.05

    def on_request(self, request):
        self.request = request
        self.me.timer("round", 1.0)

    def on_timer(self, name):
        if self.me.random.random() < self.CHANCE:
            self.request.reply()
        else:
            self.me.timer("round", 1.0)


class HopelessReader(CoinReader):
    CHANCE = 0.0


@pytest.mark.parametrize(("nodes", "ask"), [(3, TWO_SENDERS), (4, ONE_SENDER)])
def test_gossip_to_a_random_peer_does_not_violate_agreement(nodes, ask, channels):
    assert gs.explore(Gossip, nodes, ask=ask, check="agreement", timers=2, channels=channels).found is None


def test_random_gossip_hides_no_lasting_conflict(channels):
    result = gs.explore(FirstValueGossip, 3, ask=TWO_SENDERS, check="agreement", timers=1, channels=channels)
    assert result.outcome == "violated"


def test_agreement_is_inconclusive_if_the_value_never_leaves_its_sender(channels):
    result = gs.explore(Gossip, 3, ask=ONE_SENDER, check="agreement", timers=0, channels=channels)
    assert result.outcome == "inconclusive"
    assert "only n1 ever delivers" in result.reason


def test_a_request_waits_for_ever_only_if_no_random_number_answers_it(channels):
    options = {"ask": {"n1": ["read"]}, "check": "register", "timers": 1, "channels": channels}
    assert gs.explore(CoinReader, 1, **options).outcome == "holds"
    assert "can never be answered" in gs.explore(HopelessReader, 1, **options).found
