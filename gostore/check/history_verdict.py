"""Gives the detailed results of the history checkers the verdict that ``gs.check`` derives from them."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from gostore.check.history import History, Operation
from gostore.core.verdict import CheckCoverage, CheckOutcome, Verdict
from gostore.tab_completion import hidden_members

if TYPE_CHECKING:
    from gostore.check.inconclusive_reasons import HistoryResult
    from gostore.check.result import CheckResult


class CheckerInput:
    """The history and the options that a checker received."""

    def __init__(self, operations: Iterable[Operation], steps_max: int, *, strict: bool = False) -> None:
        source = operations if isinstance(operations, History) else History("")
        # The run may go on, and an operation that returns after the check must not count as checked.
        self.history = source.derive(source.model, (one if one.finished else copy(one) for one in operations))
        self.steps_max = steps_max
        self.strict = strict


@hidden_members("checker_input")
@dataclass(frozen=True, slots=True)
class HistoryVerdict(Verdict):
    """The base class of a history checker's result. Its outcome is that of ``gs.check`` for the same history."""

    checker_input: CheckerInput = field(kw_only=True, repr=False, compare=False)

    def _answer(self) -> CheckResult:
        from gostore.check.history_answers import answer_for  # that module imports the checkers

        given = self.checker_input
        return answer_for(given.history, cast("HistoryResult", self), given.strict, given.steps_max)

    @property
    def outcome(self) -> CheckOutcome:
        """The outcome of the check: "holds", "violated" or "inconclusive"."""
        return self._answer().outcome

    @property
    def summary(self) -> str:
        """The verdict in one line."""
        return self._answer().summary

    @property
    def violation(self) -> str:
        """The description of the violation, or "" if there is none."""
        return self._answer().violation

    @property
    def reason(self) -> str:
        """Why the outcome is inconclusive, or "" if it is not."""
        return self._answer().reason

    @property
    def checked(self) -> CheckCoverage:
        """The property that was evaluated, the step budget, and the numbers of operations."""
        return self._answer().checked

    def space_time(self, **options: Any) -> Any:
        """Draw the operations that contradict each other. Raises :class:`BadRequest` if there are none."""
        return self._answer().space_time(**options)
