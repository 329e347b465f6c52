"""One random execution with synchronous rounds. Few steps are enabled at a time, so it takes them from the rules."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.scheduler import Phase


class RoundExecution(Execution):
    """An :class:`Execution` of rules with ``channels="synchronous"``."""

    def __init__(self, rules: Rules, state: GlobalState, steps: list[Step], *, is_wrong: bool = False) -> None:
        super().__init__(rules, state, steps, is_wrong=is_wrong)
        self._state = state

    def run(self, phase: Phase, rng: Random, observe: Callable[[Execution, int], bool]) -> bool:
        rules = self._rules
        for _ in range(phase.length * rules.count):
            if (step := self._choose(rng)) is None:
                return False
            self.steps.append(step)
            try:
                state = self._state = rules.after(self._state, step)
            except ViolationFound:
                self.is_wrong = True
                return False
            self.nodes = list(state.nodes)
            self.clients = state.clients
            self._in_flight = rules.in_flight(state)
            self.is_calm = state.left.crashes == rules.budget.crashes
            self.cost = sum(rules.budget) - sum(state.left)
            if not rules.is_transient(state.nodes) and any(observe(self, node) for node in range(rules.count)):
                return False
        return True

    def _choose(self, rng: Random) -> Step | None:
        """Choose a kind of step first, so that the number of nodes does not make crashes more likely than rounds."""
        by_kind: dict[tuple[str, bool], list[Step]] = {}
        for step in self._rules.steps(self._state):
            by_kind.setdefault((step.kind, bool(step.cut)), []).append(step)
        # Every number of receivers of a crashed node is equally likely, since bugs often need just one.
        if (losses := by_kind.pop(("lose", False), None)) and (not by_kind or rng.randint(0, len(losses))):
            return rng.choice(losses)
        if not by_kind:
            return None
        step = rng.choice(rng.choice(list(by_kind.values())))
        if step.cut:
            return step
        return step._replace(draws=self._rules.outcome(self._state, step._replace(draws=())).random_draws(rng))
