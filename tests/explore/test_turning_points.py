"""Of every planted mistake that a search finds: the turning point lies before the failure, and shows the mistake."""

from __future__ import annotations

import difflib
import sys
from pathlib import Path
from typing import Any

import pytest

from gostore.explore.diagnosis.failure_trace import FailureTrace
from gostore.explore.diagnosis.step_text import is_power_cut
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network
from gostore.lab.labs import find_lab
from gostore.lab.proof import mistakes_of
from gostore.lab.submissions import extract_class_source
from tests.explore.searches import SEARCHES, searched
from tests.explore.test_mistakes import REASONS

SHOWN_MIN = 0.8
"""Of the mistakes that are a change of some lines."""


def failures(number: str, text: str, most: int) -> Any:
    """(mistake, its source, the failure) of a lab."""
    lab = find_lab(None, number)
    wrong = [mistake for mistake in mistakes_of(lab) if mistake.name not in REASONS[number]]
    for mistake in wrong[:: max(len(wrong) // most, 1)]:
        source = extract_class_source(mistake.applied_to(text), lab.class_name)
        for search in SEARCHES[number]:
            result = searched(source, search)
            if result.found:
                yield mistake, source.source, result
                break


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


def check(numbers: list[str], most: int) -> list[tuple[str, bool]]:
    """Each turning point, and whether it shows a mistake that is a change of lines."""
    shown = []
    for number in numbers:
        lab = find_lab(None, number)
        text = Path(lab.reference).read_text(encoding="utf-8")
        right = extract_class_source(text, lab.class_name).source
        for mistake, wrong, result in failures(number, text, most):
            point = result.turning_point()
            assert 0 <= point.step <= len(result.steps), mistake.name
            assert point.steps_to_violation == (len(result.steps) - point.step if point.step else 0), mistake.name
            if result.token is not None and point.step and not mistake.source:
                shown.append((f"{number} {mistake.name}", shows(result, point, changed_lines(right, wrong))))
    return shown


@pytest.mark.slow
def test_some_turning_points_show_the_mistake():
    shown = check(["07"], 5)
    assert sum(right for _, right in shown) >= SHOWN_MIN * len(shown), shown


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_most_turning_points_show_the_mistake():
    shown = check(["02", "04", "06", "07", "09", "11", "12", "14"], 1_000)
    assert len(shown) > 40
    assert sum(right for _, right in shown) >= SHOWN_MIN * len(shown), [name for name, right in shown if not right]
