"""With measured time, random runs keep a link cut for a whole failover, and then ask the node that was cut off."""

import pytest

import gostore as gs

BEAT_S = 0.1
TIMEOUT_S = 3.0


class Failover:
    """n1 acts while its lease lasts. n2 takes over after 30 silent heartbeats, and then grants no more leases."""

    def __init__(self, me, lease_s):
        self.me = me
        self.lease_s = lease_s
        self.lease_end_s = 0.0
        self.has_taken_over = False
        self.waiting = []

    def on_start(self):
        self.me.timer("beat", BEAT_S if self.me.name == "n1" else TIMEOUT_S)

    def on_timer(self, name):
        if self.me.name == "n1":
            self.me.send("n2", self.me.now())
            self.me.timer("beat", BEAT_S)
            return
        self.has_taken_over = True
        for request in self.waiting:
            request.reply("n2 acts")

    def on_message(self, sender, sent_s):
        if self.me.name == "n1":
            self.lease_end_s = max(self.lease_end_s, sent_s + self.lease_s)
        elif not self.has_taken_over:
            self.me.timer("beat", TIMEOUT_S)
            self.me.send("n1", sent_s)

    def on_request(self, request):
        if self.me.name == "n1":
            request.reply("n1 acts" if self.me.now() < self.lease_end_s else "n1 refuses")
        elif self.has_taken_over:
            request.reply("n2 acts")
        else:
            self.waiting.append(request)


def n1_does_not_act(history):
    return all(operation.result != "n1 acts" for operation in history)


def find_bugs(lease_s, seed):
    spec = gs.Specification(
        gs.role(Failover, lease_s=lease_s),
        2,
        ask={"ann": [("n2", "act"), ("n1", "act")]},  # n1 is asked only after n2 has taken over
        check=gs.check.replied(n1_does_not_act),
        channels="lossy",
        clock_drift=0,
    )
    return gs.explore(spec, mode="random", seed=seed, max_states=10_000)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_lease_that_outlasts_the_timeout_by_half_a_heartbeat_is_refuted(seed):
    found = find_bugs(TIMEOUT_S + BEAT_S / 2, seed)
    assert found.outcome == "violated", found
    assert gs.replay(found.token, found.spec).outcome == "violated"


def test_a_lease_that_ends_before_the_timeout_is_not_refuted():
    assert find_bugs(TIMEOUT_S - BEAT_S / 2, 0).outcome == "inconclusive"
