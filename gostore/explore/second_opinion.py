"""Tests a search that has found no violation against a few seeded simulations of the same scenario.

The simulations keep the specification's assumptions about channels, crashes and time, but let any number of timers
expire. They load the classes anew, and share no reduction, symbol or zone with the search.
"""

from __future__ import annotations

import copy
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from itertools import islice
from random import Random
from typing import Final, NamedTuple

from gostore.check.predicates import Predicate, subject_of
from gostore.check.specification import TIMERS_MAX
from gostore.core.errors import PolicyError
from gostore.core.plural import plural
from gostore.explore.diagnosis.shortening import shrink_counterexample
from gostore.explore.findings import Findings
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.trace_verdict import Stall
from gostore.explore.model.approximations import Cause, Remedy
from gostore.explore.model.fixed_random import EXACT
from gostore.explore.model.global_state import Budget, Rules, Step, ViolationFound
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.model.observations import Observations
from gostore.explore.model.step import StepKind
from gostore.explore.sampling.simulation import SeededRuns, SimulatedRun
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.timing.running_clocks import needs_stopped_clocks
from gostore.explore.walk import Walk

RUN_STEPS: Final = 150
"""The length of one simulation. It is twice as long if waits are steps too."""

SHORTENING_STEPS: Final = 3_000

LARGE_STATES: Final = 10_000
"""A search that a limit has stopped after so many states gets the simulations too, which may reach deeper."""

GRACE_S: Final = 1.0
"""The time that the simulations get even if the search has used up its own."""

FALLBACK_RUNS: Final = 500
FALLBACK_STEPS: Final = 10_000
"""The runs, and their steps in all, that look for a violation if the search could not follow a clock reading."""


class _FailedRun(NamedTuple):
    """A simulation that has ended in ``failure``, with the number of timeouts that each node has had."""

    seed: int
    rules: Rules
    failure: Failure
    timeouts: Counter[str]


def with_second_opinion(
    config: Setup, findings: Findings, limits: SearchLimits, goal: Predicate | None = None
) -> Findings:
    """Return the ``findings`` of a search of ``config``, corrected by its simulations.

    ``goal`` is the predicate of a search for ``eventually``. A simulation violates it only by ending without it.
    """
    runs = config.simulations
    spec = config.spec
    is_unsure = spec.is_timed and any(cause is Cause.CLOCK for cause, _ in findings.approximations)
    is_large = findings.stopped and findings.states >= LARGE_STATES
    if not runs or findings.counterexample or limits.is_aborted:
        return findings
    if findings.approximations and not (is_unsure or is_large):
        return findings
    limits.end_s = max(limits.end_s, time.monotonic() + GRACE_S)
    observed = Observations(learners=set(config.observed.learners), conflicts_last=config.observed.conflicts_last)
    own = replace(config, spec=spec.replace(timers=TIMERS_MAX), parts=copy.deepcopy(config.parts), observed=observed)
    simulations = _Simulations(own, config, goal, limits)
    with limits.applied():
        own.settled(lambda: simulations.run(runs, FALLBACK_RUNS if is_unsure else 0))
    findings = replace(findings, seen={**findings.seen, "simulations": simulations.count})
    if simulations.unevaluated:
        findings = findings.with_remark(f"Note: a simulation ended beyond the bounds with {simulations.unevaluated}.")
    if (failed := simulations.failed) is None:
        return findings
    if simulations.is_within_bounds(failed.timeouts):
        return replace(findings, counterexample=(failed.rules, failed.failure))
    needed, claim = failed.timeouts.total(), failed.failure.what.partition("\n")[0]
    text = f"a simulation (seed {failed.seed}) fails after {plural(needed, 'timeout')}, beyond the bounds ({claim})"
    findings = replace(findings, seen={**findings.seen, "timeouts_of_failed_simulation": needed})
    if not spec.has_default_timers:
        return findings.with_remark(f"Note: {text}; timers={needed} includes it.")
    remedy = Remedy({"timers": needed}, "to include that execution")
    return replace(findings, remedies=(remedy, *findings.remedies)).with_approximation(Cause.SIMULATION, text)


