"""The tests of a problem's ``patience_s``: the goals must hold so long after the last request and the last fault."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any, Final, NamedTuple

from gostore.check.run_records import Crash
from gostore.check.run_view import RunView
from gostore.check.specification import TIMERS_MAX, Specification
from gostore.check.witnesses import Unmet
from gostore.problems.declaration import declared_problem
from gostore.problems.focused_tests import without_losses
from gostore.problems.given_nodes import Size
from gostore.problems.problem import GOAL
from gostore.problems.run_copies import in_own_copy
from gostore.problems.scenarios import (
    adapt_instance,
    combined,
    for_serving_roles,
    problem_is_solved,
    random_instance,
    time_in,
)
from gostore.protocol.rounds import SYNCHRONOUS

MAX_DELAY_S: Final = 0.001
"""The longest delay of a message in such a test."""


class Disturbances(NamedTuple):
    """The numbers of ``requests`` and ``crashes`` of a run so far, and of the nodes that are ``down``."""

    requests: int
    crashes: int
    down: int

    @classmethod
    def seen_in(cls, view: RunView) -> Disturbances:
        """Count the disturbances that ``view`` shows."""
        view = view.all_roles
        crashes = sum(isinstance(event, Crash) for events in view.events.values() for event in events)
        return cls(len(view.requests), crashes, len(view.names) - len(view.running) - len(view.byzantine))


def can_have_deadline(spec: Specification) -> bool:
    """Return whether ``spec`` has a goal, is not steered, and has time in place of rounds."""
    return bool(spec.goals) and not (spec.channels == SYNCHRONOUS or spec.prune or spec.partition)


def timely_instance(
    protocol: Any,
    size: Size,
    rng: Random,
    *,
    has_lasting_faults: bool,
    add_faults: Callable[[Specification], Specification] = lambda spec: spec,
) -> Specification | None:
    """Return a random test of only the goals, with a fast network, no losses and punctual timers.

    With ``has_lasting_faults``, crashed nodes stay down and Byzantine ones are silent. Otherwise, none is Byzantine.
    Return None if the test has no goal, is steered, or has rounds in place of time.
    """
    problem = declared_problem(protocol)
    spec = adapt_instance(problem, rng, random_instance(problem, protocol, size, rng), size)
    if not can_have_deadline(spec):
        return None
    spec = for_serving_roles(add_faults(spec))
    spec = spec.without("always", "sometimes", "check", *problem.check_options()).replace(
        channels=without_losses(spec).channels,
        max_delay_s=min(MAX_DELAY_S, spec.max_delay_s or MAX_DELAY_S),
        clock_drift=0,
        timers=TIMERS_MAX,
        byzantine=dict.fromkeys(spec.byzantine_nodes if has_lasting_faults else (), "silent") or None,
    )
    return spec.replace(restarts=False) if has_lasting_faults and spec.crash_budget else spec


def with_deadline(
    spec: Specification, disturbances: Disturbances, calm_from_s: float, deadline_s: float
) -> Specification:
    """Return ``spec`` with the invariant that its goals hold from the time ``deadline_s`` on, in place of these.

    It applies to the executions that have had exactly these ``disturbances`` by the time ``calm_from_s``, and no more.
    """
    goals = map(in_own_copy, declared_problem(spec.protocol).properties(GOAL))
    invariant = combined(problem_is_solved_by_deadline, disturbances, calm_from_s, deadline_s, *goals)
    prune = combined(disturbances_differ, disturbances, calm_from_s)
    return for_serving_roles(spec.without("eventually", "eventually_always").replace(always=invariant, prune=prune))


def problem_is_solved_by_deadline(
    disturbances: Disturbances, calm_from_s: float, deadline_s: float, /, *goals_and_view: Any
) -> bool | Unmet:
    """Return True before the deadline, and then if all goals hold in the view, which is the last argument."""
    view = goals_and_view[-1]
    if time_in(view) < deadline_s or Disturbances.seen_in(view) != disturbances:
        return True
    result = problem_is_solved(False, *goals_and_view)
    return result or Unmet(describe_wait(deadline_s - calm_from_s, result))


def describe_wait(waited_s: float, missing: object) -> str:
    """Say what is still ``missing`` after a wait."""
    return f"after {waited_s:.4g} s without a new request or fault, {missing}"


def disturbances_differ(disturbances: Disturbances, calm_from_s: float, view: RunView, /) -> bool:
    """Return whether the time ``calm_from_s`` has passed, and the run has had other ``disturbances``."""
    return time_in(view) > calm_from_s and Disturbances.seen_in(view) != disturbances
