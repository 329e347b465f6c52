"""A search over all orders whose class runs in the student's process."""

from __future__ import annotations

import pytest

import gostore as gs
from tests.support.references import reference


@pytest.mark.slow
def test_the_shortest_failure_is_shown_and_the_solution_passes():
    check = gs.lab("07").model_checking_finds_no_violation
    check(reference("07_mutual_exclusion", "Turn").source)
    with pytest.raises(AssertionError, match="n1 and n2 both hold the lock, after 10 steps"):
        check(
            reference("07_mutual_exclusion", "Turn", ("self.stamp is not None and self.stamp < stamp", "False")).source
        )


def test_a_class_that_cannot_start_shows_its_line():
    with pytest.raises(
        AssertionError, match=r"0.000 s: n1 failed in on_start: (.|\n)*\n    line 4: .*self.x\nhint: Your class"
    ):
        gs.lab("07").model_checking_finds_no_violation(
            "import math\n\nclass Turn:\n    def on_start(self): self.x\n    def on_request(self, request): math.pi\n"
        )


def test_a_class_that_answers_nothing_does_not_pass():
    with pytest.raises(AssertionError, match=r"`enter` of n1 can never be answered(.|\n)*hint: Which node should call"):
        gs.lab("07").model_checking_finds_no_violation(
            "class Turn:\n    def on_request(self, request):\n        pass\n"
        )
    # No timer may expire in this search, but none could bring the answer.
    with pytest.raises(AssertionError, match=r"`write` of n1 can never be answered(.|\n)*hint: Which node should call"):
        gs.lab("09").model_checking_finds_no_violation(
            "class Register:\n    def on_request(self, request):\n        self.me.timer('later', 1)\n"
        )


@pytest.mark.slow
def test_a_class_that_cannot_be_copied_runs_on_the_same_channels():
    """Random orders look for a failure instead, which they would find on lossy channels."""
    padded = reference(
        "06_chandy_lamport", "Bank", ("self.count = 0", "self.count, self.spare = 0, memoryview(bytes(9))")
    )
    with pytest.raises(AssertionError, match="^inconclusive: .*Bank.spare holds a memoryview"):
        gs.lab("06").model_checking_finds_no_violation(padded.source)


@pytest.mark.slow
def test_what_a_class_delivers_that_cannot_be_copied_is_judged():
    spare = ("self.me = me", "self.me = me\n        self.spare = memoryview(bytes(9))")
    check = gs.lab("02").model_checking_finds_no_violation
    with pytest.raises(AssertionError, match="^inconclusive: .*Post.spare holds a memoryview"):
        check(reference("02_exactly_once", "Post", spare).source)
    early = ("self.buffer[sender][seq] = text", "self.me.deliver(text)")
    with pytest.raises(AssertionError, match="n1 sent .* and n2 delivered"):
        check(reference("02_exactly_once", "Post", spare, early).source)
