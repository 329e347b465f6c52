"""Shortens a long execution by delta debugging (Zeller and Hildebrandt: "Simplifying and isolating failure-inducing
input", 2002).

Each attempt removes some steps, and skips those of the others that are then not enabled. A step therefore takes its
consequences with it, which makes this much faster than removing single steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from gostore.check.predicates import Invariants
from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound, opening_of
from gostore.explore.model.step import StepKind
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search.subsumption_search import Failure

STEPS_MAX: Final = 150_000
"""The number of steps that all attempts together may execute. That takes a few seconds."""

TIMED_STEPS_MAX: Final = 10_000
"""The same if time is measured. Few transitions are memoized then."""


def shorten(
    rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str, steps_max: int = STEPS_MAX
) -> list[Step]:
    """Return a subsequence of ``steps`` that still reaches a target, and from which no single step can be removed.

    ``is_target`` is a test of global states, or the kind of :class:`ViolationFound` that the last step must raise. A
    very long execution may keep steps that it does not need.
    """
    return _Shortener(rules, steps, is_target, steps_max).run()


def without_loops(rules: Rules, steps: Sequence[Step]) -> list[Step]:
    """Remove the deliveries and timeouts that only lead back to an earlier state, such as rounds of heartbeats.

    The last state stays the same, with more of its budget left. Unlike :func:`shorten`, this executes each step once.
    """
    state = rules.first()
    kept: list[Step] = []
    lengths: dict[GlobalState, int] = {}
    """The number of kept steps that lead to each state, in ascending order."""
    for step in steps:
        state = rules.after(state, step)
        kept.append(step)
        if step.cut or step.kind not in (StepKind.MESSAGE, StepKind.TIMER, StepKind.LOSE):
            lengths.clear()
        length = lengths.setdefault(state._replace(left=rules.budget, node_timers=()), len(kept))
        del kept[length:]
        while next(reversed(lengths.values())) > length:
            lengths.popitem()
    return kept


def shrink_counterexample(
    rules: Rules, failure: Failure, invariants: Invariants, steps_max: int = STEPS_MAX
) -> Failure:
    """Return a counterexample without the steps that its violation does not need."""
    if not failure.steps:
        return failure
    if failure.kind not in ("always", "waits"):
        return Failure(failure.what, failure.kind, shorten(rules, failure.steps, failure.kind, steps_max))
    latest = failure.what

    def is_violated(state: GlobalState) -> bool:
        nonlocal latest
        if failure.kind == "waits":
            violation = rules.clients.at_end(state.clients) if rules.is_stuck(state) else ""
        else:
            violation = violation_in(rules, invariants, state)
        latest = violation or latest  # every execution that reaches a target replaces the previous one
        return bool(violation)

    steps = shorten(rules, failure.steps, is_violated, steps_max)
    return Failure(latest, failure.kind, steps)


def is_enabled(rules: Rules, state: GlobalState, step: Step, taken: Sequence[Step]) -> bool:
    """Return whether ``step`` can follow the steps ``taken``, which have led to the global ``state``."""
    if step.kind == StepKind.START:
        return all(one.kind == StepKind.START for one in taken) and opening_of([*taken, step])[-1] == step
    if rules.network.is_lossy and step.kind == StepKind.LOSE:  # only a game and an invariant of messages have this step
        return bool(state.messages >> step.what & 1)
    if rules.steering.has_lossy_queues and step.kind == StepKind.LOSE:
        return rules.in_flight(state).count(step.what) > step.equal_ahead
    if rules.timing is not None:
        return rules.timing.allows(rules, state, step)
    if rules.network.is_lossy and rules.steering.prune_with_messages is None:
        # listing the deliveries of all other messages would take most of the time
        message = 1 << step.what if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE) else 0
        state = state._replace(messages=state.messages & message)
    return (step if step.cut else step._replace(draws=())) in rules.steps(state)  # any draws are possible


class _Shortener:
    """The shortest execution so far, with the global state before each of its steps."""

    def __init__(
        self, rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str, steps_max: int
    ) -> None:
        self._rules = rules
        self._is_target = is_target
        self._steps = list(steps)
        self._states = [rules.first()]
        self._executed = 0
        self._steps_max = steps_max if rules.timing is None else min(steps_max, TIMED_STEPS_MAX)

    def run(self) -> list[Step]:
        if not self._attempt(0, self._steps):
            return self._steps
        before = len(self._steps) + 1
        while len(self._steps) < before:
            before = len(self._steps)
            for node in range(self._rules.count):
                self._attempt(0, [step for step in self._steps if step.node != node])
            size = max(before // 4, 1)
            while size:
                for index in reversed(range(0, len(self._steps), size)):
                    if index < len(self._steps):
                        self._attempt(index, self._steps[index + size :])
                size //= 2
        return self._steps

    def _attempt(self, kept: int, rest: Iterable[Step]) -> bool:
        """Execute the enabled steps of ``rest`` after the first ``kept`` steps; adopt them if they reach a target."""
        rules = self._rules
        is_target = self._is_target
        steps = self._steps[:kept]
        states = self._states[: kept + 1]
        is_reached = not kept and callable(is_target) and is_target(states[0])
        # The budget is looked at only here, so that an attempt that has begun is finished.
        has_budget = self._executed < self._steps_max
        for step in rest:
            if is_reached or not has_budget:
                break
            self._executed += 1
            if is_enabled(rules, states[-1], step, steps):
                steps.append(step)
                try:
                    states.append(rules.after(states[-1], step))
                except ViolationFound as error:
                    is_reached = error.kind == is_target
                    break
                is_reached = callable(is_target) and is_target(states[-1])
        if is_reached:
            self._steps = steps
            self._states = states
        return bool(is_reached)
