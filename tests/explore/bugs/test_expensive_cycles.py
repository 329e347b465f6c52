"""A stall is refuted although its fair cycle takes too long to shorten or to confirm."""

import time
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.explore import limits
from gostore.explore.bugs import deadlines, search
from gostore.explore.liveness import counterexample
from gostore.explore.sampling import fault_sampler, model_checks, session

LIMIT_S = 10_000


@gs.solves("register")
@gs.assumes(channels="reliable")
class NeverAnswers:
    def on_start(self):
        self.me.timer("beat", 1)

    def on_timer(self, name):
        self.me.timer("beat", 1)

    def on_request(self, request):
        pass


@gs.assumes(channels="lossy")
class OnLossyChannels(NeverAnswers):
    """Sends nothing, because a stall on these channels is shortened only if no message is in flight."""


@pytest.fixture(autouse=True)
def only_the_search_for_cycles(monkeypatch):
    monkeypatch.setattr(search.Instances, "small", lambda self: gs.Specification(self.subject, 3))
    monkeypatch.setattr(model_checks, "owes_outputs", lambda execution: False)
    monkeypatch.setattr(model_checks, "endless_stall", lambda *arguments: None)


@pytest.mark.parametrize(("finding_share", "attempts"), [(0, 1), (0.6, 0)])
@pytest.mark.parametrize("protocol", [NeverAnswers, OnLossyChannels])
def test_a_cycle_that_is_too_expensive_to_shorten_is_kept(monkeypatch, protocol, finding_share, attempts):
    state = SimpleNamespace(work=0, attempts=0, sampler=None)
    misses_goal = model_checks.misses_goal

    def model_work(sampler):
        state.sampler = sampler
        return state.work

    def costly_search(*arguments):
        state.work = finding_share * fault_sampler.SHORTENING_WORK
        return misses_goal(*arguments)

    def costly_shortening(*arguments):
        state.attempts += 1
        state.work += 2 * fault_sampler.SHORTENING_WORK
        state.sampler.count_state()

    monkeypatch.setattr(fault_sampler.FaultSampler, "model_work", model_work)
    monkeypatch.setattr(model_checks, "misses_goal", costly_search)
    monkeypatch.setattr(counterexample, "shorten", costly_shortening)
    found = gs.find_bugs(protocol, runs=1, seed=0, jobs=1)
    assert (found.kind, state.attempts) == ("liveness", attempts)
    assert gs.replay(found.token, found.spec).outcome == "violated"


def test_an_endless_confirmation_leaves_time_for_the_timely_runs(monkeypatch):
    clock = SimpleNamespace(now_s=time.monotonic(), monotonic=lambda: clock.now_s)

    def endless(sampler, *arguments):
        for _ in range(2 * LIMIT_S):
            clock.now_s += 1
            sampler.limits.check_latest_time()
        pytest.fail("the confirmation has no time limit")

    for module in (limits, search, deadlines):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(fault_sampler.FaultSampler, "_short_violation", endless)
    found = gs.find_bugs(NeverAnswers, LIMIT_S, runs=5, seed=0, jobs=1)
    assert found.violation.startswith("A deadline was missed"), found


def test_the_verdict_names_a_cycle_whose_replay_had_no_time(monkeypatch):
    def late(*arguments):
        raise limits.OutOfTime

    monkeypatch.setattr(session, "confirm", late)
    monkeypatch.setattr(deadlines.DeadlineStage, "perform", lambda *arguments: None)
    result = gs.find_bugs(NeverAnswers, runs=1, seed=0, jobs=1)
    assert result.outcome == "inconclusive"
    assert "the time ended before a replay had confirmed it; raise limit_s" in result.summary


@pytest.mark.parametrize(("begin_s", "end_s"), [(0, 30), (25, 35), (30, 40), (33, 40)])
def test_only_a_late_confirmation_goes_on_after_the_search(monkeypatch, begin_s, end_s):
    clock = SimpleNamespace(now_s=begin_s, monotonic=lambda: clock.now_s)
    monkeypatch.setattr(limits, "time", clock)
    own = limits.SearchLimits(30, 1, 30, latest_s=40)
    own.begin_overtime()
    own.count_overtime_from_now()
    clock.now_s = end_s
    own.check_latest_time()
    clock.now_s += 0.1
    with pytest.raises(limits.OutOfTime):
        own.check_latest_time()
