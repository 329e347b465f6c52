"""A stall amid retransmissions or heartbeats is reported, but a long wait that ends is not."""

import pytest

import gostore as gs
from gostore.explore.sampling import fault_sampler, model_checks


class Beating:
    """n1 sends heartbeats, and counts them up to ``period``. It is done after ``done_after`` of them."""

    def __init__(self, me, period=70, done_after=None):
        self.me = me
        self.period = period
        self.done_after = done_after
        self.beats = 0
        self.is_done = False

    def on_start(self):
        if self.me.name == "n1":
            self.me.timer("beat", 0.25)

    def on_timer(self, name):
        self.beats = (self.beats + 1) % self.period
        self.is_done |= self.beats == self.done_after
        self.me.send("n2", "beat")
        self.me.timer("beat", 0.25)

    def on_message(self, sender, message):
        pass


class WaitsForTheClock(Beating):
    def on_timer(self, name):
        super().on_timer(name)
        self.is_done = self.me.now() > 3_600


class WaitsForALongTimer(Beating):
    def on_start(self):
        super().on_start()
        self.me.timer("done", 3_600)

    def on_timer(self, name):
        if name == "done":
            self.is_done = True
        else:
            super().on_timer(name)


class WaitsForLuck(Beating):
    def on_timer(self, name):
        super().on_timer(name)
        self.is_done |= self.me.random.randrange(10**9) == 123_456_789


class Ends(Beating):
    def on_timer(self, name):
        self.beats += 1
        if self.beats < 150:
            self.me.timer("beat", 0.25)


def is_done(nodes):
    return nodes["n1"].is_done


def sampled(protocol, **fields):
    spec = gs.Specification(protocol, 2, channels="reliable", eventually=is_done, **fields)
    return gs.explore(spec, mode="random", max_states=3_500, limit_s=600)


with_and_without_time = pytest.mark.parametrize("fields", [{}, {"max_delay_s": 0.05}], ids=["untimed", "timed"])


@pytest.mark.slow_except("timed")
@with_and_without_time
def test_a_cycle_that_is_too_long_for_the_search_for_cycles_is_reported(fields):
    found = sampled(Beating, **fields)
    assert found.kind == "liveness", found
    assert gs.replay(found.token, found.spec).outcome == "violated"


def test_a_state_that_is_stuck_only_after_a_long_time_is_reported():
    assert "no message is in flight and no timer is set" in sampled(Ends).violation


@pytest.mark.slow_except("clock-timed")
@with_and_without_time
@pytest.mark.parametrize(
    "protocol",
    [gs.role(Beating, period=5_001, done_after=5_000), WaitsForTheClock, WaitsForALongTimer, WaitsForLuck],
    ids=["count", "clock", "timer", "luck"],
)
def test_a_wait_that_ends_after_the_patience_of_the_search_is_no_violation(monkeypatch, protocol, fields):
    monkeypatch.setattr(model_checks, "misses_goal", lambda *arguments: False)
    result = sampled(protocol, **fields)
    assert (result.violation, "is still false" in result.reason) == ("", True), result


def test_a_stall_is_reported_although_there_is_no_time_to_shorten_it(monkeypatch):
    monkeypatch.setattr(fault_sampler, "SHORTENING_WORK", 0)
    assert "a fair cycle" in sampled(gs.role(Beating, period=2)).violation


def test_a_stall_that_is_not_shortened_still_loses_its_rounds_of_heartbeats(monkeypatch):
    class SendsOnce(Beating):
        def on_request(self, request):
            self.me.send("n1", "done")
            return "sent"

        def on_message(self, sender, message):
            self.is_done = True

    # The model confirms the stall only at the end of a long run, and has no time to shorten it.
    monkeypatch.setattr(model_checks, "misses_goal", lambda sampler, moment, goal: len(moment.steps) > 100)
    monkeypatch.setattr(fault_sampler.FaultSampler, "_short_violation", lambda *arguments: None)
    spec = gs.Specification(gs.role(SendsOnce, period=2), 2, ask={"n2": ["send"]}, eventually=is_done)
    found = gs.explore(spec, mode="random", max_states=3_500, limit_s=600)
    assert len(found.steps) <= 15
    assert gs.replay(found.token, found.spec).outcome == "violated"
