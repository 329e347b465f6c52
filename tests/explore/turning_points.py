"""Decides whether the turning point of a counterexample shows the lines of a planted bug."""

from __future__ import annotations

import difflib
import sys
from typing import Any

from gostore.explore.diagnosis.failure_trace import FailureTrace
from gostore.explore.diagnosis.step_text import is_power_cut
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network


def changed_lines(right: str, wrong: str) -> set[int]:
    """Lines of the mistake, from 1; of a line that is missing, those around the gap."""
    found: set[int] = set()
    matcher = difflib.SequenceMatcher(None, right.splitlines(), wrong.splitlines(), autojunk=False)
    for kind, _, _, first, last in matcher.get_opcodes():
        if kind != "equal":
            found |= set(range(first + 1, last + 1)) or {first, first + 1}
    return found


def lines_run(course: FailureTrace, place: int) -> set[int]:
    """Lines of the class that a step goes through."""
    nodes, step, world = course.rules.nodes, course.steps[place], course.states[place]
    filename, found = nodes.source_of(step.node).filename, set()

    def look(frame: Any, event: str, _: Any) -> Any:
        if frame.f_code.co_filename != filename:
            return None
        found.add(frame.f_lineno)
        return look

    before = sys.gettrace()
    sys.settrace(look)
    try:
        nodes.run(world.nodes[step.node], course.rules.event(world, step))
    finally:
        sys.settrace(before)
    return found


def shows(result: Any, point: Any, changed: set[int]) -> bool:
    """Whether the step runs a line of the mistake, or gets a message that one has sent, or names what was forgotten."""
    step = point.step
    token, found = result.counterexample, result.trace.setup

    def look() -> bool:
        course = FailureTrace.of(found.rules(Network.of(token.channels), Budget(), token.answers), token.steps)
        places = [step - 1]
        if point.stale_overwrite:
            places.append(point.stale_overwrite - 1)
        if step - 1 in course.sources:
            places.append(course.sources[step - 1][0])
        cut = point.power_cut - 1 if point.power_cut else step - 1
        if is_power_cut(course.steps[cut]):
            places += [place for place in range(cut + 1) if course.steps[place].node == course.steps[cut].node]
        return any(lines_run(course, place) & changed for place in places if place >= 0)

    return found.settled(look)
