"""States that differ only in the numbers of calls are equal, so that a loop of calls has finitely many."""

import pytest

import gostore as gs


class Registers:
    def on_start(self):
        self.values = {"flag0": False, "flag1": False, "turn": 0}

    def on_call(self, sender, message):
        if len(message) == 2:
            self.values[message[0]] = message[1]
        return self.values[message[0]]


class Peterson:
    """Peterson's lock over a node that acts as shared registers. It is wrong if the turn is given away first."""

    is_inside = False

    def __init__(self, me, is_swapped):
        self.me, self.is_swapped = me, is_swapped

    async def on_start(self):
        own = int(self.me.name[-1]) - 1
        writes = [(f"flag{own}", True), ("turn", 1 - own)]
        for write in reversed(writes) if self.is_swapped else writes:
            await self.me.call("memory", write)
        while await self.me.call("memory", (f"flag{1 - own}",)) and await self.me.call("memory", ("turn",)) != own:
            pass
        self.is_inside = True


def is_exclusive(nodes):
    return not (nodes["p1"].is_inside and nodes["p2"].is_inside)


def peterson(is_swapped, **fields):
    roles = {"memory": Registers, "p": gs.role(Peterson, 2, is_swapped=is_swapped)}
    return gs.Specification(roles, **{"channels": "reliable"} | fields)


@pytest.mark.slow_for("fifo")
@pytest.mark.parametrize("channels", ["reliable", "fifo"])
def test_a_busy_wait_is_proved(channels):
    assert gs.explore(peterson(False, channels=channels), always=is_exclusive, limit_s=120).outcome == "holds"
    assert gs.explore(peterson(True, channels=channels), always=is_exclusive).replay().reproduced


@pytest.mark.slow
def test_a_busy_wait_that_never_ends_is_a_cycle():
    found = gs.explore(peterson(False), eventually=lambda nodes: not is_exclusive(nodes), limit_s=120)
    assert "form a fair cycle" in found.violation
    assert gs.replay(found.token, found.spec).violation == found.violation


class Poller:
    """Asks n2 for ever. Each reply repeats the question, so a reply to an earlier call would show."""

    is_confused = is_suspicious = False

    async def on_start(self):
        question = 0
        while self.me.name == "n1":
            question = 1 - question
            try:
                self.is_confused |= await self.me.call("n2", question, timeout_s=1) != question
                self.is_suspicious = False
            except TimeoutError:
                self.is_suspicious = True

    async def on_call(self, sender, question):
        return question


def test_late_and_duplicated_replies_answer_no_later_call():
    result = gs.explore(Poller, 2, timers=1, always=lambda nodes: not nodes["n1"].is_confused, limit_s=120)
    assert result.outcome == "holds"


@pytest.mark.slow
def test_calls_that_time_out_for_ever_converge():
    def suspects_only_the_dead(nodes):
        return "n1" not in nodes or "n2" in nodes or nodes["n1"].is_suspicious

    class Pausing(Poller):
        async def on_call(self, sender, question):
            await self.me.sleep(0.5)
            return question

    spec = gs.Specification(Pausing, 2, timers=1, crashes=1, restarts=False, channels="reliable")
    assert gs.explore(spec, eventually_always=suspects_only_the_dead, limit_s=120).outcome == "holds"


def test_a_lost_call_is_a_step_of_a_counterexample_with_renumbered_calls():
    class Trusting(Poller):
        async def on_start(self):
            while self.me.name == "n1":
                self.is_suspicious = False
                await self.me.call("n2", 0)
                self.is_confused = not self.is_confused

    found = gs.explore(Trusting, 2, eventually_always=lambda nodes: not nodes["n1"].is_suspicious, limit_s=120)
    assert found.outcome == "holds"
    found = gs.explore(Trusting, 2, eventually=lambda nodes, in_flight: bool(in_flight), limit_s=120)
    assert "never receives" in found.steps[-1]
    assert gs.replay(found.token, found.spec).reproduced
