"""Shortens a long execution by delta debugging (Zeller and Hildebrandt: "Simplifying and isolating failure-inducing
input", 2002).

Each attempt removes some steps, and skips those of the others that are then not enabled. A step therefore takes its
consequences with it, which makes this much faster than removing single steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound, opening_of
from gostore.explore.search.subsumption_search import Failure, Invariant, violation_in

STEPS_MAX: Final = 150_000
"""The number of steps that all attempts together may execute. That takes a few seconds."""


def shorten(rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str) -> list[Step]:
    """Return a subsequence of ``steps`` that still reaches a target, and from which no single step can be removed.

    ``is_target`` is a test of global states, or the kind of :class:`ViolationFound` that the last step must raise. A
    very long execution may keep steps that it does not need.
    """
    return _Shortener(rules, steps, is_target).run()


def shrink_counterexample(rules: Rules, failure: Failure, always: Invariant | None) -> Failure:
    """Shrink a counterexample by removing, one at a time, the steps that the violation does not need."""
    steps, index = list(failure.steps), 0
    while index < len(steps):
        fewer = _still_wrong(rules, [*steps[:index], *steps[index + 1 :]], failure, always)
        if fewer is None:
            index += 1
        else:
            steps, index = fewer, 0
    return Failure(failure.what, failure.kind, steps)


def _still_wrong(rules: Rules, steps: list[Step], failure: Failure, always: Invariant | None) -> list[Step] | None:
    """Return ``steps`` up to the first violation if they still cause the same kind of violation as ``failure``.

    Return None if they do not, or if a step is not enabled when its turn comes.
    """
    world = rules.first()
    for index, step in enumerate(steps):
        if step not in (rules.start_cuts(steps[:index]) if step.kind == "start" else rules.steps(world)):
            return None
        try:
            world = rules.after(world, step)
        except ViolationFound as error:
            return steps[: index + 1] if error.kind == failure.kind else None
        if failure.kind == "always" and always is not None and violation_in(rules, always, world.nodes):
            return steps[: index + 1]
    return steps if failure.kind == "waits" and rules.is_stuck(world) else None


def is_enabled(rules: Rules, world: GlobalState, step: Step, taken: Sequence[Step]) -> bool:
    """Return whether ``step`` can follow the steps ``taken``, which have led to the global state ``world``."""
    if step.kind == "start":
        return all(one.kind == "start" for one in taken) and opening_of([*taken, step])[-1] == step
    if rules.network.is_lossy:  # listing the deliveries of all other messages would take most of the time
        message = 1 << step.what if step.kind in ("message", "double") else 0
        world = world._replace(under_way=world.under_way & message)
    return (step if step.cut else step._replace(draws=())) in rules.steps(world)  # any draws are possible


class _Shortener:
    """The shortest execution so far, with the global state before each of its steps."""

    def __init__(self, rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str) -> None:
        self._rules, self._is_target = rules, is_target
        self._steps, self._worlds = list(steps), [rules.first()]
        self._executed = 0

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
        rules, is_target = self._rules, self._is_target
        steps, worlds = self._steps[:kept], self._worlds[: kept + 1]
        is_reached = not kept and callable(is_target) and is_target(worlds[0])
        for step in rest if self._executed < STEPS_MAX else ():
            if is_reached:
                break
            self._executed += 1
            if is_enabled(rules, worlds[-1], step, steps):
                steps.append(step)
                try:
                    worlds.append(rules.after(worlds[-1], step))
                except ViolationFound as error:
                    is_reached = error.kind == is_target
                    break
                is_reached = callable(is_target) and is_target(worlds[-1])
        if is_reached:
            self._steps, self._worlds = steps, worlds
        return bool(is_reached)
