"""One call of ``gs.explore(..., mode="random")``: runs random executions until one is wrong or a limit is reached."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from random import Random
from typing import Final

from gostore.check.predicates import Predicate, argument_of, functions_in, name_of, satisfies, subject_of
from gostore.core.plural import plural
from gostore.explore.confirmation import confirm, confirm_witness
from gostore.explore.diagnosis.shortening import shorten
from gostore.explore.findings import Counterexample, Findings
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.counterexample import build_counterexample
from gostore.explore.liveness.cycle_search import CycleSearch
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.trace_verdict import Stall
from gostore.explore.model.approximations import Approximation, Cause
from gostore.explore.model.fixed_random import EXACT, SAMPLING
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.properties import NewLimits, describe_undecided, with_goal, with_predicate
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.random_search import STEPS_MAX, RandomSearch
from gostore.explore.sampling.simulation import SeededRuns, SimulatedRun
from gostore.explore.search.state_checker import is_reached_in, violation_in, violation_of_nodes
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.vacuity import SearchCoverage
from gostore.explore.walk import state_after

RANDOM_TIMERS: Final = 200
"""The timer budget if the user gives none. A failover behind heartbeats takes dozens of expiries."""

SIMULATED_STEPS: Final = (100, 300, 2 * STEPS_MAX)
"""The lengths of simulated runs. Most bugs are near the start, where short runs try more conditions."""


def sample(config: Setup, budget: Budget, seed: int | str, limits: NewLimits) -> list[Findings]:
    """Check the properties of ``config`` on random executions. Return the witnesses, and then the other findings."""
    return config.settled(lambda: RandomSession(config, budget, seed, limits()).run())


class RandomSession:
    """The random executions for one seed, within ``budget`` and ``limits``. They do not depend on the time."""

    def __init__(self, config: Setup, budget: Budget, seed: int | str, limits: SearchLimits) -> None:
        self._config = config
        self._budget = budget
        self._seed = seed
        self._limits = limits
        self._rng = Random(seed)
        self._rules: Rules | None = None
        self._search: RandomSearch | SeededRuns | None = None
        self._is_simulated = config.spec.is_timed or config.sees_losses
        """Whether the executions need exact times or losses, which only the slower simulated runs have."""
        self._executions = self._steps = 0
        self._cycles: dict[Predicate, CycleSearch] = {}
        """The search for violations of each predicate of ``eventually``."""
        self._sought: list[Predicate] = list(functions_in(config.spec.sometimes))
        """The predicates of ``sometimes`` for which no state has been found yet."""
        self._reached: dict[Predicate, list[Step]] = {}
        self._stalled: Predicate | None = None

    def run(self) -> list[Findings]:
        """Run executions until one is wrong, a limit is reached, or the only properties have their witnesses."""
        config = self._config
        spec = self._config.spec
        found = None
        only_seeks = bool(self._sought) and spec.check is None and spec.always is None and not spec.goals
        with self._limits.applied():
            found = self._begin()
            while found is None and (self._sought or not only_seeks):
                found = self._sample()
        violated = config if self._stalled is None else with_goal(config, self._stalled)
        findings = confirm(violated, replace(self._findings(), counterexample=found))
        return [*(self._witness(*reached) for reached in self._reached.items()), findings]

    def _findings(self) -> Findings:
        config = self._config
        spec = self._config.spec
        rules = self._rules
        stopped = self._limits.stopped
        coverage = SearchCoverage(config, rules) if rules and self._search else None
        executions = self._executions
        steps = self._limits.states
        predicates = map(name_of, (*functions_in(spec.sometimes), *spec.goals))
        findings = Findings(
            (*predicates, *(coverage.properties() if coverage else ())),
            steps,
            bounds={"mode": "random", "seed": self._seed},
            seen={
                "completed_requests": len(config.observed.completed),
                "executions": executions,
                "complete_fault_levels": 0,
            },
            uses_timers=rules is not None and rules.nodes.has_timers,
            remedies=tuple(config.observed.approximations.remedies),
            stopped=stopped,
            remarks=("Symmetry was not used for random executions.",) if spec.symmetric_groups else (),
        )
        size = f"{plural(executions, 'random execution')} (seed {self._seed!r}, {plural(steps, 'step')})"
        gaps = [
            (Cause.SAMPLING, f"no violation in {size}, which cannot show that a property holds"),
            (Cause.LIMIT, stopped if self._limits.is_aborted else ""),
            (Cause.VACUOUS, coverage.vacuity() if coverage and stopped else ""),
            *((Cause.VACUOUS, f"{subject_of('sometimes', one)} is true in no state") for one in self._sought),
            *(
                (Cause.UNDECIDED, describe_undecided(one, cycles.undecided))
                for one, cycles in self._cycles.items()
                if cycles.undecided
            ),
            # These executions draw afresh, so they do not depend on the enumerated branches.
            *(entry for entry in config.observed.approximations if entry.cause is not Cause.RANDOMNESS),
        ]
        return replace(findings, approximations=tuple(Approximation(*gap) for gap in gaps if gap[1]))

    def _sample(self) -> Counterexample | None:
        """Run one execution, and return its counterexample if it has one."""
        search = self._search
        rules = self._rules
        before = self._steps
        assert search is not None, "the session has begun"
        assert rules is not None
        self._executions += 1
        if isinstance(search, SeededRuns):
            found = self._simulate(rules, search.next_run(self._rng))
        else:
            execution = search.sample()
            self._steps = search.states
            found = self._violation(rules, execution) or self._stall(execution)
        if found is None:
            self._limits.count(self._steps - before)
        else:
            self._limits.states += self._steps - before
        return found

    def _simulate(self, rules: Rules, run: SimulatedRun) -> Counterexample | None:
        """Take the steps of a simulated run, and return its counterexample if it has one. Note each witness."""
        is_unsafe = partial(violation_in, rules, self._config.invariants)
        try:
            for state in islice(run.states(), self._rng.choice(SIMULATED_STEPS)):
                self._steps += 1
                if is_unsafe(state):
                    return self._shortened(rules, run.steps, is_unsafe)
                self._note_witnesses([one for one in self._sought if is_reached_in(rules, one, state)], run.steps)
        except ViolationFound as error:
            return self._shortened(rules, run.steps, error.kind)
        if run.is_calm and rules.checks_end and (run.is_idle or rules.timing is None) and rules.is_stuck(run.state):
            return rules, Failure(rules.clients.at_end(run.state.clients), "waits", run.steps)
        if rules.timing is None:
            return self._stall(Execution(rules, run.state, run.steps))
        for goal, cycles in self._cycles.items():  # With exact times no state repeats, but one can be stuck.
            if run.is_idle and cycles.model.stays_false(run.state.nodes):
                text = Stall(len(run.steps), 0).describe(subject_of(argument_of(goal), goal))
                self._stalled = goal
                return rules, Failure(text, "eventually", run.steps)
        return None

    def _note_witnesses(self, reached: Sequence[Predicate], steps: Sequence[Step]) -> None:
        for predicate in reached:
            self._reached[predicate] = list(steps)
            self._sought.remove(predicate)

    def _begin(self) -> Counterexample | None:
        """Create the search, or return the violation of the nodes' first start."""
        config = self._config
        spec = self._config.spec
        network = Network.of(config.channels)
        budget = self._budget._replace(doubles=STEPS_MAX * network.is_lossy)
        rules = self._rules = config.rules(network, budget, EXACT if spec.is_timed else SAMPLING)
        rules.rescue.end_s = self._limits.end_s

        def is_target(nodes: tuple[int, ...]) -> bool:
            return self._is_unsafe(rules, nodes) or any(self._satisfies(one, rules, nodes) for one in self._sought)

        try:
            reads_nodes = spec.always is not None or spec.sometimes is not None
            if self._is_simulated:
                self._search = SeededRuns(rules)
            else:
                self._search = RandomSearch(rules, self._rng, is_target if reads_nodes else None)
        except ViolationFound as error:
            return rules, Failure(str(error), error.kind, [])
        for goal in spec.goals:
            self._cycles[goal] = CycleSearch(
                FairModel(rules, goal), self._limits.count, shallow=True, fair_draws=spec.fair_draws
            )
        return None

    def _is_unsafe(self, rules: Rules, nodes: tuple[int, ...]) -> bool:
        return bool(violation_of_nodes(rules, self._config.invariants, nodes))

    def _satisfies(self, predicate: Predicate, rules: Rules, nodes: tuple[int, ...]) -> bool:
        names = self._config.names
        return not rules.is_transient(nodes) and satisfies("sometimes", predicate, rules.objects(nodes), names)

    def _violation(self, rules: Rules, execution: Execution) -> Counterexample | None:
        """Return the shortened violation of safety in which an execution ends, if any. Note a witness."""
        if execution.is_wrong:
            return self._shortened(rules, execution.steps, _end_of(rules, execution.steps).kind)
        if execution.is_at_target:
            if self._is_unsafe(rules, tuple(execution.nodes)):
                return self._shortened(rules, execution.steps, lambda state: self._is_unsafe(rules, state.nodes))
            reached = [one for one in self._sought if self._satisfies(one, rules, tuple(execution.nodes))]
            self._note_witnesses(reached, execution.steps)
        elif execution.is_calm and not execution.in_flight and rules.checks_end:
            state = GlobalState(tuple(execution.nodes), execution.clients, _no_messages(rules), rules.budget)
            if rules.is_stuck(state):
                steps = shorten(rules, execution.steps, lambda end: not rules.in_flight(end) and rules.is_stuck(end))
                return rules, Failure(rules.clients.at_end(state_after(rules, steps).clients), "waits", steps)
        return None

    def _shortened(
        self, rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], object] | str
    ) -> Counterexample:
        """Shorten an execution. If channels are lossy, any delivery may use an earlier copy of its message."""
        if rules.network.is_lossy and not self._is_simulated:
            rules = rules.again(Network.GROWING, rules.budget._replace(doubles=0))
            steps = [step._replace(kind=StepKind.MESSAGE) if step.kind == StepKind.DOUBLE else step for step in steps]
        steps = shorten(rules, steps, is_target)
        if isinstance(is_target, str):
            return rules, _end_of(rules, steps)
        what = violation_in(rules, self._config.invariants, state_after(rules, steps))
        return rules, Failure(what, "always", steps)

    def _stall(self, execution: Execution) -> Counterexample | None:
        """Let faults stop at the end of an execution, and look for a violation of ``eventually`` from there.

        These searches together get as many states as the executions.
        """
        for goal, cycles in self._cycles.items():
            if cycles.states > self._steps:
                continue
            is_kept = not cycles.model.rules.network.is_lossy or self._rng.random() < 0.25
            root = cycles.model.state(execution.nodes, execution.clients, execution.in_flight if is_kept else ())
            if cycles.counterexample(root) is not None:
                self._stalled = goal
                return build_counterexample(cycles, execution.steps, root, subject_of(argument_of(goal), goal))
        return None

    def _witness(self, predicate: Predicate, steps: list[Step]) -> Findings:
        rules = self._rules
        assert rules is not None, "an execution has reached the state"
        shortened = self._shortened(rules, steps, partial(is_reached_in, rules, predicate))
        return confirm_witness(with_predicate(self._config, "sometimes", predicate), Findings(), *shortened)


def _no_messages(rules: Rules) -> object:
    return ((),) * rules.count**2 if rules.network is Network.FIFO else 0


def _end_of(rules: Rules, steps: Sequence[Step]) -> Failure:
    """Return the violation that the last of ``steps`` causes."""
    try:
        state_after(rules, steps)
    except ViolationFound as error:
        return Failure(str(error), error.kind, list(steps))
    raise AssertionError("the random execution and the rules differ")
