"""A result is carried over the commits that cannot have changed it, and over no others."""

import pytest

from tests.selection.records import record_of
from tests.selection.renewal import carried_forward

VOTES = "gostore/consensus/votes.py"
CLOCK = "gostore/sim/clock.py"
OF_VOTES = "tests/consensus/test_a.py::test_quorum"
OF_CLOCK = "tests/sim/test_b.py::test_now"
TESTS = {OF_VOTES: (1, [f"{VOTES}::quorum"]), OF_CLOCK: (1, [f"{CLOCK}::now"])}


@pytest.fixture
def first(repository):
    repository.write({VOTES: "def quorum(): return 2\n", CLOCK: "def now(): return 0\n"})
    return repository.commit()


def commits_after_renewal(repository, recorded_at):
    renewed = carried_forward(record_of(TESTS, recorded_at), repository.root)
    return {test: entry.commit for test, entry in renewed.tests.items()}


def test_only_a_test_that_no_commit_affects_is_carried_forward(repository, first):
    repository.replace(VOTES, "2", "3")
    repository.commit()
    newest = repository.commit()
    assert commits_after_renewal(repository, first) == {OF_VOTES: first, OF_CLOCK: newest}


def test_a_result_is_not_carried_to_a_commit_that_a_rebase_may_replace(repository, first):
    published = repository.commit()
    repository.git("switch", "--create", "feature")
    repository.commit()
    assert set(commits_after_renewal(repository, first).values()) == {published}


def test_a_result_of_an_unknown_commit_is_not_carried_forward(repository, first):
    repository.commit()
    assert set(commits_after_renewal(repository, "0" * 40).values()) == {"0" * 40}
