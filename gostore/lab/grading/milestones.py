"""Makes sure that a lab's search gets far enough to judge a class, for example to an elected leader.

A class that counts ticks needs dozens of timer expiries where another one needs two. A search that has not reached
its milestone is therefore repeated with more timers, and at last with random runs, which get past the ticks.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import wraps
from typing import Any, Final

from gostore.check.observed_properties import observed, view_function_of
from gostore.check.predicates import Predicate, evaluate_predicate, functions_in, name_of, truth_of
from gostore.check.specification import TIMERS_MAX, Specification
from gostore.explore.remedies import SearchOptions
from gostore.explore.result import Exploration

TRIAL_SHARE: Final = 0.1
"""The share of a search's states with which a larger budget of timers is tried."""

RANDOM_STEPS_MAX: Final = 10_000
"""The steps of the last attempt to reach a milestone. With ticks of 10 ms, an election takes a few hundred."""

Search = Callable[[Specification, SearchOptions, int], Exploration]
"""Searches a specification, up to the given number of states."""


class Milestone:
    """Notes whether a search has visited a state in which ``predicate`` is true.

    It takes part as an invariant that always holds. With ``sometimes``, the model checker would search twice, and
    would minimize and replay a witness that nobody reads.
    """

    def __init__(self, predicate: Predicate) -> None:
        self._predicate = predicate
        self.name = name_of(predicate)
        self.is_reached = False

    def added_to(self, spec: Specification) -> Specification:
        """Return ``spec`` with the invariant that watches for this milestone."""
        of_view = view_function_of(self._predicate)

        @wraps(of_view or self._predicate)
        def watch(state: Any, *in_flight: object) -> None:
            if self.is_reached:
                return
            if of_view is None:
                self.is_reached = evaluate_predicate("reach", self._predicate, state, spec.names, *in_flight)
            else:
                self.is_reached = truth_of("reach", of_view, of_view(state, *in_flight))

        invariant = watch if of_view is None else observed(watch)
        return spec.replace(always=[*functions_in(spec.always), invariant])

    def search_further(
        self, search: Search, spec: Specification, options: SearchOptions, max_states: int
    ) -> tuple[Exploration, int]:
        """Search ``spec`` with more and more timers, and return the last search with its limit of states."""
        trial_states = math.ceil(TRIAL_SHARE * max_states)
        for doublings in range(1, TIMERS_MAX.bit_length() + 1):
            was_reached = self.is_reached
            result = search(_with_timers(spec, 2**doublings), options, trial_states)
            # The budget that first reaches the milestone is spent on one timeout, and a race needs a second one.
            if result.violation or (was_reached and not result.stopped):
                return result, trial_states
            if result.stopped:
                break
        else:
            return result, trial_states
        return self.sample_further(search, spec, options, trial_states)

    def sample_further(
        self, search: Search, spec: Specification, options: SearchOptions, least_steps: int
    ) -> tuple[Exploration, int]:
        """Run ``spec`` at random with the most timers, and return the last search with its limit of steps."""
        for steps in (least_steps, least_steps + RANDOM_STEPS_MAX):
            result = search(_with_timers(spec, TIMERS_MAX), replace(options, mode="random"), steps)
            if result.violation or self.is_reached:
                break
        return result, steps


def _with_timers(spec: Specification, factor: int) -> Specification:
    """Return ``spec`` with ``factor`` times its budget of timers, as far as the model checker allows."""
    factor = min(factor, TIMERS_MAX // max(spec.timer_budget, 1))
    if isinstance(spec.timers, Mapping):
        return spec.replace(timers={node: factor * most for node, most in spec.timers.items()})
    return spec.replace(timers=factor * spec.timer_budget)
