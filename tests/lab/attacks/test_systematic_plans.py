"""The systematic plans alone find classic mistakes with every seed, in solutions whose messages look different."""

from pathlib import Path
from random import Random

import pytest

from gostore.faults.generators import FaultModel
from gostore.lab.attacks import search
from gostore.lab.attacks.plan import Restart
from gostore.lab.attacks.systematic_plans import systematic_plans
from gostore.lab.attacks.target import Target
from gostore.lab.known_bugs import Mistake
from tests.lab.attacks.rule_bugs import LABS, attack_alone

TEXTBOOK = Path(__file__).with_name("textbook_raft.py")

BUGS = {
    "the vote is not saved": ("save((self.term, self.voted,", "save((self.term, None,"),
    "counts votes of old terms": ("if term < self.term:", 'if term < self.term and kind != "vote":'),
    "counts a duplicated vote": ("self.votes.add(voter)", "self.votes.add(len(self.votes))"),
}
BUGS_WITH_CALLS = {
    "the vote is not saved": ("save((self.current_term, self.voted_for", "save((self.current_term, None"),
    "leads without checking the term after an await": (" and self.current_term == term:", ":"),
    "a heartbeat clears the vote": (" = sender, True", ", self.voted_for = sender, True, None"),
}


@pytest.fixture(autouse=True)
def no_random_plans(monkeypatch):
    for episodes in ("random_episodes", "staged_episodes"):
        monkeypatch.setattr(search.CaseRunner, episodes, lambda *arguments: ())


def source_of(lab, solution, bug=None):
    [file] = [TEXTBOOK] if solution == "textbook" else LABS.glob(f"{lab}_*/{solution}.py")
    source = file.read_text(encoding="utf-8")
    bugs = BUGS if solution == "textbook" else BUGS_WITH_CALLS
    return Mistake(bug, "", "", bugs[bug]).applied_to(source) if bug else source


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lab", "bug"),
    [
        ("12", "a heartbeat clears the vote"),
        *((lab, "the vote is not saved") for lab in ("13", "15", "16")),
        *((lab, "leads without checking the term after an await") for lab in ("13", "15", "16")),
    ],
)
def test_a_mistake_in_a_solution_with_calls_is_found(lab, bug):
    assert all(attack_alone(lab, source_of(lab, "with_calls", bug), seed) for seed in (1, 2))


@pytest.mark.slow_except("forgotten")
@pytest.mark.parametrize(
    ("bug", "hint"),
    [
        ("the vote is not saved", search.FORGOTTEN),
        ("counts votes of old terms", search.OVERTAKEN),
        ("counts a duplicated vote", search.DUPLICATED),
    ],
    ids=["forgotten", "late", "duplicated"],
)
def test_the_hint_names_the_fault_that_exposes_a_mistake(bug, hint):
    assert attack_alone("13", source_of("13", "textbook", bug)).hint == hint


@pytest.mark.slow_except("textbook")
@pytest.mark.parametrize("solution", ["textbook", "with_calls", "second", "third"])
def test_a_correct_solution_passes(solution):
    assert attack_alone("13", source_of("13", solution)) is None


def test_the_plans_stay_within_the_fault_model():
    class OnlyDelays(Target):
        faults = FaultModel(delay_s=[0.1])

    phases = [phase for _, plan in systematic_plans(Random(1), OnlyDelays, 3, 5) for phase in plan]
    assert any(phase.resumes for phase in phases)
    assert not any(phase.duplicates or phase.crashes_members or phase.restart is not Restart.NONE for phase in phases)


def test_a_lab_with_one_cluster_size_gets_duplicates_too():
    class Duplicates(Target):
        faults = FaultModel(duplicate=[0.1])

    assert any(plan[0].duplicates for _, plan in systematic_plans(Random(1), Duplicates, 5, 5))
