"""A counterexample of a subclass marks exactly the steps that its library entry would not take."""

import pytest

import gostore as gs
from gostore.explore.replay.counterexample import step_log_of

Clock = gs.algorithms.LamportClock
ASK = {"n1": ["tick", ("send", "n2", "a")]}


class Deaf:
    def merge(self, received):
        pass


class DeafClock(Deaf, Clock):
    pass


class CountingClock(Clock):
    def __init__(self, me):
        super().__init__(me)
        self.merges = 0

    def merge(self, received):
        self.merges += 1
        super().merge(received)


class CappedClock(Clock):
    def __init__(self, me, cap):
        super().__init__(me)
        self.cap = cap

    def merge(self, received):
        super().merge(min(received, self.cap))


class Stacked:
    def __init__(self, me):
        self.clock = me.use(DeafClock)

    def on_request(self, request):
        return self.clock.on_request(request)

    @property
    def time(self):
        return self.clock.time


def marks_of(protocol):
    found = gs.explore(protocol, 2, ask=ASK, always=lambda nodes: not nodes["n2"].time)
    assert len(found.steps) == 3
    return [line for line in str(found).splitlines() if line.startswith("     ! ")]


@pytest.mark.parametrize("protocol", [DeafClock, gs.role(CappedClock, cap=0), Stacked])
def test_the_deviating_step_shows_both_effects(protocol):
    merge = Deaf.merge
    [mark] = marks_of(protocol)
    would, instead = mark.split("Instead, n2")
    assert "Here, LamportClock would" in would
    assert "time to 3" in would
    assert "time to 1" in instead
    assert Deaf.merge is merge


@pytest.mark.parametrize("protocol", [Clock, CountingClock])
def test_a_class_that_acts_like_its_entry_has_no_mark(protocol):
    assert marks_of(protocol) == []


def test_a_diagram_keeps_the_reasons_of_a_step_that_lacks_only_a_save():
    replay = gs.rules(gs.algorithms.Paxos).mistakes["NeverSaves"].counterexample()
    history = replay.cluster.events.states()
    assert not any("does not save" in change.reason for change in history.changes), "only a lesson corrects them"
    step_log_of(replay).correct_reasons(history)
    reasons = [change.reason for change in history.changes]
    assert any(reason.startswith("promises") and "but does not save" in reason for reason in reasons)


def test_random_draws_saves_and_restarts_cause_no_mark():
    class Wrapped(gs.algorithms.Paxos):
        def save(self):
            super().save()

    def has_remembered(nodes):
        return any(node.me.life > 1 and node.accepted for node in nodes.values())

    found = gs.explore(Wrapped, 2, ask={"n1": [("propose", 1)]}, crashes=1, sometimes=has_remembered)
    assert "restarts" in str(found)
    assert "Here, " not in str(found)


@pytest.mark.slow_except("FloodSet-OneRoundShort-would send", "DijkstraRing-NoBottomNode-would deliver")
@pytest.mark.parametrize(
    ("entry", "mistake", "would"),
    [
        ("FloodSet", "OneRoundShort", "would send"),  # The override runs long before its coroutine acts otherwise.
        ("DijkstraRing", "NoBottomNode", "would deliver"),  # Only the constructor differs.
        ("PrimaryBackup", "PromotesEarly", "would not send View"),  # The class of a layer differs.
        ("Paxos", "NeverSaves", "would save"),
        ("Bully", "TimeoutTooShort", "would set the timer answers"),
    ],
)
def test_each_way_to_deviate_is_found(entry, mistake, would):
    replay = gs.rules(getattr(gs.algorithms, entry)).mistakes[mistake].counterexample()
    sentences = [one.would for one in step_log_of(replay).deviations if not one.is_setup]
    assert sentences
    assert all(would in sentence for sentence in sentences)
