"""Validate a lab: its solutions must get a full score, and each known bug must be caught by its intended check."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final

from gostore.common.errors import BadRequest, NotFound
from gostore.common.verdict import VIOLATED
from gostore.lab.grading.break_it import find_unexposed_bugs
from gostore.lab.grading.grader import SETS, grade
from gostore.lab.known_bugs import AT_LIMITS, Mistake, mistakes_of, solutions_of
from gostore.lab.labs import Lab, load_lab
from gostore.lab.results import Grade, GradedCheck
from gostore.lab.search_bounds import describe_sufficient_limits, find_wider_bounds, searches_of
from gostore.lab.stated_limits import find_unstated_limits, solution_at_limits
from gostore.lab.submissions import Submission, cells_of

__all__ = ["Mistake", "MistakeResult", "Proof", "inconclusive_checks", "mistakes_of", "prove", "report", "solutions_of"]

SEEDS_AT_ONCE: Final = 50


@dataclass(frozen=True, slots=True)
class MistakeResult:
    """The result of grading one of the deliberately buggy solutions that a lab's ``wrong.py`` lists.

    ``caught`` is true if the intended check failed with the intended hint.

    ``reason`` says why the intended check was inconclusive, if it was. If that check has missed the bug and uses the
    model checker, ``suggestion`` names the search bounds that would catch it.
    """

    name: str
    caught: bool
    check: str
    seed: int | None
    message: str
    hint: str
    reason: str = ""
    suggestion: str = ""


@dataclass(frozen=True, slots=True)
class Proof:
    """The result of validating a lab's checks against its solutions and the buggy variants in its ``wrong.py``.

    ``solutions`` maps each solution's name to whether it got a full score, and ``failures`` describes what went wrong.
    ``checks`` has the results of each solution's checks. ``bounds`` says, for each check that has caught planted bugs
    by model checking, which ``max_states`` is enough for that.
    """

    lab: str
    seeds: int
    solutions: dict[str, bool]
    mistakes: tuple[MistakeResult, ...]
    failures: tuple[str, ...]
    checks: dict[str, tuple[GradedCheck, ...]] = field(default_factory=dict)
    bounds: tuple[str, ...] = ()

    @property
    def fine(self) -> bool:
        return not self.failures and all(mistake.caught for mistake in self.mistakes)


def prove(
    lab: Lab,
    *,
    seed: int = 1,
    seeds: int | None = None,
    mistakes: bool = True,
    check: str | None = None,
    mistake: str | None = None,
    say: Callable[[str], None] = lambda text: None,
) -> Proof:
    """Validate a lab's checks by grading its solutions and the buggy variants in ``wrong.py``; return a :class:`Proof`.

    Each is graded as a student's submission is: in the sandbox, by freshly loaded checks, and in their order.

    Args:
        lab: The lab, from :func:`load_lab`.
        seed: The first seed.
        seeds: The number of seeds for the solutions. Each buggy variant gets the seeds that students are graded with.
        mistakes: If false, only the solutions are graded.
        check: The name of the only check to run, on the solutions and on the bugs that it must catch.
        mistake: The name of the only bug to grade. The solutions are then left out.
        say: A function that receives each line of progress.

    Raises:
        NotFound: The lab has no such ``check`` or ``mistake``.
    """
    seeds = lab.seeds if seeds is None else seeds
    solutions = solutions_of(lab)
    if (slowest := solution_at_limits(lab)) is not None:
        solutions[AT_LIMITS] = cells_of(slowest)
    planted = _choose_mistakes(lab, check, mistake) if mistakes else []
    if check is not None:
        lab = replace(lab, checks=(lab.check(check),))
    fine: dict[str, bool] = {}
    failures = list(find_unstated_limits(lab))
    checks: dict[str, tuple[GradedCheck, ...]] = {}
    graded = solutions if mistake is None else {}
    for name, source in graded.items():
        result = _grade_many(lab, source, seed, seeds)
        bad = [f"{name}: {one.name}, seed {one.seed}: {one.message}" for one in result.checks if one.message]
        bad += [f"{name}: {remark}" for remark in result.remarks if remark == SETS]
        fine[name] = not bad
        checks[name] = result.checks
        failures += bad
        say(f"{name}: {result.points} of {result.points_max} points")
    if mistakes and check is None and mistake is None and (lab.folder / "break_it.py").is_file():
        failures += find_unexposed_bugs(lab)
    caught = []
    results = []
    for bug in planted:
        outcome, intended = _try(lab, bug, solutions["reference"], seed, say)
        caught.append(outcome)
        results.append(intended)
        by = f"{outcome.check}, seed {outcome.seed}" if outcome.check else "by nothing"
        say(f"{'caught' if outcome.caught else 'MISSED'}: {bug.name} ({by})")
    return Proof(
        lab.name, seeds, fine, tuple(caught), tuple(failures), checks, tuple(describe_sufficient_limits(results))
    )


def _choose_mistakes(lab: Lab, check: str | None, name: str | None) -> list[Mistake]:
    """Return the bugs of a ``check`` that have this ``name``. None stands for any. Raises :class:`NotFound`."""
    planted = mistakes_of(lab)
    if check is not None:
        planted = [mistake for mistake in planted if lab.check(check).is_named(mistake.check)]
    chosen = [mistake for mistake in planted if name in (None, mistake.name)]
    if name is not None and not chosen:
        names = ", ".join(repr(mistake.name) for mistake in planted) or "none"
        raise NotFound(f"{check or lab.name} has no planted bug {name!r}; it has {names}")
    return chosen


def _grade_as_submission(lab: Lab, source: str | Submission, **options: Any) -> Grade:
    """Grade one of the lab's own classes. Its checks are loaded again, so that they remember no earlier class."""
    fresh = load_lab(lab.folder.parent, lab.folder.name)
    checks = tuple(fresh.check(check.name) for check in lab.checks)
    return grade(replace(lab, checks=checks), source, unconfined=True, **options)


