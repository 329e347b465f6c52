"""Every protocol lab has a solution with calls, and accepts ``async`` callbacks and typed messages."""

from __future__ import annotations

import re

import pytest

import gostore as gs
from gostore.lab import Lab, find_labs
from gostore.lab.known_bugs import solutions_of
from gostore.lab.labs import find_lab
from tests.lab.test_labs import LABS

ASYNC_BANK = """
class Bank(Plain):
    def __init__(self, me):
        super().__init__(me)
        self.unused = (number for number in range(9))  # the model checker must rebuild every state

    async def on_message(self, sender, message):
        super().on_message(sender, message)

    async def on_request(self, request):
        return super().on_request(request)
"""


@pytest.mark.parametrize("lab", [lab for lab in find_labs(LABS) if lab.kind == "protocol"], ids=lambda lab: lab.name)
def test_a_solution_calls_its_peers(lab: Lab) -> None:
    """``gostore lab prove`` grades these solutions."""
    texts = [solution[0].text for solution in solutions_of(lab).values()]
    if lab.specification.channels == "synchronous":  # a call takes two rounds, which the lab's deadline does not allow
        assert any("await me.round()" in text for text in texts)
        return
    assert any(re.search(r"await (self\.)?me\.(call|quorum)\(", text) and "def on_call" in text for text in texts)


@pytest.mark.slow
def test_a_mistake_is_caught_in_a_class_that_holds_a_generator() -> None:
    lab = find_lab(None, "06")
    solution = lab.reference.read_text(encoding="utf-8").replace("class Bank:", "class Plain:") + ASYNC_BANK
    wrong = solution.replace("if sender in channels:", "if False:")
    with pytest.raises(AssertionError, match=r"after \d+ steps"):
        gs.lab(lab.name).model_checking_finds_no_violation(wrong)
