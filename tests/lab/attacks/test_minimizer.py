"""A failure is minimized action by action, its feedback comes from that run, and the fault model is enforced."""

from dataclasses import replace
from itertools import accumulate

import pytest

from gostore.lab import Check, Wrong
from gostore.lab.adversary import Adversary
from gostore.lab.attacks import search
from gostore.lab.checks import Draws
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading.grader import run_checks
from gostore.lab.restart_losses import restart_losses
from gostore.lab.submissions import extract_class_source
from tests.lab.attacks.shown_runs import measure
from tests.lab.attacks.test_search import SAVE, VOTERS, OneWinner, attacked


def faults_of(cluster):
    return [event.data["fault"] for event in cluster.events.of_kind("fault")]


def test_a_forgotten_vote_needs_one_crash_and_two_requests():
    subject, _ = attacked(VOTERS.replace(SAVE, ""), minimizes=True)
    cluster = subject.clusters[-1]
    assert faults_of(cluster) == ["power_cut", "restart"]
    assert len(cluster.history) == 2
    [loss] = restart_losses(cluster)
    assert "voted" in loss.attributes


@pytest.mark.parametrize("seed", range(4))
def test_a_bug_that_needs_no_crash_is_not_blamed_on_one(seed):
    subject, wrong = attacked(VOTERS.replace(" and self.voted in (None, sender)", ""), seed=seed)
    assert "power_cut" not in faults_of(subject.clusters[-1])
    assert not wrong.hint.startswith((search.UNSAVED, search.FORGOTTEN, search.RESTARTED))


@pytest.mark.slow
def test_the_diagram_shows_the_faulty_step_and_the_correct_class_passes_the_same_schedule():
    run, diagram = measure("11", "a yes vote is not saved")
    assert run.shows_difference
    assert run.original_passes
    assert not any(row.words.endswith(" B") for row in diagram.rows if row.event.kind == "saved")


def test_the_diagram_shows_a_faulty_timer_that_sends_nothing():
    run, diagram = measure("11", "commits after a timeout")
    assert run.shows_difference
    assert any("`committed`" in label for _, label in diagram.landmarks)


def test_a_scripted_check_says_what_a_restart_lost():
    def restart(cls, rng):
        with cls.simulate(3, rng) as cluster:
            cluster.ask_sync("n1", "stand")
            cluster.sleep_sync(0.1)
            cluster.faults.power_cut_sync("n2")
            cluster.faults.restart_sync("n2")
            cluster.sleep_sync(0.1)
        raise Wrong("it fails")

    source = VOTERS.replace("self.me.save(sender)", 'self.me.timer("ask", 9)') + "    def on_timer(self, name): pass"
    subject = ProtocolSubject(extract_class_source(source, "Voter"))
    try:
        [result] = run_checks([Check("restart", 1, "a hint", restart)], subject, range(1, 2))
    finally:
        subject.close()
    assert "In a restart, n2 lost `voted` and its timer `ask`." in result.told


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [True, False])
@pytest.mark.parametrize("max_down", [1, 2])
def test_both_adversaries_reach_max_down_and_never_exceed_it(max_down, restarts):
    class Limited(OneWinner):
        faults = replace(OneWinner.faults, max_down=max_down, restarts=restarts)

        async def finish(self):
            pass

    async def inject(adversary):
        for _ in range(40):
            await adversary.inject_fault()
        await adversary.heal()

    subject, wrong = attacked(VOTERS, Limited, budget=1_000)
    assert wrong is None
    with subject.simulate(3, 1) as cluster:
        cluster.run(inject(Adversary(cluster, Draws(1), Limited.faults)))
    for clusters in (subject.clusters[:-1], [cluster]):
        changes = [[{"power_cut": 1, "restart": -1}.get(fault, 0) for fault in faults_of(one)] for one in clusters]
        assert max(down for run in changes for down in accumulate(run)) == max_down
        assert any(-1 in run for run in changes) is restarts
