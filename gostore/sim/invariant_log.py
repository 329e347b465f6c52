"""What the invariants of ``cluster.always`` have found at each step of a simulated protocol.

A view of an earlier step shows these outcomes. It does not call the invariants again, because one may have a state,
such as the highest term so far, and would then misjudge both the earlier step and the rest of the run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Final, Literal, NamedTuple

from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Invariant, Invariants, SkippedState, Violation, name_of
from gostore.sim.intervention_log import STEPS_MAX, InterventionLog

_UNNAMED: Final = "invariant"


class InvariantOutcome(NamedTuple):
    """An invariant in one state. ``text`` is its violation, or the reason why it was not evaluated, or ""."""

    name: str
    text: str
    is_evaluated: bool

    @classmethod
    def of(cls, name: str, text: str = "", *, is_evaluated: bool = True) -> InvariantOutcome:
        return cls(name.replace("<lambda>", _UNNAMED), text, is_evaluated)

    @classmethod
    def of_skip(cls, skipped: SkippedState) -> InvariantOutcome:
        reason = f"the invariant reads the state of {skipped.node}, which is down"
        return cls.of(skipped.invariant, reason, is_evaluated=False)

    @classmethod
    def of_error(cls, name: str, error: Exception) -> InvariantOutcome:
        return cls.of(name, f"{type(error).__name__}: {error}", is_evaluated=False)


class InvariantLog:
    """The step at which each invariant was added, and the steps after which one did not hold."""

    def __init__(self, interventions: InterventionLog) -> None:
        self._interventions = interventions
        self._added_at: dict[str, int] = {}
        self._skips: dict[int, list[InvariantOutcome]] = {}
        self._failures: dict[int, InvariantOutcome] = {}

    def watch(
        self, functions: Sequence[Invariant], names: Collection[str], on_skip: Callable[[SkippedState], object]
    ) -> Invariants:
        """Return an evaluator of ``functions`` that writes to this log."""
        for function in functions:
            self._added_at.setdefault(InvariantOutcome.of(name_of(function)).name, self._interventions.count_steps())

        def note_skip(skipped: SkippedState) -> None:
            if (step := self._step()) is not None:
                self._skips.setdefault(step, []).append(InvariantOutcome.of_skip(skipped))
            on_skip(skipped)

        return _LoggedInvariants(functions, names, note_skip, self._note_failure)

    def _note_failure(self, outcome: InvariantOutcome) -> None:
        if (step := self._step()) is not None:
            self._failures.setdefault(step, outcome)

    def _step(self) -> int | None:
        """Return the number of the latest step, or None if no view can return to it."""
        if not self._interventions.is_complete:
            return None
        step = self._interventions.count_steps()
        return step if step <= STEPS_MAX else None

    def outcomes_at(self, step: int) -> list[InvariantOutcome]:
        """Return the outcomes after a step. A failure stands alone, because it has ended the evaluation."""
        if step in self._failures:
            return [self._failures[step]]
        skipped = {outcome.name: outcome for outcome in self._skips.get(step, ())}
        outcomes = []
        for name, added_at in self._added_at.items():
            if added_at < step:
                outcomes.append(skipped.get(name, InvariantOutcome.of(name)))
            elif added_at == step:
                outcomes.append(InvariantOutcome.of(name, "it is evaluated from the next step on", is_evaluated=False))
        return outcomes

    def adopt_past(self, other: InvariantLog, last_step: int) -> None:
        """Take the entries up to a step from the log of the run from which this one branches off."""
        self._added_at = {name: step for name, step in other._added_at.items() if step <= last_step}
        self._skips = {step: skips for step, skips in other._skips.items() if step <= last_step}
        self._failures = {step: failure for step, failure in other._failures.items() if step <= last_step}


class _LoggedInvariants(Invariants):
    """Reports each violation and exception to ``on_failure``."""

    def __init__(
        self,
        functions: Sequence[Invariant],
        names: Collection[str],
        on_skip: Callable[[SkippedState], object],
        on_failure: Callable[[InvariantOutcome], None],
    ) -> None:
        super().__init__(functions, names, on_skip)
        self._on_failure = on_failure

    def violation(
        self, nodes: Mapping[str, Any], messages: Sequence[MessageInFlight] | None = None
    ) -> Violation | Literal[""]:
        try:
            violation = super().violation(nodes, messages)
        except Exception as error:
            self._on_failure(InvariantOutcome.of_error(_UNNAMED, error))
            raise
        if violation:
            self._on_failure(InvariantOutcome.of(violation.invariant, str(violation)))
        return violation
