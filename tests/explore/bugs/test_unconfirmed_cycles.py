"""A cycle that violates a goal is reported or named in the verdict, whichever search has found it."""

import math
from random import Random

import pytest

import gostore as gs
from gostore.explore import run
from gostore.explore.bugs import search
from gostore.explore.limits import SearchLimits
from gostore.explore.model.global_state import Budget
from gostore.explore.sampling import model_checks
from gostore.explore.sampling.fault_sampler import FaultSampler
from gostore.explore.search_config import setup_for
from tests.explore import textbook_cases


class Tossing:
    """Tosses a coin until it shows heads. Only the same draw in every round keeps it from that."""

    is_done = False

    def on_start(self):
        self.me.timer("toss", 1)

    def on_timer(self, name):
        self.is_done = self.me.random.choice([False, True])
        if not self.is_done:
            self.me.timer("toss", 1)


class Stuck:
    is_done = False

    def on_message(self, sender, message):
        pass


def is_done(nodes):
    return nodes["n1"].is_done


UNLUCKY = gs.Specification(Tossing, 1, eventually=is_done)


def test_a_cycle_that_the_exhaustive_search_could_not_confirm_is_named(monkeypatch):
    monkeypatch.setattr(run._Run, "_sample_undecided_goals", lambda *arguments: None)
    monkeypatch.setattr(FaultSampler, "sample", lambda sampler: iter(()))
    assert "a cycle violates the property only if" in gs.find_bugs(UNLUCKY, runs=1, jobs=1).summary


def test_an_exhaustive_search_that_has_used_up_its_share_casts_no_doubt_on_a_goal(monkeypatch):
    monkeypatch.setattr(search, "EXHAUSTIVE_STATES", 2)
    summary = gs.find_bugs(gs.algorithms.ChangRoberts, seed=0, runs=5, jobs=1).summary
    assert "liveness property problem_is_solved" in summary
    assert "could not be decided" not in summary
    assert "was complete" not in summary


@pytest.mark.slow
def test_clocks_that_disagree_in_untimed_runs_give_no_violation_and_no_stall(monkeypatch):
    monkeypatch.setattr(search, "EXHAUSTIVE_STATES", 2)
    result = gs.find_bugs(gs.algorithms.Streamlet, seed=0, runs=60, jobs=1)
    assert result.outcome == "inconclusive"
    assert "is still false" not in result.summary


def test_an_unconfirmed_cycle_survives_a_restart_of_the_model():
    sampler = FaultSampler(setup_for(UNLUCKY), Budget(5), SearchLimits(math.inf, 100_000), Random(0))
    (cycles,) = sampler.cycles.values()
    assert cycles.counterexample(cycles.model.state_of(sampler.rules.first())) is None
    doubts = sampler.doubts()
    sampler.build_model()
    assert sampler.doubts() == doubts != []


def test_a_counterexample_that_the_model_cannot_repeat_is_named(monkeypatch):
    monkeypatch.setattr(model_checks, "missed_goal", lambda *arguments, **options: None)
    result = gs.explore(Stuck, 1, eventually=is_done, mode="random", max_states=20)
    assert "could not repeat that execution" in result.reason


@pytest.mark.slow
def test_the_confirmation_of_a_cycle_may_exceed_the_share_of_the_model():
    spec = textbook_cases.specification(textbook_cases.RootContention, bug=True)
    assert gs.explore(spec, mode="random", max_states=10_000, limit_s=600).kind == "liveness"
