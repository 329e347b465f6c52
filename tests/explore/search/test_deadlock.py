"""Requests that wait for ever are found, whatever else goes on, and a timeout that repairs them is no false alarm."""

from __future__ import annotations

import pytest

import gostore as gs
from gostore.explore import end_checks
from gostore.explore.model import continuation, rescue

CHANNELS = ["lossy", "fifo"]
READ = {"ask": {"n1": ["read"]}, "check": "register"}
VISITS = {"ask": {"n1": ["enter", "leave"], "n2": ["enter", "leave"]}, "check": "lock"}


class DropsEarlyQuery:
    """n2 ignores a query that overtakes the login."""

    request = None
    logged_in = False

    def on_request(self, request):
        self.request = request
        self.me.send("n2", "login")
        self.me.send("n2", "query")

    def on_message(self, sender, message):
        if message == "login":
            self.logged_in = True
        elif message == "query" and self.logged_in:
            self.me.send(sender, "result")
        elif message == "result" and self.request is not None and not self.request.answered:
            self.request.reply(0)


class RepeatsQuery(DropsEarlyQuery):
    def on_request(self, request):
        super().on_request(request)
        self.me.timer("again", 1)

    def on_timer(self, name):
        if not self.request.answered:
            self.me.send("n2", "query")
            self.me.timer("again", 1)


class OpensLate(DropsEarlyQuery):
    """Only a timer opens n2, so that the query may arrive before any timer has expired."""

    def on_start(self):
        self.me.timer("open", 1)

    def on_timer(self, name):
        self.logged_in = True

    def on_message(self, sender, message):
        if message != "login":
            super().on_message(sender, message)


class NoTieBreak:
    """A lock for two nodes. If both ask at once, each defers the other."""

    request = None
    deferred = granted = False

    def on_request(self, request):
        if request.kind == "enter":
            self.request = request
            self.me.send(self.me.peers[0], "ask")
            return None
        if self.deferred:
            self.me.send(self.me.peers[0], "grant")
        self.request, self.deferred = None, False
        return True

    def on_message(self, sender, message):
        if message == "ask" and self.request is not None:
            self.deferred = True
        elif message == "ask":
            self.me.send(sender, "grant")
        elif message == "grant" and self.request is not None and not self.request.answered:
            self.request.reply()


class Ticks(NoTieBreak):
    def on_start(self):
        self.me.timer("tick", 1)

    def on_timer(self, name):
        self.me.timer("tick", 1)


class SendsHeartbeats(Ticks):
    phase = 0

    def on_timer(self, name):
        super().on_timer(name)
        self.phase = (self.phase + 1) % 3
        self.me.send(self.me.peers[0], "heartbeat")


class PassesAToken(NoTieBreak):
    """A message circulates for ever, so that the network is never idle."""

    def on_start(self):
        if self.me.name == "n1":
            self.me.send("n2", "token")

    def on_message(self, sender, message):
        if message == "token":
            self.me.send(sender, "token")
        super().on_message(sender, message)


class CountsTicks(Ticks):
    ticks = 0

    def on_timer(self, name):
        super().on_timer(name)
        self.ticks += 1


class GivesUp(CountsTicks):
    def on_timer(self, name):
        super().on_timer(name)
        if self.ticks % 100 == 0 and self.request is not None and not self.request.answered:
            self.request.fail("timeout")


class NeedsARace:
    """The reply comes only if the timer expires while a probe is in flight."""

    request = None
    probing = False

    def on_request(self, request):
        self.request = request
        self.me.timer("probe", 1)

    def on_timer(self, name):
        if self.probing:
            self.request.reply(0)
        else:
            self.probing = True
            self.me.send("n2", "probe")
            self.me.timer("probe", 1)

    def on_message(self, sender, message):
        if message == "probe":
            self.me.send(sender, "echo")
        else:
            self.probing = False


class Relays:
    """Every node forwards the query once, and the first copy that returns answers it. Nothing is sent again."""

    request = None
    forwarded = False

    def on_request(self, request):
        self.request, self.forwarded = request, True
        for peer in self.me.peers:
            self.me.send(peer, "query")

    def on_message(self, sender, message):
        if not self.forwarded:
            self.forwarded = True
            for peer in self.me.peers:
                self.me.send(peer, "query")
        elif self.request is not None and not self.request.answered:
            self.request.reply(0)


def assert_waits(found, protocol):
    assert found.outcome == "violated"
    assert "can never be answered" in found.violation
    assert gs.replay(found.token, protocol).violation == found.found
    assert 0 < found.turning_point().step <= len(found.steps)


