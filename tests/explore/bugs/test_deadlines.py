"""The timely runs of ``gs.find_bugs``, which refute a stall in which no state repeats."""

import math
from unittest import mock

import pytest

import gostore as gs
from gostore.explore.bugs import deadlines
from gostore.explore.bugs.batches import BatchSampler
from gostore.explore.bugs.instances import Instances
from gostore.explore.interrupts import Interrupts


class Announcement(gs.Problem):
    sizes = (2,)

    @gs.goal
    def all_have_announced(self, view):
        return next((f"{node} is silent" for node in view.running if not view.delivered[node]), None)


@gs.solves(Announcement)
class Counts:
    """Announces after so many ``seconds``. Its counter keeps any state from repeating."""

    def __init__(self, me, seconds=math.inf):
        self.me = me
        self.seconds = seconds
        self.ticks = 0

    def on_start(self):
        self.me.timer("tick", 1)

    def on_timer(self, name):
        self.ticks += 1
        if self.ticks == self.seconds:
            self.me.deliver("ready")
        self.me.timer("tick", 1)


@gs.solves(Announcement, patience_s=100)
class Patient(Counts):
    pass


@gs.assumes(faults="crash-recovery", tolerates=1)
class StallsAfterRestart(Counts):
    def on_start(self):
        self.seconds = math.inf if self.me.saved else 1
        self.me.save({"has_run": True})
        super().on_start()


@gs.solves(Announcement, sizes=(2, 3))
class StallsInLargerGroup(Counts):
    def on_start(self):
        self.seconds = 1 if len(self.me.nodes()) == 2 else math.inf
        super().on_start()


@gs.solves(Announcement)
class HidesMe:
    def __init__(self, me):
        self.node = me
        self.ticks = 0
        me.timer("tick", 1)

    def on_timer(self, name):
        self.ticks += 1
        self.node.timer("tick", 1)


@gs.solves(Announcement)
class PassesToken:
    def on_start(self):
        self.me.deliver("ready")
        self.on_message(None, 0)

    def on_message(self, sender, count):
        self.me.send(self.me.peers[0], count + 1)


class NeverVotes(gs.algorithms.Raft):
    def on_request_vote(self, candidate, request):
        pass


def stage_of(subject, *, runs=math.inf, end_s=math.inf):
    stage = deadlines.DeadlineStage(BatchSampler(Instances(subject, 0), math.inf, math.inf, Interrupts()))
    stage.perform(runs, end_s)
    return stage


@pytest.mark.slow
def test_a_goal_that_stays_false_while_a_counter_grows_is_a_violation_that_replays():
    found = gs.find_bugs(Counts, runs=1, jobs=1)
    assert found.violation.startswith("A deadline was missed: after 60 s without a new request or fault, n1 is silent")
    assert "patience_s= of gs.solves" in found.summary
    assert "for ever" not in found.summary
    assert "n1 is silent" in gs.replay(found.token, found.spec).violation


@pytest.mark.slow
def test_a_raft_without_votes_has_a_short_counterexample():
    violation = stage_of(NeverVotes).violation
    assert "has no reply" in violation.text
    assert "The steps show only the first" in violation.hint
    assert len(violation.trace.steps) < 2 * deadlines.SHOWN_STEPS


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "seconds", "is_late"), [(Counts, 58, False), (Counts, 62, True), (Patient, 62, False), (Patient, 102, True)]
)
def test_the_deadline_is_the_patience_of_the_problem(cls, seconds, is_late):
    assert bool(stage_of(gs.role(cls, seconds=seconds)).violation) == is_late


@pytest.mark.slow
def test_a_stall_after_a_tolerated_crash_is_found():
    assert not stage_of(StallsAfterRestart, runs=1).violation
    violation = stage_of(StallsAfterRestart).violation
    assert "is silent" in violation.text
    assert any("restarts" in step for step in violation.trace.steps)


def test_a_stall_that_needs_more_than_the_fewest_nodes_is_found():
    stage = stage_of(StallsInLargerGroup)
    assert "is silent" in stage.violation.text
    assert len(stage.spec.names) == 3


def test_the_runs_are_limited_and_spread_over_instances():
    stage = stage_of(gs.role(Counts, seconds=2))
    assert (stage.runs, len(stage.parts)) == (deadlines.RUNS_MAX, deadlines.RUNS_MAX // deadlines.RUNS_PER_INSTANCE)


def test_a_clean_verdict_counts_the_timely_runs_apart():
    result = gs.find_bugs(gs.role(Counts, seconds=2), runs=3, jobs=1)
    assert result.summary.startswith("No violation in 3 random runs")
    assert "deadline patience_s=60 in 3 further runs" in result.summary


def test_only_one_run_begins_after_the_time_limit():
    assert stage_of(gs.role(Counts, seconds=2), end_s=0).runs == 1


def test_an_interrupt_ends_the_timely_runs_with_a_result():
    with mock.patch.object(deadlines._TimelyRun, "run", side_effect=KeyboardInterrupt):
        result = gs.find_bugs(gs.role(Counts, seconds=2), runs=2, jobs=1)
    assert (result.outcome, result.stopped) == ("inconclusive", "the search was interrupted")
    assert "patience_s" not in result.summary


def test_a_missed_deadline_that_cannot_be_replayed_is_named():
    stage = stage_of(HidesMe, runs=1)
    assert not stage.violation
    assert "a replay needs the attribute me" in stage.doubts()[0].text


def test_a_run_whose_messages_never_cease_ends_early_and_without_a_doubt():
    stage = stage_of(PassesToken, runs=1)
    assert (stage.violation, stage.doubts()) == (None, [])
    assert stage.parts[0].states < 2 * deadlines.BUSY_STEPS_MAX


def test_a_class_that_cannot_run_with_time_says_so():
    assert stage_of(gs.algorithms.PerfectDetector).describe().startswith("No deadline was checked")


@pytest.mark.slow_except("BenOr")
@pytest.mark.parametrize("name", ["BenOr", "Chord", "COPS", "Nakamoto", "Raft", "Streamlet"])
def test_an_entry_meets_its_deadline(name):
    stage = stage_of(getattr(gs.algorithms, name), runs=10)
    assert stage.runs > 1
    assert (stage.violation, stage.doubts()) == (None, [])
