"""The recovery of EPaxos: published counterexamples, random schedules, and planted bugs.

``GOSTORE_SCHEDULES=20000 pytest tests/algorithms/test_epaxos_recovery.py -k invariants`` runs more schedules than CI.
"""

import os

import pytest

import gostore as gs
from gostore.algorithms import EPaxos
from gostore.algorithms.dependency_graph import InstanceId
from gostore.algorithms.mistakes import epaxos
from tests.algorithms import epaxos_bugs as bugs
from tests.algorithms.epaxos_schedules import Run

SCHEDULES = int(os.environ.get("GOSTORE_SCHEDULES", "400"))

FIRST = InstanceId("n1", 1)


def committed_command(run, name, instance):
    record = run.nodes[name].record(instance)
    assert record.status == "committed"
    return record.value.command


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, 3, 4, 5, 6, 7, 9])
def test_random_schedules_keep_the_invariants_and_end_with_every_instance_executed(size):
    for seed in range(SCHEDULES):
        try:
            Run(EPaxos, size, seed).check()
        except AssertionError as error:
            error.add_note(f"Run(EPaxos, {size}, {seed})")
            raise


@pytest.mark.slow_for("EPaxosYieldsToAnyRival-5-agreement")
@pytest.mark.parametrize(
    ("variant", "size", "violated"),
    [
        (epaxos.AddsNoDependencies, 3, "visibility"),
        (bugs.EPaxosSkipsValidation, 5, "visibility"),
        (bugs.EPaxosAbortsInsteadOfValidating, 5, "agreement"),
        (bugs.EPaxosYieldsToAnyRival, 5, "agreement"),
        (bugs.EPaxosWaitsForEveryRival, 5, "progress"),
        (bugs.EPaxosWithMajorityAsFastQuorum, 7, "agreement"),
        (bugs.EPaxosForgetsOpenInstances, 5, "agreement|visibility"),
        (epaxos.ExecutesOnCommit, 3, "order"),
    ],
)
def test_the_same_schedules_catch_a_planted_bug(variant, size, violated):
    def run_all():
        for seed in range(3000):
            Run(variant, size, seed).check()

    with pytest.raises(AssertionError, match=violated):
        run_all()


def recover_with_an_old_vote(cls):
    """Play the idea of Sutra's counterexample: n3 joins a ballot between its vote and its report of that vote."""
    run = Run(cls, 3, 0)
    run.submit("n1")
    run.deliver("PreAccept", "n1", "n3")
    run.nodes["n3"].recover(FIRST)  # ballot 1, in which only n3 accepts the command
    run.round_trip("Recover", "n3", "n2")
    run.round_trip("Validate", "n3", "n2")
    run.in_flight.clear()
    run.nodes["n2"].recover(FIRST)  # ballot 2, in which n1 and n2 choose a no-op
    run.round_trip("Recover", "n2", "n1")
    run.round_trip("Accept", "n2", "n1")
    for _ in range(3):  # ballots 2, 3 and 4 of n3, of which only the last reaches anybody
        run.in_flight.clear()
        run.nodes["n3"].recover(FIRST)
    run.round_trip("Recover", "n3", "n1")
    run.round_trip("Accept", "n3", "n1")
    return [committed_command(run, name, FIRST) for name in ("n2", "n3")]


def test_one_ballot_variable_commits_two_values_and_two_variables_do_not():
    assert recover_with_an_old_vote(EPaxos) == [None, None]
    noop, command = recover_with_an_old_vote(epaxos.OneBallotVariable)
    assert noop is None
    assert command.kind == "write"


def recover_two_rivals(cls):
    """n2 commits on the fast path and n1 does not. Both crash before anybody knows that."""
    run = Run(cls, 5, 0)
    second = InstanceId("n2", 1)
    run.submit("n1")
    run.submit("n2")
    run.deliver("PreAccept", "n1", "n3")
    run.round_trip("PreAccept", "n2", "n4 n5")
    assert committed_command(run, "n2", second)
    run.in_flight.clear()
    run.nodes["n4"].recover(second)
    run.nodes["n3"].recover(FIRST)
    run.exchange(["n3", "n4", "n5"], 1000)
    run.check_safety()
    return [command.origin for command in run.nodes["n5"].me.delivered]


def test_two_recoveries_that_are_each_others_rivals_do_not_deadlock():
    assert recover_two_rivals(EPaxos) == ["n2"]
    assert recover_two_rivals(bugs.EPaxosWaitsForEveryRival) == []


def start_waiting_recoveries():
    """Return a run in which n3 waits for the command of n4, and n5 is about to wait for that of n1."""
    run = Run(EPaxos, 5, 0)
    run.submit("n1")
    run.submit("n4")
    run.deliver("PreAccept", "n1", "n3")
    run.deliver("PreAccept", "n4", "n2 n5")
    run.nodes["n3"].recover(FIRST)
    run.round_trip("Recover", "n3", "n4 n5")
    run.round_trip("Validate", "n3", "n4 n5")
    run.nodes["n5"].recover(InstanceId("n4", 1))
    run.round_trip("Recover", "n5", "n2 n3")
    run.round_trip("Validate", "n5", "n2 n3")
    assert run.nodes["n3"].record(FIRST).status == "pre-accepted"
    return run


@pytest.mark.parametrize("news", [[("Waiting", "n5", "n3")], [("Recover", "n3", "n1"), ("RecoverOK", "n1", "n3")]])
def test_a_waiting_recovery_yields_to_a_better_supported_rival_or_to_its_own_leader(news):
    run = start_waiting_recoveries()
    for message in news:
        run.deliver(*message)
    run.round_trip("Accept", "n3", "n2 n5")
    assert committed_command(run, "n3", FIRST) is None
    run.deliver("Commit", "n3", "n5")
    run.round_trip("Accept", "n5", "n2 n3")
    assert committed_command(run, "n5", InstanceId("n4", 1)).origin == "n4"


def replicas_agree(nodes):
    values = {}
    for node in nodes.values():
        for instance, record in node.records.items():
            if record.status == "committed" and values.setdefault(instance, record.value) != record.value:
                return False
    return True


@pytest.mark.slow
def test_find_bugs_finds_no_violation():
    result = gs.find_bugs(EPaxos, runs=200, seed=1)
    assert not result.violation, result


@pytest.mark.slow
def test_find_bugs_refutes_a_recovery_that_ignores_the_fast_path():
    variant = bugs.EPaxosAbortsInsteadOfValidating
    spec = gs.problems.specify(variant, 3, ask={"n1": [("write", 1)]}, always=replicas_agree, progress=None)
    assert gs.find_bugs(spec, runs=3000, seed=1).outcome == "violated"