@pytest.mark.parametrize("crashes", [0, 1, 2])
def test_an_ignored_message_is_consumed_whatever_the_crash_budget(crashes):
    found = gs.explore(DropsEarlyQuery, 2, crashes=crashes, **READ)
    assert_waits(found, DropsEarlyQuery)
    assert found.steps[1:] == ('n2 receives "query" from n1', 'n2 receives "login" from n1')


def test_ordered_channels_keep_the_message_from_being_ignored():
    assert gs.explore(DropsEarlyQuery, 2, channels="fifo", **READ)


@pytest.mark.parametrize("timers", [0, 1])
@pytest.mark.parametrize("channels", CHANNELS)
def test_a_message_that_arrives_before_a_timer_is_gone_afterwards(channels, timers):
    found = gs.explore(OpensLate, 2, channels=channels, timers=timers, **READ)
    assert_waits(found, OpensLate)
    assert 'n2 receives "query" from n1' in found.steps


@pytest.mark.parametrize("timers", [0, 2])
def test_a_retransmission_is_no_deadlock_even_beyond_the_timer_budget(timers):
    assert gs.explore(RepeatsQuery, 2, timers=timers, **READ)


@pytest.mark.slow_for("lossy-PassesAToken", "fifo-SendsHeartbeats")
@pytest.mark.parametrize("protocol", [NoTieBreak, Ticks, SendsHeartbeats, PassesAToken])
@pytest.mark.parametrize("channels", CHANNELS)
def test_background_activity_hides_no_deadlock(protocol, channels):
    visits = {"ask": {"n1": ["enter"], "n2": ["enter"]}, "check": "lock"}
    assert_waits(gs.explore(protocol, 2, channels=channels, timers=1, **visits), protocol)


def test_a_timeout_after_many_ticks_is_no_deadlock():
    assert gs.explore(GivesUp, 2, channels="fifo", timers=1, **VISITS)


def test_a_timer_that_must_overtake_a_message_is_no_deadlock():
    assert gs.explore(NeedsARace, 2, channels="fifo", timers=0, **READ).found is None


def test_a_possible_deadlock_with_ever_new_states_is_inconclusive(monkeypatch):
    monkeypatch.setattr(rescue, "RESCUE_STEPS", 200)
    monkeypatch.setattr(continuation, "STATES_MAX", 200)
    found = gs.explore(CountsTicks, 2, channels="fifo", **VISITS)
    assert found.outcome == "inconclusive"
    assert "keep changing (the request `enter` of n1" in found.reason


def test_a_deadlock_search_that_is_cut_off_is_inconclusive(monkeypatch):
    complete = gs.explore(Relays, 4, crashes=1, max_states=50_000, **READ)
    assert complete
    monkeypatch.setattr(end_checks, "STUCK_STATES_MAX", 10)
    found = gs.explore(Relays, 4, crashes=1, max_states=complete.states + 1, **READ)
    assert found.outcome == "inconclusive"
    assert found.reason == "the deadlock check reached its limit of 10 states; raise max_states"


class AnswersOnlyInOrder(DropsEarlyQuery):
    """n2 notes a query that the login has overtaken, and never answers it. Subsumption hides that state."""

    queried = False

    def on_message(self, sender, message):
        if message == "query":
            self.queried = True
            if not self.logged_in:
                self.me.send(sender, "result")
        else:
            super().on_message(sender, message)


@pytest.mark.parametrize("crashes", [0, 1])
def test_a_deadlock_is_reported_although_the_search_is_cut_off(crashes):
    found = gs.explore(
        AnswersOnlyInOrder, 2, ask={"n1": ["read"] * 20}, check="register", crashes=crashes, max_states=12
    )
    assert_waits(found, AnswersOnlyInOrder)


@pytest.mark.parametrize("options", [{}, {"channels": "reliable"}, {"clock_drift": 0}, {"mode": "random"}])
def test_safety_can_be_checked_alone(options):
    class AnswersOnce:
        is_used = False

        def on_request(self, request):
            if not self.is_used:
                self.is_used = True
                request.reply(0)

    spec = gs.Specification(AnswersOnce, 1, ask={"n1": ["read", "read"]}, check="register", initial=0)
    assert gs.explore(spec, **options).outcome == "violated"
    alone = gs.explore(spec, deadlock=False, max_states=500, **options)
    assert alone.outcome == ("inconclusive" if "mode" in options else "holds")
    assert alone.checked.bounds["deadlock"] is False
    assert gs.explore(spec, deadlock=False, initial=1, **options).outcome == "violated"
