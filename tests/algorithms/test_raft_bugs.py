"""``gs.find_bugs`` refutes a planted bug in each extension of Raft, and finds none in the extensions themselves.

The specifications offer requests and budgets of faults. None of them restricts the schedule.
"""

import pytest

import gostore as gs
from gostore.algorithms.mistakes import (
    raft_deployed,
    raft_lease,
    raft_membership,
    raft_pre_vote,
    raft_read_index,
    raft_snapshots,
)

pytestmark = pytest.mark.slow

RUNS = 20_000
"""Several times as many as each bug needs. A search ends at its first violation."""

CONTROL_RUNS = 500


def clients_that_move(cls):
    ask = {
        "ann": [("n1", "write", 1), ("n2", "read"), ("n3", "write", 2), ("n1", "read")],
        "bob": [("n2", "write", 3), ("n3", "read"), ("n1", "read")],
    }
    return gs.problems.specify(cls, 3, ask=ask, timers=40, progress=None)


def own_example(cls):
    return cls.example()


SPECIFICATIONS = {
    raft_pre_vote.PreVotesCountAsVotes: clients_that_move,
    raft_read_index.ReadsBeforeFirstCommit: clients_that_move,
    raft_read_index.ReusesEarlierRound: clients_that_move,
    raft_lease.VotesDuringLease: own_example,
    raft_lease.LeaseCountsFromAnswers: own_example,
    raft_snapshots.ForgetsSessions: own_example,
    raft_membership.ChangesBeforeFirstCommit: own_example,
    raft_deployed.LeaseNeverEnds: own_example,
}


@pytest.mark.parametrize("bug", SPECIFICATIONS)
def test_a_planted_bug_is_refuted(bug):
    result = gs.find_bugs(SPECIFICATIONS[bug](bug), seed=0, runs=RUNS, jobs=1)
    assert result.outcome == "violated", result
    assert result.kind in ("check", "invariant"), result
    assert not result.spec.broken_assumptions


@pytest.mark.parametrize("cls", [gs.algorithms.PreVoteRaft, gs.algorithms.ReadIndexRaft])
def test_the_same_specification_shows_no_bug_in_the_extension(cls):
    # test_entries.py searches the examples of the others.
    result = gs.find_bugs(clients_that_move(cls), seed=0, runs=CONTROL_RUNS, jobs=1)
    assert not result.violation, result
