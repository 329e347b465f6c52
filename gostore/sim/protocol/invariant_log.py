"""What the invariants of ``cluster.always`` have found at each step of a simulated protocol.

A view of an earlier step shows these outcomes. It does not call the invariants again, because one may have a state,
such as the highest term so far, and would then misjudge both the earlier step and the rest of the run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, Final, Literal, NamedTuple

from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Invariant, Invariants, SkippedState, Violation, name_of
from gostore.sim.protocol.intervention_log import STEPS_MAX, InterventionLog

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


class _Added(NamedTuple):
    """The name of an invariant, and the step at which it was added."""

    name: str
    step: int


class InvariantLog:
    """The step at which each invariant was added, and the steps after which one did not hold.

    Invariants are identified by ``id()``, because all lambdas have the same name. The cluster keeps them alive.
    """

    def __init__(self, interventions: InterventionLog) -> None:
        self._interventions = interventions
        self._added: dict[int, _Added] = {}
        self._skips: dict[int, dict[int, InvariantOutcome]] = {}
        self._failures: dict[int, InvariantOutcome] = {}

    def watch(
        self, functions: Sequence[Invariant], names: Collection[str], on_skip: Callable[[SkippedState], object]
    ) -> Invariants:
        """Return an evaluator of ``functions`` that writes to this log."""
        for function in functions:
            self._added.setdefault(id(function), _Added(name_of(function), self._interventions.count_steps()))

        def note_skip(function: Invariant, skipped: SkippedState) -> None:
            if (step := self._step()) is not None:
                self._skips.setdefault(step, {})[id(function)] = InvariantOutcome.of_skip(skipped)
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
        skipped = self._skips.get(step, {})
        outcomes = []
        for key, (name, added_at) in self._added.items():
            if added_at < step:
                outcomes.append(skipped.get(key, InvariantOutcome.of(name)))
            elif added_at == step:
                outcomes.append(InvariantOutcome.of(name, "it is evaluated from the next step on", is_evaluated=False))
        return outcomes

    def adopt_past(self, other: InvariantLog, last_step: int) -> None:
        """Take the entries up to a step from the log of the run from which this one branches off."""
        self._added = {key: added for key, added in other._added.items() if added.step <= last_step}
        self._skips = {step: skips for step, skips in other._skips.items() if step <= last_step}
        self._failures = {step: failure for step, failure in other._failures.items() if step <= last_step}


class _LoggedInvariants(Invariants):
    """Evaluates its functions one by one, and reports which is skipped, is violated or raises an exception."""

    def __init__(
        self,
        functions: Sequence[Invariant],
        names: Collection[str],
        on_skip: Callable[[Invariant, SkippedState], object],
        on_failure: Callable[[InvariantOutcome], None],
    ) -> None:
        super().__init__(functions, names, lambda skipped: None)
        self._each = [Invariants([function], names, partial(on_skip, function)) for function in functions]
        self._on_failure = on_failure

    def violation(
        self, nodes: Mapping[str, Any], messages: Sequence[MessageInFlight] | None = None
    ) -> Violation | Literal[""]:
        for single in self._each:
            try:
                violation = single.violation(nodes, messages)
            except Exception as error:
                self._on_failure(InvariantOutcome.of_error(_UNNAMED, error))
                raise
            if violation:
                self._on_failure(InvariantOutcome.of(violation.invariant, str(violation)))
                return violation
        return ""
