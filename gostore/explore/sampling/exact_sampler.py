"""The sampler for a specification with clocks or with predicates on messages, if its nodes cannot be live cores."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import islice
from random import Random
from typing import Final

from gostore.explore.diagnosis.shortening import shorten
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.counterexample import build_counterexample
from gostore.explore.liveness.trace_verdict import Stall
from gostore.explore.model.global_state import Budget, GlobalState, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.sampling.sampler import Found, Sampler, subject_of_goal
from gostore.explore.sampling.simulation import SeededRuns, SimulatedRun
from gostore.explore.search.state_checker import is_reached_in, violation_in
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.walk import state_after

SIMULATED_STEPS: Final = (100, 300, 2_000)
"""The lengths of simulated runs. Most bugs are near the start, where short runs try more conditions."""

_FAULTS: Final = (StepKind.RESTART, StepKind.LOSE, StepKind.DOUBLE)


class ExactSampler(Sampler):
    """Runs the discrete-event simulations of :mod:`gostore.explore.sampling.simulation`."""

    def __init__(self, config: Setup, budget: Budget, limits: SearchLimits, rng: Random) -> None:
        super().__init__(config, budget, limits)
        self._rng = rng
        self._runs: SeededRuns | None = None
        self._steps = 0

    def sample(self) -> Iterator[Found]:
        rules = self.rules
        self._runs = self._runs or SeededRuns(rules)
        run = self._runs.next_run(self._rng)
        is_unsafe = partial(violation_in, rules, self.config.invariants)
        try:
            for state in islice(run.states(), self._rng.choice(SIMULATED_STEPS)):
                self._steps += 1
                self.limits.states += 1
                if is_unsafe(state):
                    yield self._shortened(run.steps, is_unsafe)
                    return
                for predicate in [one for one in self.sought if is_reached_in(rules, one, state)]:
                    steps = shorten(rules, run.steps, partial(is_reached_in, rules, predicate))
                    yield Found(rules, Failure("", "sometimes", steps), predicate)
        except ViolationFound as error:
            yield self._shortened(run.steps, error.kind)
            return
        self.config.parts.log.faults.update(step.kind for step in run.steps if step.kind in _FAULTS)
        if found := self._deadlock(run) or self._stall(run):
            yield found

    def _shortened(self, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str) -> Found:
        rules = self.rules
        steps = shorten(rules, steps, is_target)
        try:
            state = state_after(rules, steps)
        except ViolationFound as error:
            return Found(rules, Failure(str(error), error.kind, steps))
        return Found(rules, Failure(violation_in(rules, self.config.invariants, state), "always", steps))

    def _deadlock(self, run: SimulatedRun) -> Found | None:
        rules = self.rules
        if run.is_calm and rules.checks_end and (run.is_idle or rules.timing is None) and rules.is_stuck(run.state):
            return Found(rules, Failure(rules.clients.at_end(run.state.clients), "waits", run.steps))
        return None

    def _stall(self, run: SimulatedRun) -> Found | None:
        """Let faults stop at the end of ``run``, and look for a violation of a goal from there."""
        for goal, cycles in self.cycles.items():
            subject = subject_of_goal(goal)
            if self.rules.timing is not None:  # With exact times no state repeats, but one can be stuck.
                if run.is_idle and cycles.model.stays_false(run.state.nodes):
                    text = Stall(len(run.steps), 0).describe(subject)
                    return Found(self.rules, Failure(text, "eventually", run.steps), goal)
            elif cycles.states <= self._steps:  # These searches get as many states as the runs.
                is_kept = not self.rules.network.is_lossy or self._rng.random() < 0.25
                in_flight = self.rules.in_flight(run.state) if is_kept else ()
                root = cycles.model.state(run.state.nodes, run.state.clients, in_flight)
                if cycles.counterexample(root) is not None:
                    return Found(*build_counterexample(cycles, run.steps, root, subject), goal)
        return None
