"""Random runs with ``peek`` and time, which are discrete-event simulations, agree with the exhaustive search."""

import pytest

import gostore as gs


class Ping:
    """n1 waits 1 s for an answer, and then gives up."""

    state = "waiting"

    def on_start(self):
        if self.me.name == "n1":
            self.me.send("n2", "ping")
            self.me.timer("give up", 1)

    def on_message(self, sender, message):
        if message == "ping":
            self.me.send(sender, "pong")
        elif self.state == "waiting":
            self.state = "answered"
            self.me.cancel("give up")

    def on_timer(self, name):
        self.state = "given up"

    def on_request(self, request):
        request.reply(self.state)


class Raises(Ping):
    def on_timer(self, name):
        raise TimeoutError


def never_gives_up(nodes):
    return nodes["n1"] != "given up"


def gives_up(nodes):
    return nodes["n1"] == "given up"


def is_answered(nodes):
    return nodes["n1"] == "answered"


@pytest.fixture(autouse=True)
def only_exact_runs(monkeypatch):
    monkeypatch.delattr("gostore.explore.sampling.session.FaultSampler")


def specification(cls, max_delay_s, **properties):
    return gs.Specification(cls, 2, channels="reliable", peek="state", max_delay_s=max_delay_s, **properties)


def sample(spec):
    return gs.explore(spec, mode="random", max_states=1_000)


@pytest.mark.parametrize(
    ("cls", "properties", "kind"),
    [
        (Ping, {"always": never_gives_up}, "invariant"),
        (Raises, {"always": never_gives_up}, "exception"),
        (Ping, {"eventually": is_answered}, "liveness"),
    ],
)
def test_only_a_round_trip_beyond_the_timeout_is_a_violation(cls, properties, kind):
    slow = specification(cls, 0.9, **properties)
    found = sample(slow)
    assert found.kind == gs.explore(slow).kind == kind
    assert gs.replay(found.token, slow).outcome == "violated"
    fast = specification(cls, 0.4, **properties)
    assert (sample(fast).outcome, gs.explore(fast).outcome) == ("inconclusive", "holds")


def test_only_a_reachable_state_gets_a_witness():
    assert sample(specification(Ping, 0.9, sometimes=gives_up)).witnesses
    assert not sample(specification(Ping, 0.4, sometimes=gives_up)).witnesses
