"""By its node's clock, a timer never fires early in any engine, and a search covers "on time" and "just after"."""

import time

import pytest

import gostore as gs

TERMS = (0.3, 0.1, 1 / 3, 0.125)


class Stopwatch:
    """Times a chain of timers with each of its clocks."""

    def __init__(self, me, scale=1.0, rounds=1, has_machine_clocks=False):
        self.me, self.has_machine_clocks = me, has_machine_clocks
        self.terms = [term * scale for term in TERMS] * rounds
        self.is_early = False

    def readings(self):
        return [self.me.now(), *([time.time(), time.monotonic()] if self.has_machine_clocks else [])]

    def on_request(self, request):
        self.request = request
        self.wind()

    def wind(self):
        self.starts = self.readings()
        self.me.timer("term", self.terms[-1])

    def on_timer(self, name):
        term = self.terms.pop()
        for start, now in zip(self.starts, self.readings(), strict=True):
            if now < start + term or now - start < term:
                self.is_early = True
        if self.terms:
            self.wind()
        else:
            self.request.reply(self.is_early)


def is_punctual(nodes):
    return not nodes["n1"].is_early


@pytest.mark.parametrize(("offset_s", "drift"), [(0, 0), (0, -0.2), (-7.3, 0.1), (1e4 / 3, -1e-5)])
@pytest.mark.parametrize("options", [{}, {"channels": "fifo"}, {"service_time": 0.001}])
def test_a_simulated_timer_is_never_early(offset_s, drift, options):
    watch = gs.role(Stopwatch, rounds=60, has_machine_clocks=True)
    with gs.simulate(watch, 1, **options) as cluster:
        cluster.faults.skew_sync("n1", offset_s, drift=drift)
        assert cluster.ask_sync("n1", "go", timeout_s=100) is False
        expected_s = 60 * sum(TERMS) / min(1, 1 + drift)
        assert cluster.sim.now == pytest.approx(expected_s, rel=0.01)
    assert gs.replay(cluster.recording_sync(), watch, always=is_punctual)


def test_setting_a_clock_back_does_not_hold_up_a_timer():
    with gs.simulate(Stopwatch, 1) as cluster:
        cluster.perform_sync([(0, "ask", "n1", "go"), (0.05, "skew", "n1", -60)])
        assert cluster.instances()["n1"].terms == []


@pytest.mark.processes
def test_a_real_timer_is_never_early():
    with gs.launch(gs.role(Stopwatch, scale=0.01, rounds=50, has_machine_clocks=True), 1) as cluster:
        assert cluster.ask_sync("n1", "go", timeout_s=120) is False


@pytest.mark.parametrize(
    "options",
    [{}, {"clock_drift": 0}, {"clock_drift": 0.01}, {"clock_drift": 0.01, "mode": "random", "max_states": 300}],
)
def test_no_search_finds_an_early_timer(options):
    result = gs.explore(Stopwatch, 1, ask={"n1": ["go"]}, always=is_punctual, timers=4, **options)
    assert result.outcome == ("holds" if list(options) == ["clock_drift"] else "inconclusive")


class Monitor:
    is_late = None

    def on_request(self, request):
        self.heard = self.me.now()
        self.me.timer("check", 0.125)
        return True

    def on_timer(self, name):
        self.is_late = self.me.now() - self.heard > 0.125


@pytest.mark.parametrize("drift", [0, 0.01])
@pytest.mark.parametrize("is_late", [False, True])
def test_a_timed_search_covers_both_readings_and_replays_them(is_late, drift):
    def never(nodes):
        return nodes["n1"].is_late is not is_late

    spec = gs.Specification(Monitor, 1, ask={"n1": ["heartbeat"]}, always=never, clock_drift=drift)
    result = gs.explore(spec, simulations=0)
    assert result.outcome == "violated"
    assert gs.replay(result.token, spec).reproduced


@pytest.mark.slow
def test_the_second_opinion_sees_a_late_reading_that_is_compared_afterwards():
    class Storing(Monitor):
        waited = 0

        def on_timer(self, name):
            self.waited = self.me.now() - self.heard

    result = gs.explore(Storing, 1, ask={"n1": ["go"]}, always=lambda nodes: nodes["n1"].waited <= 0.125, clock_drift=0)
    assert result.outcome == "violated"


def test_the_type_of_a_reading_is_float_in_a_search_too():
    class Typing:
        has_float = False

        def on_request(self, request):
            self.has_float = type(self.me.now()) is float
            return True

    spec = gs.Specification(Typing, 1, ask={"n1": ["go"]}, always=lambda nodes: not nodes["n1"].has_float)
    assert gs.explore(spec, clock_drift=0.01, simulations=0).outcome == "violated"
