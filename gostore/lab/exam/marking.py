"""Marks answers. An execution is replayed by the model checker, so every one that reaches the violation counts."""

from __future__ import annotations

from typing import NamedTuple

from gostore.core.errors import BadRequest, NotSupported
from gostore.lab.exam.answer_text import CHARACTERS_MAX, normal_form, steps_in
from gostore.lab.exam.executions import reaches_violation
from gostore.lab.exam.questions import Part, Scenario


class PartMark(NamedTuple):
    """The points for one part. ``remark`` says why an execution does not count, or why an answer cannot be read."""

    points: int
    remark: str = ""


def mark_part(part: Part, answer: str) -> PartMark:
    """Return all of the part's points or none. Raises ``NotSupported`` if the key's own execution fails here."""
    if not answer.strip():
        return PartMark(0)
    if len(answer) > CHARACTERS_MAX:
        return PartMark(0, f"the answer has more than {CHARACTERS_MAX:,} characters")
    if part.scenario is None:
        try:
            return PartMark(part.points if normal_form(part, answer) == part.key else 0)
        except BadRequest as error:
            return PartMark(0, error.message)
    if not (fault := _fault_of(part.scenario, answer)):
        return PartMark(part.points)
    if _fault_of(part.scenario, part.key):
        raise NotSupported(
            f"the key of {part.scenario.puzzle} is not a counterexample in this version of GoStore; mark the exam with "
            "the version that created it"
        )
    return PartMark(0, fault)


def _fault_of(scenario: Scenario, answer: str) -> str:
    """Return why the steps of ``answer`` are no counterexample, or an empty string."""
    try:
        is_violated = reaches_violation(scenario, steps_in(answer))
    except BadRequest as error:
        return error.message
    return "" if is_violated else "all steps are possible, but they do not reach the goal"
