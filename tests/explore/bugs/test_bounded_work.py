"""The exhaustive stage of ``gs.find_bugs`` keeps its limits within a state, however much work that state takes."""

import os
import subprocess
import sys
from itertools import count
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.algorithms.mistakes import nakamoto, streamlet
from gostore.explore import limits
from gostore.explore.bugs import search
from gostore.explore.interrupts import INTERRUPTED, Interrupts
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.sampling import shrinking
from tests.explore.sampling.test_random_mode import STALE_READ

WORK = 100_000


class Hoarding:
    """Never answers. Its state keeps growing, so no search can tell whether it will."""

    def on_start(self):
        self.seen = set()
        self.me.timer("tick", 1)

    def on_request(self, request):
        self.waiting = request

    def on_timer(self, name):
        self.grow()
        self.me.timer("tick", 1)

    def grow(self):
        self.seen.add(f"tick {len(self.seen)}")


class Doubling(Hoarding):
    text = "x"

    def grow(self):
        self.text *= 2


class Computing(Hoarding):
    ticks = 0

    def grow(self):
        self.ticks += 1
        for _ in range(100_000):
            pass


class Scheduling(Hoarding):
    ticks = 0

    def grow(self):
        self.ticks += 1
        self.me.timer(f"later {self.ticks}", 10**6)


class Gathering:
    """Reaches equal sets in different orders. The hash seed decides which of them have equal pickles."""

    def on_start(self):
        self.seen = set()
        for peer in self.me.peers:
            self.me.send(peer, f"{self.me.name} 0")
            self.me.send(peer, f"{self.me.name} 1")

    def on_message(self, sender, message):
        self.seen.add(message)


def waiting(cls):
    return gs.Specification(cls, 1, ask={"n1": [("read",)]}, check="register")


def unreachable(cls, **fields):
    return gs.Specification(cls, 2, eventually=lambda nodes: False, **fields)


ENDLESS = {
    "a growing set": waiting(Hoarding),
    "a doubling text": waiting(Doubling),
    "long loops": waiting(Computing),
    "many timers": waiting(Scheduling),
    "a cycle search": unreachable(Hoarding),
    "zones": unreachable(Hoarding, clock_drift=0.01),
}

GATHERING = gs.Specification(Gathering, 3, always=lambda nodes: len(nodes["n1"].seen) <= 4)


def exhaustive_stage(subject, *, limit_s=None, runs=1, interrupts=None):
    """Return the result of the stage, and its work."""
    result = search.BugSearch(subject, limit_s, 0, runs, 1, interrupts or Interrupts())._search_exhaustively()
    return result, result._setup.parts.work.used


@pytest.mark.slow_for("a doubling text", "many timers")
@pytest.mark.parametrize("spec", ENDLESS.values(), ids=ENDLESS)
def test_the_work_is_limited_if_runs_are_given(spec, monkeypatch):
    monkeypatch.setattr(search, "EXHAUSTIVE_WORK", WORK)
    result, work = exhaustive_stage(spec)
    assert "reached its limit of work" in result.reason
    assert work < 2 * WORK


@pytest.mark.slow
@pytest.mark.parametrize("subject", [nakamoto.TrustsOneBlock, streamlet.SmallQuorums])
def test_an_endless_chain_is_not_followed(subject):
    result, work = exhaustive_stage(subject)
    assert "reached its limit of work" in result.reason
    assert work < search.EXHAUSTIVE_WORK


def test_a_costly_property_leaves_work_for_the_next(monkeypatch):
    monkeypatch.setattr(search, "EXHAUSTIVE_WORK", WORK)
    spec = waiting(Hoarding).replace(always=lambda nodes, messages: not nodes["n1"].seen, timers=1)
    assert exhaustive_stage(spec)[0].outcome == "violated"


@pytest.mark.slow
def test_the_work_does_not_depend_on_the_hash_seed():
    script = f"from {__name__} import *; print([exhaustive_stage(spec)[1] for spec in [*ENDLESS.values(), GATHERING]])"
    script = f"from gostore.explore.bugs import search; search.EXHAUSTIVE_WORK = {WORK}; {script}"
    outputs = {
        subprocess.check_output([sys.executable, "-c", script], env={**os.environ, "PYTHONHASHSEED": seed})
        for seed in ("1", "2")
    }
    assert len(outputs) == 1


def test_the_time_limit_is_checked_within_a_state(monkeypatch):
    """The clock of the limits advances by a second at each look, whereas the rescue's own clock is the real one."""
    seconds = count(limits.time.monotonic())
    monkeypatch.setattr(limits, "time", SimpleNamespace(monotonic=lambda: next(seconds)))
    monkeypatch.setattr(search, "EXHAUSTIVE_S_MAX", 100)
    result, work = exhaustive_stage(waiting(Hoarding), limit_s=10_000, runs=None)
    assert result.stopped == "the search reached limit_s=100"
    assert work < WORK


@pytest.mark.parametrize("spec", ENDLESS.values(), ids=ENDLESS)
def test_an_interrupt_that_could_not_be_raised_ends_the_search_within_a_state(spec, monkeypatch):
    interrupts = Interrupts()
    spend = WorkMeter.spend

    def spend_until_interrupted(meter, work):
        interrupts.has_occurred |= meter.used > WORK
        spend(meter, work)

    monkeypatch.setattr(WorkMeter, "spend", spend_until_interrupted)
    result, work = exhaustive_stage(spec, interrupts=interrupts)
    assert result.stopped == INTERRUPTED
    assert work < 2 * WORK


def test_an_interrupt_that_could_not_be_raised_ends_the_shrinking(monkeypatch):
    interrupts = Interrupts()
    attempts = []
    tried = shrinking._Shrinker._tried

    def tried_after_interrupt(shrinker, moves, candidate):
        interrupts.has_occurred = True
        attempts.append(candidate)
        return tried(shrinker, moves, candidate)

    monkeypatch.setattr(shrinking._Shrinker, "_tried", tried_after_interrupt)
    result = search.BugSearch(STALE_READ, None, 0, 5_000, 1, interrupts).perform()
    assert (result.stopped, len(attempts)) == (INTERRUPTED, 1)
