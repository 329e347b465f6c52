"""Every protocol lab gives full marks to a solution with ``async`` callbacks and typed messages."""

from __future__ import annotations

from pathlib import Path

import pytest

import gostore as gs
from gostore.lab.grading.grader import grade
from gostore.lab.labs import find_lab
from tests.lab.new_style.rewriting import in_new_style
from tests.support.seeds import of_this_commit

WRITTEN = {"02": "post.py", "04": "rumour.py", "12": "leader.py"}
REWRITTEN = ("05", "06", "13", "14", "15", "16")
"""Labs 07, 09 and 11 have such a solution of their own, ``with_calls.py``, which is graded with their others."""

LABS = (*WRITTEN, *REWRITTEN)


def solution(number: str) -> str:
    if number in WRITTEN:
        return Path(__file__).with_name(WRITTEN[number]).read_text(encoding="utf-8")
    lab = find_lab(None, number)
    return in_new_style(lab.reference.read_text(encoding="utf-8"), lab.class_name)


def lost_points(number: str, folder: Path) -> list[str]:
    file = folder / "solution.py"
    file.write_text(solution(number), encoding="utf-8")
    result = grade(find_lab(None, number), file)
    return [
        f"{check.name}: {check.message or check.reason}" for check in result.checks if check.points < check.points_max
    ]


@pytest.mark.slow
@pytest.mark.processes
def test_the_lab_of_this_commit_accepts_the_new_style(tmp_path: Path) -> None:
    """Grading all of them takes minutes, so each commit takes one."""
    number = LABS[of_this_commit(1)[0] % len(LABS)]
    assert lost_points(number, tmp_path) == [], number


def test_a_mistake_is_caught_in_a_class_that_holds_a_generator() -> None:
    lab = find_lab(None, "06")
    wrong = solution("06").replace("if sender in channels:", "if False:")
    with pytest.raises(AssertionError, match=r"after \d+ steps"):
        gs.lab(lab.name).model_checking_finds_no_violation(wrong)
