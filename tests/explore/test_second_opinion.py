"""Simulations and the reference search cross-check a search that holds."""

import pytest

import gostore as gs
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.fifo_search import FifoSearch
from gostore.explore.search.subsumption_search import Search
from tests.explore.timing.textbook import bully


class Counter:
    count = 0

    def on_start(self):
        self.me.timer("tick", 1)

    def on_timer(self, name):
        self.count += 1
        self.on_start()


SPEC = gs.Specification(Counter, 2, always=lambda nodes: nodes["n1"].count < 5)


def test_a_failure_beyond_the_default_bound_is_inconclusive():
    result = gs.explore(SPEC)
    assert (result.outcome, result.remedies[0].changes) == ("inconclusive", {"timers": 5})
    assert "seed 0" in result.reason
    assert gs.explore(SPEC, timers=5).outcome == "violated"
    assert gs.explore(SPEC, simulations=0).outcome == "holds"


@pytest.mark.parametrize("timers", [2, {"n1": 1, "n2": 9}])
def test_a_failure_beyond_a_chosen_bound_is_noted(timers):
    result = gs.explore(SPEC, timers=timers)
    assert (result.outcome, result.checked.seen["timeouts_of_failed_simulation"]) == ("holds", 5)
    assert "timers=5" in result.summary


def test_simulations_stop_at_a_pruned_state():
    assert gs.explore(SPEC, prune=lambda nodes: nodes["n1"].count == 4)


def test_an_invariant_need_not_be_defined_beyond_the_bounds():
    result = gs.explore(SPEC, always=lambda nodes: [True, True, True][nodes["n1"].count])
    assert (result.outcome, "IndexError" in result.summary) == ("holds", True)


class Die:
    face = None

    def on_request(self, request):
        self.face = self.me.random.randrange(6)
        return True


def test_a_failure_that_a_faulty_search_misses_is_a_violation(monkeypatch):
    monkeypatch.setattr(Outcome, "others", property(lambda self: (), lambda self, others: None))
    spec, faces = gs.Specification(Die, 1, ask={"n1": ["roll"]}), set()
    assert gs.explore(spec, always=lambda nodes: faces.add(nodes["n1"].face), simulations=0)
    assert gs.explore(spec, always=lambda nodes: nodes["n1"].face in faces).replay().reproduced
    assert gs.explore(spec, sometimes=lambda nodes: nodes["n1"].face not in faces).witness is not None
    assert gs.explore(spec, eventually=lambda nodes: nodes["n1"].face in faces - {None}).kind == "liveness"


@pytest.mark.parametrize("channels", ["lossy", "reliable", "fifo"])
@pytest.mark.parametrize("timers", [1, 2])
def test_the_reference_search_gives_the_same_verdict_without_any_other_search(monkeypatch, channels, timers):
    spec = bully(channels=channels, timers=timers, eventually=lambda nodes: any(one.leader for one in nodes.values()))
    expected = gs.explore(spec)
    for search in (Search, FifoSearch):
        monkeypatch.setattr(search, "__init__", None)
    result = gs.explore(spec, reductions=False)
    assert (result.outcome, result.kind) == (expected.outcome, expected.kind)