class _Simulations:
    """Runs the configuration ``own``, which is ``searched`` without a bound on timers.

    ``failed`` is a failure within the bounds, or else the first one beyond them.
    """

    def __init__(self, own: Setup, searched: Setup, goal: Predicate | None, limits: SearchLimits) -> None:
        self.count = 0
        self.unevaluated = ""
        """An error that has ended a simulation beyond the bounds, or ""."""
        self.failed: _FailedRun | None = None
        self._own, self._searched, self._goal, self._limits = own, searched, goal, limits
        self._budget = Budget(searched.spec.timer_budget, searched.spec.crashes)

    def is_within_bounds(self, timeouts: Counter[str]) -> bool:
        by_node = self._searched.spec.timers_by_node
        return timeouts.total() <= self._budget.timers and (by_node is None or timeouts <= Counter(by_node))

    def run(self, runs: int, further_runs: int) -> None:
        network = Network.of(self._own.channels)
        bounded = self._budget._replace(doubles=DOUBLES * network.is_lossy)
        rules = self._own.rules(network, bounded, EXACT)
        # An unreachable state is a claim about the bounds alone.
        longer = rules if self._searched.seeks_witness else rules.again(network, bounded._replace(timers=TIMERS_MAX))
        first, further, steps = SeededRuns(longer), SeededRuns(rules), 0
        for seed in range(runs + further_runs):
            if seed >= runs and steps > FALLBACK_STEPS:
                return
            run = (first if seed < runs else further).next_run(Random(seed))
            failure = self._failure_of(longer, run)
            self.count, steps = seed + 1, steps + len(run.steps)
            if failure is not None and self._keep(seed, longer, failure):
                return

    def _failure_of(self, rules: Rules, run: SimulatedRun) -> Failure | None:
        try:
            for state in islice(run.states(), RUN_STEPS * (1 + self._own.spec.is_timed)):
                self._limits.check_time()
                if violation := violation_in(rules, self._own.invariants, state):
                    return Failure(violation, "always", run.steps)
            return self._failure_at_end(rules, run) if run.is_idle else None
        except ViolationFound as error:
            return Failure(str(error), error.kind, run.steps)
        except (PolicyError, LookupError, ArithmeticError, AttributeError, TypeError, ValueError) as error:
            # A property need only be defined, and a state need only be copyable, within the bounds.
            if self.is_within_bounds(_timeouts_in(rules, run.steps)):
                raise
            self.unevaluated = f"{type(error).__name__}: {error}"
        return None

    def _failure_at_end(self, rules: Rules, run: SimulatedRun) -> Failure | None:
        if self._goal is not None and FairModel(rules, self._goal).stays_false(run.state.nodes):
            text = Stall(len(run.steps), 0).describe(subject_of("eventually", self._goal))
            return Failure(text, "eventually", run.steps)
        if run.is_calm and rules.checks_end and rules.is_stuck(run.state):
            return Failure(rules.clients.at_end(run.state.clients), "waits", run.steps)
        return None

    def _keep(self, seed: int, rules: Rules, failure: Failure) -> bool:
        """Record a failure if it is the most useful so far, and return whether it is within the bounds."""
        if self.failed is not None and not self.is_within_bounds(_timeouts_in(rules, failure.steps)):
            return False
        if failure.kind != "eventually":
            failure = shrink_counterexample(rules, failure, self._own.invariants, SHORTENING_STEPS)
        timeouts = _timeouts_in(rules, failure.steps)
        is_within = self.is_within_bounds(timeouts)
        if needs_stopped_clocks(self._own, rules, failure) or (self._searched.seeks_witness and not is_within):
            return False
        self.failed = _FailedRun(seed, rules, failure, timeouts)
        return is_within


def _timeouts_in(rules: Rules, steps: Sequence[Step]) -> Counter[str]:
    """Count the expiries that use the budget, by node. The last step is not taken, since it may raise an error."""
    walk, timeouts = Walk(rules), Counter[str]()
    for step in islice(walk.along(steps), len(steps)):
        if step.kind == StepKind.TIMER and not rules.nodes.states[walk.state.nodes[step.node]].is_instant(step.what):
            timeouts[rules.nodes.names[step.node]] += 1
    return timeouts
