"""The Raft labs judge classes that count ticks, and classes that compact their logs as the paper does."""

from contextlib import closing
from dataclasses import replace

import pytest

from gostore.lab import load_lab
from gostore.lab.checks import Inconclusive, Wrong
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading import milestones
from gostore.lab.grading.grader import run_check
from gostore.lab.labs import load_module
from gostore.lab.submissions import extract_class_source
from tests.lab.designs import other_designs
from tests.lab.designs.other_designs import edited, ticking
from tests.lab.designs.planted_rules import LABS

ELECTION = load_lab(LABS, "12")
SEARCH = "model_checking_finds_no_violation"


def failure(lab, function, source):
    """Return how ``source`` fails this function of the lab's checks, or None."""
    check = replace(lab.checks[0], function=getattr(load_module(lab.folder, "checks"), function))
    with closing(ProtocolSubject(extract_class_source(source, lab.class_name), trusted=True)) as subject:
        return run_check(check, subject, 1)[0]


@pytest.mark.slow_except("12-random_runs-a_leader")
@pytest.mark.parametrize(
    ("number", "search", "milestone"),
    [
        ("12", SEARCH, "a_leader"),
        ("12", "random_runs", "a_leader"),
        ("13", "random_runs", "a_commit"),
    ],
)
def test_a_search_that_reaches_nothing_earns_nothing(number, search, milestone, monkeypatch):
    monkeypatch.setattr(milestones, "RANDOM_STEPS_MAX", 100)
    monkeypatch.setattr(milestones, "TRIAL_SHARE", 0.01)
    lab = load_lab(LABS, number)
    found = failure(lab, search, edited(lab.reference.read_text("utf-8"), ('self.me.timer("election",', "max(0,")))
    assert isinstance(found, Inconclusive)
    assert f"reached no state with {milestone}" in found.text


@pytest.mark.slow
def test_the_search_of_a_later_election_gets_past_ticks():
    late_bug = " if self.voted_for in (None, sender)", " if self.voted_for in (None, sender) or term > 1"
    found = failure(ELECTION, "any_order_of_a_later_election", ticking(ELECTION, 0.05, late_bug))
    assert type(found) is Wrong
    assert "steps later" in found.text


@pytest.mark.slow
def test_the_search_gets_past_ticks():
    assert failure(ELECTION, SEARCH, ticking(ELECTION, 0.05)) is None
    votes_for_all = ticking(ELECTION, 0.05, (" if self.voted_for in (None, sender)", ""))
    assert type(failure(ELECTION, SEARCH, votes_for_all)) is Wrong


@pytest.mark.slow
def test_a_race_finds_an_unsaved_own_vote_behind_ticks():
    unsaved = "self.set_term(term, self.me.name)", "self.set_term(term, None); self.voted_for = self.me.name"
    assert "vote for itself" in failure(ELECTION, "one_vote_per_term", ticking(ELECTION, 0.05, unsaved)).hint


@pytest.mark.slow
@pytest.mark.parametrize("design", ["WHOLE_SNAPSHOTS", "PIPELINED"])
def test_a_needless_snapshot_may_neither_drop_entries_nor_undo_them(design):
    lab = load_lab(LABS, "15")
    source = edited(lab.reference.read_text("utf-8"), *getattr(other_designs, design))
    assert failure(lab, "late_snapshots", source) is None
    assert "requests added" in failure(lab, "late_snapshots", edited(source, *other_designs.DROPS_LATER_ENTRIES)).text
    assert "later only" in failure(lab, "late_snapshots", edited(source, *other_designs.INSTALLS_STALE_SNAPSHOT)).text
