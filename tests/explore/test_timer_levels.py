"""A budget that the user has not chosen proves nothing, and neither does a remedy or a pair of equal twins."""

import random

import networkx as nx
import pytest

import gostore as gs


class Registration:
    """Lapses for ever after ``ticks`` ticks. With ``counts_on``, no state repeats afterwards."""

    def __init__(self, me, ticks, counts_on=False):
        self.me, self.ticks_left, self.counts_on = me, ticks, counts_on
        me.timer("tick", 1)

    def on_timer(self, name):
        self.ticks_left -= self.ticks_left > 0 or self.counts_on
        self.me.timer("tick", 1)

    def on_request(self, request):
        return self.ticks_left


def is_registered(nodes):
    return nodes["n1"].ticks_left > 0


def registration(ticks, counts_on=False, **fields):
    return gs.Specification(gs.role(Registration, ticks=ticks, counts_on=counts_on), 1, channels="reliable", **fields)


@pytest.mark.parametrize("fields", [{"eventually": is_registered}, {"always": is_registered, "clock_drift": 0}])
def test_the_default_budget_is_raised_until_the_violation_shows(fields):
    found = gs.explore(registration(30, **fields), simulations=0)
    assert found.outcome == "violated"
    assert found.checked.bounds["timers"] >= 30
    assert gs.replay(found.token, found.spec).reproduced


@pytest.mark.slow
def test_an_endless_execution_at_a_higher_level_is_no_proof():
    result = gs.explore(registration(5, counts_on=True, eventually=is_registered), simulations=0, max_states=11_000)
    assert result.outcome == "inconclusive"
    assert "n1.ticks_left keeps changing" in result.reason


def test_the_verdict_names_the_level_that_was_reached():
    def is_odd(nodes):
        return nodes["n1"].ticks_left % 2

    result = gs.explore(registration(0, counts_on=True, eventually=is_odd), simulations=0, max_states=300)
    assert result.outcome == "holds"
    assert result.checked.bounds["timers"] > 2
    assert f"went up to {result.checked.bounds['timers']} timeouts" in result.summary


def test_the_levels_end_when_no_new_state_appears():
    result = gs.explore(registration(4, eventually=lambda nodes: not is_registered(nodes)), simulations=0)
    assert result.outcome == "holds"
    assert "reaches no further state" in result.summary


def test_a_given_budget_is_kept_but_the_simulations_object_to_an_endless_run():
    class Flickering(Registration):
        def on_start(self):
            self.ticks_left, self.ticks = 0, self.ticks_left
            self.me.send("n1", "register")

        def on_message(self, sender, message):
            self.ticks_left = self.ticks

    for time in ({}, {"max_delay_s": 0.1}):
        spec = gs.Specification(gs.role(Flickering, ticks=9), 1, channels="reliable", timers=2, **time)
        result = gs.explore(spec, eventually=is_registered)
        assert result.outcome == "holds"
        assert "fails beyond the bounds (is_registered stays false for ever" in result.summary


class LastWriterWins:
    stamp = value = 0

    async def on_request(self, request):
        if request.kind == "read":
            return self.value
        await self.me.quorum((self.me.now(), request.args[0]), 2)
        return True

    def on_call(self, sender, version):
        self.stamp, self.value = max((self.stamp, self.value), version)


def test_the_remedy_for_a_clock_finds_the_bug_of_comparing_clocks():
    ask = {"alice": [("n1", "write", 2), ("n2", "write", 1), ("n1", "read")]}
    spec = gs.Specification(LastWriterWins, 2, ask=ask, check="register", channels="reliable")
    (remedy,) = gs.explore(spec).remedies
    assert gs.explore(spec, **remedy.changes).outcome == "violated"


class Obedient:
    """Everybody believes the commander n1, whose twins ``may_differ``. It echoes once, which is no conflict."""

    def __init__(self, me, may_differ):
        self.me, self.may_differ = me, may_differ

    async def on_start(self):
        order = random.choice(["attack", "retreat"]) if self.may_differ and self.me.name == "n1" else "attack"
        for peer in self.me.peers:
            self.me.send(peer, order)
        self.order = dict(await self.me.round()).get("n1", order)
        for peer in self.me.peers:
            self.me.send(peer, ("echo", self.order))
        self.me.deliver(self.order)


def obedient(may_differ):
    protocol = gs.role(Obedient, may_differ=may_differ)
    return gs.Specification(protocol, 3, channels="synchronous", byzantine={"n1": "twins"})


def test_twins_that_never_conflict_prove_nothing():
    result = gs.explore(obedient(may_differ=False), check="consensus")
    assert result.outcome == "inconclusive"
    assert "never send conflicting messages" in result.vacuous
    assert gs.explore(obedient(may_differ=True), check="consensus").outcome == "violated"
    assert gs.explore(obedient(may_differ=True), check="once").outcome == "holds"


def test_an_invariant_that_reads_the_twins_gets_an_explanation():
    with pytest.raises(AttributeError, match="a node with twins has no attribute 'may_differ'"):
        gs.explore(obedient(may_differ=True), always=lambda nodes: all(node.may_differ for node in nodes.values()))


class FloodMax:
    leads = False

    def on_start(self):
        self.best = -1
        self.on_message(None, self.me.label)
        self.me.timer("decide", 2.5)

    def on_message(self, sender, label):
        if label > self.best:
            self.best = label
            for peer in self.me.peers:
                self.me.send(peer, label)

    def on_timer(self, name):
        self.leads = self.best == self.me.label


@pytest.mark.slow
def test_random_runs_find_a_violation_before_a_large_timed_search_does():
    def has_one_leader(nodes):
        return sum(node.leads for node in nodes.values()) <= 1

    spec = gs.Specification(FloodMax, nx.path_graph([2, 0, 1, 3]), channels="reliable", max_delay_s=1)
    found = gs.explore(spec, always=has_one_leader, max_states=1_500, limit_s=600)
    assert found.replay().reproduced