def _grade_many(lab: Lab, source: Submission, seed: int, seeds: int) -> Grade:
    """Grade a solution with many seeds in batches, and return the first grade with a failure.

    If there is none, return the first grade with the most inconclusive checks.

    Batches are needed because a submission's CPU budget covers only a few seeds. Each batch repeats the scripted
    scenarios with the same fault schedules but other random delays.
    """
    grades = []
    batch = lab.seeds if lab.kind == "service" else SEEDS_AT_ONCE  # A run of the store takes far longer.
    for first in range(seed, seed + seeds, batch):
        result = _grade_as_submission(lab, source, seed=first, seeds=min(batch, seed + seeds - first), vary=True)
        if _wrong(result):
            return result
        grades.append(result)
    return max(grades, key=lambda result: sum(bool(check.reason) for check in result.checks))


def _wrong(result: Grade) -> bool:
    """Return whether a grade shows a defect in the graded class: a failed check, or dependence on set order."""
    return SETS in result.remarks or any(check.message for check in result.checks)


def _try(
    lab: Lab, mistake: Mistake, reference: Submission, seed: int, say: Callable[[str], None]
) -> tuple[MistakeResult, GradedCheck]:
    """Grade one planted bug, and return the outcome together with the result of the check that should catch it."""
    intended = next((check for check in lab.checks if check.is_named(mistake.check)), None)
    if intended is None:
        checks = [check.shown_name for check in lab.checks]
        raise BadRequest(
            f"mistake {mistake.name!r}: the lab has no check {mistake.check!r}; it has {', '.join(checks)}"
        )
    source = mistake.applied_to(reference[0].text)
    results = _grade_as_submission(lab, source, seed=seed, allows_library=True, until=intended.name).checks
    [named] = [result for result in results if result.name == intended.name]
    suggestion = ""
    if searches_of(named) and named.outcome != VIOLATED and not (named.message and named.hint == mistake.hint):
        say(f"trying wider search bounds for: {mistake.name}")
        suggestion = find_wider_bounds(lab, intended, source, reference, seed)
    by = next((check for check in (named, *results) if check.message), None)
    if by is None:
        return MistakeResult(mistake.name, False, "", None, "", "", named.reason, suggestion), named
    caught = by is named and by.hint == mistake.hint
    return MistakeResult(mistake.name, caught, by.name, by.seed, by.message, by.hint, named.reason, suggestion), named


def report(proof: Proof) -> Iterator[str]:
    """Yield one line for each problem that validating the lab revealed."""
    yield from proof.failures
    for mistake in proof.mistakes:
        if not mistake.caught:
            caught_by = f"{mistake.check}: {mistake.message} (hint: {mistake.hint})" if mistake.check else "nothing"
            yield f"mistake {mistake.name!r} was not caught by its check with its hint; it was caught by: {caught_by}"
            if mistake.reason:
                yield f"mistake {mistake.name!r}: its check is inconclusive: {mistake.reason}"
            if mistake.suggestion:
                yield f"mistake {mistake.name!r}: {mistake.suggestion}"


def inconclusive_checks(proof: Proof) -> Iterator[str]:
    """Yield one line for each check that gives a solution its points, but has judged only a part of its behaviour."""
    for name, checks in proof.checks.items():
        for check in checks:
            if check.reason and not check.message:
                yield f"{name}: {check.name} is inconclusive: {check.reason}"
