"""Every part of a search lets the nodes react to the crashes that the oracle (``me.watch``) reports."""

import pytest

import gostore as gs


class Takeover:
    """n2 decides a value of its own once n1 has crashed, although n1 may have decided."""

    def __init__(self, me):
        self.me = me
        self.has_decided = False

    def on_start(self):
        if self.me.name == "n2":
            self.me.watch("n1")

    def on_request(self, request):
        self.me.deliver("a")
        self.me.send("n2", "a")
        request.reply(None)

    def on_message(self, sender, value):
        self.decide(value)

    def on_timer(self, name):
        self.decide("b")

    def decide(self, value):
        if not self.has_decided:
            self.has_decided = True
            self.me.deliver(value)


@pytest.mark.parametrize("channels", ["lossy", "fifo"])
def test_a_check_without_an_invariant_sees_what_follows_a_notice(channels):
    spec = gs.Specification(Takeover, 2, ask={"n1": ["go"]}, check="consensus", restarts=False, channels=channels)
    assert gs.explore(spec, simulations=0).outcome == "holds"
    assert gs.explore(spec, crashes=1, simulations=0).outcome == "violated"


class LazyBroadcast:
    """Relays a value only if its sender has crashed. ``relays`` says when it looks: at the notice, or at the value."""

    def __init__(self, me, relays):
        self.me = me
        self.relays = relays
        self.senders = {}
        self.crashed = set()

    def on_start(self):
        for peer in self.me.peers:
            self.me.watch(peer)

    def on_request(self, request):
        self.on_message(self.me.name, request.args[0])
        self.relay(request.args[0])
        request.reply(None)

    def on_message(self, sender, value):
        if value not in self.senders:
            self.senders[value] = sender
            self.me.deliver(value)
            if sender in self.crashed and "value" in self.relays:
                self.relay(value)

    def on_timer(self, name):
        self.crashed.add(name[1])
        for value, sender in self.senders.items():
            if sender == name[1] and "notice" in self.relays:
                self.relay(value)

    def relay(self, value):
        for peer in self.me.peers:
            self.me.send(peer, value)


@pytest.mark.parametrize(
    ("relays", "outcome"), [(("notice", "value"), "holds"), (("notice",), "violated"), (("value",), "violated")]
)
def test_lazy_reliable_broadcast_must_relay_whichever_comes_first(relays, outcome):
    protocol = gs.role(LazyBroadcast, relays=relays)
    spec = gs.Specification(protocol, 3, ask={"n1": [("broadcast", 1)]}, check="reliable-broadcast", restarts=False)
    result = gs.explore(spec, crashes=1, channels="reliable")
    assert result.outcome == outcome, result


class Succession:
    """n3 watches one leader at a time, so the next one may be down before it is watched."""

    def __init__(self, me):
        self.me = me
        self.leader = "n1"

    def on_start(self):
        if self.me.name == "n3":
            self.me.watch("n1")

    def on_timer(self, name):
        self.leader = {"n1": "n2", "n2": "n3"}[name[1]]
        if self.leader != "n3":
            self.me.watch(self.leader)


@pytest.mark.parametrize("argument", ["eventually", "eventually_always"])
def test_a_watch_that_begins_after_faults_stop_reports_an_earlier_crash(argument):
    def leader_is_up(nodes):
        return "n3" not in nodes or nodes["n3"].leader in nodes

    result = gs.explore(Succession, 3, crashes=2, restarts=False, **{argument: leader_is_up})
    assert result.outcome == "holds", result
