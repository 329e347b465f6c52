"""A failure as a schedule: a simulation shows it, and it exposes the planted nodes of a lab."""

from __future__ import annotations

import pytest

import gostore as gs
from tests.support.references import reference

VISIT = ["enter", "leave"]


@pytest.mark.parametrize(
    "change",
    [
        ("self.stamp is not None and self.stamp < stamp", "False"),
        ("self.clock = max(self.clock, stamp[0])", "pass"),
    ],
)
def test_a_schedule_shows_the_failure_in_a_simulation(change):
    turn = reference("07_mutual_exclusion", "Turn", change)
    found = gs.explore(turn, 3, ask={"n1": VISIT, "n2": VISIT}, check="lock")
    with gs.simulate(3, protocol=turn, seed=7) as cluster:
        cluster.perform_sync(found.schedule)
    assert gs.check(cluster, "lock").sentence == found.found


@pytest.mark.slow
def test_a_schedule_exposes_a_planted_node():
    lab = gs.lab("07")
    careless = reference("07_mutual_exclusion", "Turn", ("self.stamp is not None and self.stamp < stamp", "False"))
    found = gs.explore(careless, 3, ask={"n1": VISIT, "n2": VISIT}, check="lock")
    player = found.play()
    assert player.schedule is None, "nothing is wrong at the start"
    player.game.load(found.counterexample.steps)
    assert player.schedule == found.schedule
    assert lab.break_it(1, found.schedule)


@pytest.mark.slow
def test_what_a_schedule_cannot_express():
    leader = reference("12_raft_election", "Leader", ("if self.voted_for in (None, sender)", ""))

    def one_leader(nodes):
        leads = [(app.current_term, name) for name, app in nodes.items() if app.leader == name]
        return None if len({term for term, _ in leads}) == len(leads) else "two lead one term"

    found = gs.explore(leader, 3, always=one_leader, timers=2)
    assert found.found == "two lead one term"
    assert found.schedule is None, "its timers expire in an order that a simulation decides"
