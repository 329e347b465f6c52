"""A step may be written in words, but never counts as a step that it contradicts."""

import pytest

from gostore.lab.exam.answer_text import fitting_steps, steps_in
from gostore.lab.exam.marking import ProvisionalMark, mark_part
from gostore.lab.exam.questions import AnswerType, Part, Scenario, numbers_part

WORDINGS = {
    "n2 restart": ["n2 crash and restart", "N2 restarts.", "restart n2", "n2 crash; n2 recovers", "n2 crash, restart"],
    "n2 timeout": ["Step 3: n2: its timer expires", "n2 times out", "election timeout at n2", "n2's timer fires"],
    "n1 propose x": ["n1: request: propose x", "n1 proposes x"],
    "n1 send n2 x": ["n1 sends x to n2", "n1 sends a Payload to n2"],
    "n1 → n2 RequestVote(1, 0, 0)": [
        "n1 -> n2: Request Vote", "n2 receives RequestVote from n1", "n2 <- n1 RequestVote", "n2 gets n1's RequestVote",
        "RequestVote(term 1) from n1 arrives at n2", "n1 sends RequestVote to n2", "n2 receives RequestVote",
    ],
    "n2 → n1 RequestVote(1, 0, 0)": ["RequestVote to n1 from n2"],
    "n2 → n1 Vote(1)": ["n2 votes for n1", "n1 gets the vote of n2"],
    "n1 → n3 Accept(1.n1, x)": ["Accept(1.n1, x) from n1 to n3", "n1 -> n3 Accept(x)", "n1 → n3 x"],
    "n1 → n3 Decision(abort)": ["n3 receives the decision to abort"],
}  # fmt: skip


@pytest.mark.parametrize(("name", "written"), [(name, one) for name, own in WORDINGS.items() for one in own])
def test_a_wording_means_exactly_its_step(name, written):
    (step,) = steps_in(written)
    assert fitting_steps(step, list(WORDINGS)) == [name]


@pytest.mark.parametrize(
    "written",
    [
        "n2 does not restart", "n3 restarts", "n1 proposes y", "n1 -> n3 Accepted", "n1 -> n3 Decision(commit)",
        "n2 receives Vote from n1", "n2 → n1 Vote is lost", "n2 sends x to n1", "n2 times out and restarts",
    ],
)  # fmt: skip
def test_a_wording_that_says_something_else_fits_no_step(written):
    assert fitting_steps(written, list(WORDINGS)) == []


REST = "n2 → n1 Vote; n3 → n1 Vote; n1 restart; n1 timeout"
START = Scenario("ForgetsDecision", ("n1", "n2", "n3"), ("n1 commit", "n1 → n2 Prepare"))
EXECUTION = Part("", AnswerType.STEPS, f"n1 → n3 Prepare; {REST}", (), points=5, scenario=START)
VECTOR = numbers_part("", [1, 4, 3])


@pytest.mark.parametrize(
    ("part", "answer", "points", "is_provisional"),
    [
        (EXECUTION, f"n1 sends Prepare to n3; {REST}", 5, False),
        (EXECUTION, f"n1 sends Prepare to n3; n3 receives Prepare from n1; {REST}", 5, True),
        (EXECUTION, "n1 sends Prepare to n3", 1, True),
        (EXECUTION, "n3 receives Prepare from n1", 1, False),
        (VECTOR, "n2=4 n1=1 n3=3", 1, False),
        (VECTOR, "n1=4 n2=1 n3=3", 0, False),
        (VECTOR, "n1=1 n1=4 n3=3", 0, True),
        (VECTOR, "1/4/3", 1, False),
        (VECTOR, "01/04/2003", 0, True),
    ],
)
def test_a_mark_that_rests_on_a_guess_is_provisional(part, answer, points, is_provisional):
    mark = mark_part(part, answer)
    assert (mark.points, isinstance(mark, ProvisionalMark)) == (points, is_provisional)
