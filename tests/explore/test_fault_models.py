"""Nodes that crash and stay down (``restarts=False``), and lossy FIFO channels, in every engine."""

import pytest

import gostore as gs


class TwoPhaseCommit:
    """n1 coordinates. After a restart it repeats its decision, so only a final crash blocks the others."""

    def on_start(self):
        self.decision = "commit" if self.me.name == "n1" else None
        if self.decision is None:
            self.on_timer("ask")

    def on_timer(self, name):
        self.me.send("n1", "decision?")
        self.me.timer("ask", 1)

    def on_message(self, sender, message):
        if message == "decision?":
            self.me.send(sender, self.decision)
        else:
            self.decision = message
            self.me.cancel("ask")


def have_decided(nodes):
    return all(node.decision for node in nodes.values())


@pytest.mark.slow_except("options0-lossy-fifo", "options0-reliable")
@pytest.mark.parametrize("channels", ["lossy", "lossy-fifo", "reliable", "fifo"])
@pytest.mark.parametrize("options", [{}, {"mode": "random", "max_states": 3_000}, {"max_delay_s": 0.25}])
def test_only_a_final_crash_blocks_two_phase_commit(channels, options):
    spec = gs.Specification(TwoPhaseCommit, 2, channels=channels, crashes=1, timers=1, eventually=have_decided)
    assert gs.explore(spec, **options).outcome != "violated"
    found = gs.explore(spec, restarts=False, **options)
    assert found.kind == "liveness"
    assert "n1 crashes" in found.steps
    assert not any("restart" in step for step in found.steps)
    assert gs.replay(found.token, TwoPhaseCommit, eventually=have_decided).violation == found.violation


def test_an_invariant_sees_the_survivors_on_lossy_channels():
    spec = gs.Specification(TwoPhaseCommit, 2, crashes=1, always=lambda nodes: "n1" in nodes)
    assert gs.explore(spec).outcome == "holds"
    assert gs.explore(spec, restarts=False).steps == ("n1 crashes",)


def test_a_class_that_assumes_crash_stop_is_not_restarted():
    @gs.assumes(faults="crash-stop")
    class Blocking(TwoPhaseCommit):
        pass

    found = gs.explore(Blocking, 3, crashes=1, timers=0, eventually=have_decided)
    assert found.kind == "liveness"
    assert not found.spec.broken_assumptions
    game = gs.play(found.spec).game
    assert "crash" in {option.kind for option in game.options()}
    assert "restart" not in {option.kind for option in game.options()}


class AlternatingBit:
    """n1 sends the numbers below 3 to n2, each with one bit as its sequence number."""

    def on_start(self):
        self.next, self.received = 0, []
        if self.me.name == "n1":
            self.on_timer("resend")

    def on_timer(self, name):
        if self.next < 3:
            self.me.send("n2", (self.next % 2, self.next))
            self.me.timer("resend", 0.05)

    def on_message(self, sender, message):
        if self.me.name == "n2":
            bit, value = message
            if bit == len(self.received) % 2:
                self.received.append(value)
            self.me.send(sender, bit)
        elif message == self.next % 2:
            self.next += 1
            self.on_timer("resend")


def is_in_order(nodes):
    return nodes["n2"].received == list(range(len(nodes["n2"].received)))


def has_all(nodes):
    return len(nodes["n2"].received) == 3


def alternating_bit(channels):
    return gs.Specification(AlternatingBit, 2, channels=channels, timers=2, always=is_in_order, eventually=has_all)


def test_the_alternating_bit_protocol_needs_order_but_tolerates_loss():
    result = gs.explore(alternating_bit("lossy-fifo"))
    assert result.outcome == "holds"
    assert "may be lost" in result.summary
    assert gs.explore(alternating_bit("lossy")).kind == "invariant"


class Burst:
    def on_start(self):
        self.received = []

    def on_request(self, request):
        for message in request.args:
            self.me.send("n2", message)
        request.reply()

    def on_message(self, sender, message):
        self.received.append(message)


def test_a_predicate_sees_a_loss_in_the_middle_of_a_channel():
    def is_not_aab(nodes, in_flight):
        return "".join(message.value for message in in_flight) != "aab"

    found = gs.explore(Burst, 2, channels="lossy-fifo", ask={"n1": [("send", *"abab")]}, always=is_not_aab)
    assert found.steps[1:] == ('n2 never receives "b" from n1',)
    found = gs.explore(Burst, 2, channels="lossy-fifo", ask={"n1": [("send", *"aaba")]}, always=is_not_aab)
    assert [message.value for message in found.replay().cluster.messages_in_flight()] == list("aab")


@pytest.mark.parametrize("engine", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_a_cluster_loses_messages_but_neither_reorders_nor_duplicates_them(engine):
    with engine(2, protocol=Burst, channels="lossy-fifo") as cluster:
        cluster.ask_sync("n1", "send", *range(10))
        cluster.eventually_sync(lambda nodes: nodes["n2"].received == list(range(10)))
        cluster.faults.loss_sync(0.3)
        cluster.faults.duplicate_sync(0.3)
        cluster.faults.delay_sync(0.01, jitter_s=0.01)
        cluster.ask_sync("n1", "send", *range(10, 200))
        cluster.wait_settled_sync()
        assert cluster.eventually_sync(lambda nodes: 10 < len(nodes["n2"].received) < 200)
        assert cluster.eventually_sync(lambda nodes: nodes["n2"].received == sorted(set(nodes["n2"].received)))
