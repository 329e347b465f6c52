"""One call of ``gs.explore(..., mode="random")``: runs random executions until one is wrong or a limit is reached."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from gostore.check.predicates import satisfies, subject_of
from gostore.explore.diagnosis.shortening import shorten
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.counterexample import build_counterexample
from gostore.explore.liveness.cycle_search import CycleSearch
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.properties import negation_of, witness_of
from gostore.explore.report import SearchReport
from gostore.explore.result import Exploration
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.random_search import STEPS_MAX, RandomSearch
from gostore.explore.search.state_checker import violation_in, violation_of_nodes
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.witness import Witness

TIMERS: Final = 200
"""The timer budget if the user gives none. A failover behind heartbeats takes dozens of expiries."""

Counterexample = tuple[Rules, Failure]


def sample(config: Setup, seed: int | str, end_s: float, worlds_max: int) -> Exploration:
    """Check the properties of ``config`` on random executions. The result is violated or inconclusive."""
    spec = config.spec
    budget = Budget(TIMERS if spec.has_default_timers else spec.timer_budget, spec.crashes)
    return config.settled(lambda: RandomSession(config, budget, seed, SearchLimits(end_s, worlds_max)).run())


class RandomSession:
    """The random executions for one seed, within ``budget`` and ``limits``. They do not depend on the time."""

    def __init__(self, config: Setup, budget: Budget, seed: int | str, limits: SearchLimits) -> None:
        self._config, self._budget, self._seed, self._limits = config, budget, seed, limits
        self._rng = Random(seed)
        self._search: RandomSearch | None = None
        self._cycles: CycleSearch | None = None
        self._is_seeking = config.spec.sometimes is not None
        """Whether a state that satisfies ``sometimes`` is still to be found."""
        self._reached: tuple[Rules, list[Step]] | None = None

    @property
    def executions(self) -> int:
        """The number of executions so far."""
        return self._search.executions if self._search else 0

    def run(self) -> Exploration:
        """Run executions until one is wrong, a limit is reached, or the only property has its witness."""
        spec, found = self._config.spec, None
        only_seeks = self._is_seeking and spec.check is None and spec.always is None and spec.eventually is None
        with self._limits.applied():
            found = self._begin()
            while found is None and (self._is_seeking or not only_seeks):
                found = self._sample()
        report, witness = self._report(self._config), self._witness()
        if found is None:
            undecided = self._cycles.undecided if self._cycles else ""
            result = report.sampled(self.executions, self._limits.stopped, witness, undecided)
        else:
            result = report.violation(*found)
        result.witness = witness
        return result

    def _report(self, config: Setup) -> SearchReport:
        rules = [self._search.rules] if self._search else []
        return SearchReport(config, self._budget, [], self._limits.worlds, random_rules=rules, seed=self._seed)

    def _sample(self) -> Counterexample | None:
        """Run one execution, and return its counterexample if it has one."""
        search = self._search
        assert search is not None, "the session has begun"
        before, execution = search.worlds, search.sample()
        found = self._violation(search.rules, execution) or self._stall(search, execution)
        if found is None:
            self._limits.count(search.worlds - before)
        else:
            self._limits.worlds += search.worlds - before
        return found

    def _begin(self) -> Counterexample | None:
        """Create the search, or return the violation of the nodes' first start."""
        config, spec = self._config, self._config.spec
        network = Network.of(config.channels)
        rules = config.rules(network, self._budget._replace(doubles=STEPS_MAX * network.is_lossy))
        rules.rescue.end_s = self._limits.end_s

        def is_target(nodes: tuple[int, ...]) -> bool:
            return self._is_unsafe(rules, nodes) or (self._is_seeking and self._is_sought(rules, nodes))

        try:
            reads_nodes = spec.always is not None or spec.sometimes is not None
            self._search = RandomSearch(rules, self._rng, is_target if reads_nodes else None)
        except ViolationFound as error:
            return rules, Failure(str(error), error.kind, [])
        if spec.eventually is not None:
            self._cycles = CycleSearch(FairModel(rules, spec.eventually), self._limits.count, shallow=True)
        return None

    def _is_unsafe(self, rules: Rules, nodes: tuple[int, ...]) -> bool:
        return bool(violation_of_nodes(rules, self._config.invariants, nodes))

    def _is_sought(self, rules: Rules, nodes: tuple[int, ...]) -> bool:
        predicate, names = self._config.spec.sometimes, self._config.names
        assert predicate is not None
        return not rules.is_restarting(nodes) and satisfies("sometimes", predicate, rules.apps(nodes), names)

    def _violation(self, rules: Rules, execution: Execution) -> Counterexample | None:
        """Return the shortened violation of safety in which an execution ends, if any. Note a witness."""
        if execution.is_wrong:
            return self._shortened(rules, execution.steps, _end_of(rules, execution.steps).kind)
        if execution.is_at_target:
            if self._is_unsafe(rules, tuple(execution.nodes)):
                return self._shortened(rules, execution.steps, lambda world: self._is_unsafe(rules, world.nodes))
            self._is_seeking, self._reached = False, (rules, execution.steps)
        elif execution.is_calm and not execution.in_flight and rules.judges_end:
            world = GlobalState(tuple(execution.nodes), execution.clients, _no_messages(rules), rules.budget)
            if rules.is_stuck(world):
                steps = shorten(rules, execution.steps, lambda end: not rules.in_flight(end) and rules.is_stuck(end))
                return rules, Failure(rules.clients.at_end(_last_state(rules, steps).clients), "waits", steps)
        return None

    def _shortened(
        self, rules: Rules, steps: Sequence[Step], is_target: Callable[[GlobalState], bool] | str
    ) -> Counterexample:
        """Shorten an execution. If channels are lossy, any delivery may use an earlier copy of its message."""
        if rules.network.is_lossy:
            rules = rules.again(Network.GROWING, rules.budget._replace(doubles=0))
            steps = [step._replace(kind="message") if step.kind == "double" else step for step in steps]
        steps = shorten(rules, steps, is_target)
        if isinstance(is_target, str):
            return rules, _end_of(rules, steps)
        what = violation_in(rules, self._config.invariants, _last_state(rules, steps))
        return rules, Failure(what, "always", steps)

    def _stall(self, search: RandomSearch, execution: Execution) -> Counterexample | None:
        """Let faults stop at the end of an execution, and look for a violation of ``eventually`` from there.

        These searches together get as many states as the executions.
        """
        cycles, predicate = self._cycles, self._config.spec.eventually
        if cycles is None or predicate is None or cycles.worlds > search.worlds:
            return None
        is_kept = not cycles.model.rules.network.is_lossy or self._rng.random() < 0.25
        root = cycles.model.state(execution.nodes, execution.clients, execution.in_flight if is_kept else ())
        if cycles.counterexample(root) is None:
            return None
        return build_counterexample(cycles, execution.steps, root, subject_of("eventually", predicate))

    def _witness(self) -> Witness | None:
        if self._reached is None or (predicate := self._config.spec.sometimes) is None:
            return None
        first, steps = self._reached
        rules, failure = self._shortened(first, steps, lambda world: self._is_sought(first, world.nodes))
        refutation = self._report(negation_of(self._config, predicate)).violation(
            rules, Failure("", "always", failure.steps)
        )
        return witness_of(self._config, refutation)


def _no_messages(rules: Rules) -> object:
    return ((),) * rules.count**2 if rules.network is Network.FIFO else 0


def _last_state(rules: Rules, steps: Sequence[Step]) -> GlobalState:
    world = rules.first()
    for step in steps:
        world = rules.after(world, step)
    return world


def _end_of(rules: Rules, steps: Sequence[Step]) -> Failure:
    """Return the violation that the last of ``steps`` causes."""
    try:
        _last_state(rules, steps)
    except ViolationFound as error:
        return Failure(str(error), error.kind, list(steps))
    raise AssertionError("the random execution and the rules differ")
