"""Checks each kind of property of a specification with a search of its own.

Safety comes first, because its violations are the most specific. ``sometimes`` is the search for a violation of the
invariant "the predicate is false". ``eventually`` is checked by :mod:`gostore.explore.liveness`.
"""

from __future__ import annotations

import copy
import math
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from gostore.check.deliveries import is_delivery_check
from gostore.check.initial_value import FROM_HISTORY
from gostore.check.predicates import (
    EVENTUALLY,
    EVENTUALLY_ALWAYS,
    Predicate,
    argument_of,
    functions_in,
    name_of,
    reads_messages,
    satisfies,
    subject_of,
)
from gostore.check.witnesses import describe_witness
from gostore.explore.confirmation import confirm, confirm_witness
from gostore.explore.findings import Counterexample, FailureKind, Findings, Violation
from gostore.explore.interrupts import INTERRUPTED
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.stop_states import LivenessSearch
from gostore.explore.liveness.timed_model import TimedFairModel
from gostore.explore.liveness.trace_verdict import timed_stall
from gostore.explore.model.approximations import Cause, UnfinishedStart
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.model.observations import Observations
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search.timed_search import TimedSearch
from gostore.explore.search_config import Setup
from gostore.explore.second_opinion import repeat_simulation, with_second_opinion
from gostore.explore.timer_levels import with_more_timers
from gostore.explore.timing.choice import NO_PAUSES
from gostore.explore.timing.concrete_trace import exact_counterexamples
from gostore.explore.timing.continuous_time import ContinuousTime
from gostore.explore.timing.ticks import describe_seconds
from gostore.explore.twin_conflicts import describe_idle_twins
from gostore.explore.vacuity import NO_EXCEPTION, PRUNED_START
from gostore.explore.walk import state_after

TIME_SHARE: Final = 2 / 3
"""The share of the remaining time that a search may use while other properties wait for theirs."""

SANDBOXED_CLOCK: Final = "the class reads its clock in another process, where readings cannot be symbolic"

UNCONFIRMED_STALL: Final = "it stays false in an execution over ranges of times, but in no simulation with exact ones"

UNFINISHED_START: Final = "the fault-free executions had not all been checked"

ALLOWANCE_USED: Final = "the search reached its allowance for more timers"

NO_SYMMETRY: Final = "Symmetry reduction was not used, because a property reads the requests and deliveries."

SafetySearch = Callable[[Setup, SearchLimits], Findings]
"""Searches exhaustively for a violation of the check and the invariants of a configuration."""

NewLimits = Callable[[], SearchLimits]
"""Returns limits that have counted nothing yet, for each attempt of a search; see :meth:`Setup.settled`."""


def check_properties(
    config: Setup, search: SafetySearch, end_s: float, limits_until: Callable[[float], SearchLimits]
) -> Iterator[Findings]:
    """Check the properties of ``config`` exhaustively, up to the first violation. They share the time to ``end_s``."""
    remark = ""
    if config.spec.symmetric and config.spec.reads_records:
        config = replace(config, spec=config.spec.replace(symmetric=None))
        remark = NO_SYMMETRY
    spec = config.spec
    parts = [partial(_check_safety, config, searched, search) for searched in _safety_configs(config)]
    parts += [partial(_check_reachability, config, search, predicate) for predicate in functions_in(spec.sometimes)]
    parts += [partial(_check_liveness, config, goal) for goal in spec.goals]
    for part in parts:
        now_s = time.monotonic()
        findings = part(partial(limits_until, end_s if part is parts[-1] else now_s + (end_s - now_s) * TIME_SHARE))
        yield findings.with_remark(remark if part is parts[0] else "")
        if findings.violation is not None or findings.stopped == INTERRUPTED:
            return
        if part is parts[0] and not findings.approximations and _check_hides_ties(config):
            alone = next(_safety_configs(_without_check(config)))
            parts.insert(1, partial(_check_safety, config, alone, search))


def _check_hides_ties(config: Setup) -> bool:
    """Return whether the invariants need a search of their own, in which more clock readings can be equal.

    The check of a history lets each request be strictly later than all earlier replies, even those to other clients.
    """
    spec = config.spec
    has_both = spec.check is not None and len(spec.invariants) > len(spec.message_invariants)
    is_symbolic = config.parts.clock and not spec.has_ticks
    return has_both and is_symbolic and not is_delivery_check(spec.check) and len(config.asks) > 1


def _safety_configs(config: Setup) -> Iterator[Setup]:
    """Yield the configuration of each search for a violation of safety."""
    spec = config.spec
    of_nodes = [function for function in spec.invariants if function not in spec.message_invariants]
    if spec.check is not None or of_nodes or not spec.has_property:
        yield replace(config, spec=spec.replace(always=of_nodes)) if spec.message_invariants else config
    if spec.message_invariants:  # their search has steps that lose messages, after which a request may wait for ever
        yield _without_check(config, always=spec.message_invariants)


def simulate_properties(config: Setup, seed: int, limits: NewLimits) -> Iterator[Findings]:
    """Repeat the simulation ``seed`` that follows each search of ``config``, up to the first violation."""
    runs: list[tuple[Setup, Setup, Predicate | None]] = [(config, one, None) for one in _safety_configs(config)]
    for goal in config.spec.goals:
        whole = with_goal(config, goal)
        runs.append((whole, _without_check(whole, always=None), goal))
    for whole, searched, predicate in runs or [(config, config, None)]:
        findings = repeat_simulation(searched, predicate, seed, limits())
        findings = whole.settled(partial(confirm, whole, findings))
        yield findings
        if findings.violation is not None or findings.stopped:
            return


def with_all_id_orders(
    config: Setup, first: list[Findings], check: Callable[[Setup], Iterator[Findings]]
) -> list[Findings]:
    """Return the findings ``first`` of ``config``, or better ones from a ``check`` with every order of its IDs."""
    best = first
    while orders := config.parts.id_orders.widened():  # The ranks grow in each round, and have a maximum.
        if best[-1].violation or any(part.stopped for part in best) or not any(part.approximations for part in best):
            break
        parts = copy.deepcopy(config.parts)
        parts.id_orders = orders
        config = replace(config, parts=parts, observed=Observations())
        found = list(check(config))
        if found[-1].violation is None and any(part.stopped for part in found):
            break  # The earlier findings name the line that orders the IDs.
        best = found
    return best


def with_predicate(config: Setup, argument: str, predicate: Predicate) -> Setup:
    """Return ``config`` with ``predicate`` as its only function for ``argument``."""
    return replace(config, spec=config.spec.replace(**{argument: predicate}))


def with_goal(config: Setup, goal: Predicate) -> Setup:
    """Return ``config`` with ``goal`` as its only liveness property."""
    fields = {EVENTUALLY: None, EVENTUALLY_ALWAYS: None, argument_of(goal): goal}
    return replace(config, spec=config.spec.replace(**fields))


def with_covered_time(findings: Findings, search: TimedSearch) -> Findings:
    """Return ``findings`` with the time that the bounds of a complete search in continuous time cover."""
    if not isinstance(search.rules.timing, ContinuousTime):
        return findings
    if search.covered_s == math.inf:
        return findings.with_remark("The bounds cover any length of time.")
    remark = f"The bounds cover the first {describe_seconds(search.covered_s)}; then the timeouts may be used up."
    return replace(findings, bounds={**findings.bounds, "time_s": search.covered_s}).with_remark(remark)


class WatchedPredicate:
    """A user's predicate that notes whether it has ever returned anything but None, as an invariant rarely does."""

    def __init__(self, argument: str, predicate: Predicate) -> None:
        self.__name__ = name_of(predicate)
        self.subject = subject_of(argument, predicate)
        self.given_as = argument
        self.__wrapped__ = self._predicate = predicate
        self._is_always_none = True

    def watch_ids(self, config: Setup) -> None:
        """Let the search of ``config`` that is about to begin record how the predicate depends on unique IDs."""
        self._predicate = config.watched(self.__wrapped__)

    def __call__(self, nodes: Mapping[str, Any], messages: Any = None) -> object:
        result = self._predicate(nodes) if messages is None else self._predicate(nodes, messages)
        self._is_always_none &= result is None
        return result

    def hint(self, config: Setup) -> str:
        """Return a sentence about a likely mistake that keeps the predicate false, or ""."""
        if config.peek is not None and not config.observed.peek_answered:
            return f"No node ever answered peek={config.peek!r} with a value."
        if missing := describe_witness(self):
            return missing
        if self._is_always_none:
            return (
                "The predicate always returned None: unlike an invariant, it must return True if its condition holds."
            )
        return ""


def _without_check(config: Setup, **fields: Any) -> Setup:
    """Return ``config`` without the monitor of its check, whose states would multiply those of another search."""
    spec = config.spec.replace(check=None, consistency=None, initial=FROM_HISTORY, kinds=None, **fields)
    return replace(config, spec=spec, observed=Observations())


def _check_safety(config: Setup, searched: Setup, search: SafetySearch, limits: NewLimits) -> Findings:
    return confirm(config, searched.settled_with_needed_records(lambda: search(searched, limits())))


def _check_reachability(config: Setup, search: SafetySearch, function: Predicate, limits: NewLimits) -> Findings:
    config = with_predicate(config, "sometimes", function)
    predicate = WatchedPredicate("sometimes", function)

    def is_false_with(nodes: Mapping[str, Any], messages: Any) -> str | None:
        return "the predicate is true" if satisfies("sometimes", predicate, nodes, config.names, messages) else None

    def is_false(nodes: Mapping[str, Any]) -> str | None:
        return is_false_with(nodes, None)

    invariant = is_false_with if reads_messages(function) else is_false
    negation = replace(_without_check(config, always=invariant), seeks_witness=True)

    def attempt() -> Findings:
        predicate.watch_ids(negation)
        return search(negation, limits())

    searched = negation.settled_with_needed_records(attempt)
    findings = replace(searched, properties=(predicate.__name__,), approximations=(), unanswered="")
    if findings.counterexample is not None:
        rules, failure = findings.counterexample
        if failure.kind != "always":
            return confirm(config, findings)
        return confirm_witness(config, replace(findings, counterexample=None), rules, failure)
    unreached = f"{predicate.subject} is true in no state"
    if findings.stopped:
        findings = findings.cut_off(findings.stopped, "witness")
        return findings.with_approximation(Cause.VACUOUS, f"{unreached} that was searched")
    # A scenario that puts no invariant to the test still shows that a state is unreachable.
    doubts = [
        entry for entry in searched.approximations if entry.cause is not Cause.VACUOUS or entry.text == PRUNED_START
    ]
    for cause, text in doubts:
        findings = findings.with_approximation(cause, f"{unreached}, but {text}")
    if doubts:
        return findings
    text = f"{unreached} within the bounds"
    hint = predicate.hint(negation)
    return replace(findings, violation=Violation(FailureKind.UNREACHABLE, predicate.__name__, text, hint=hint))


def _check_liveness(config: Setup, function: Predicate, limits: NewLimits) -> Findings:
    config = with_goal(config, function)
    predicate = WatchedPredicate(argument_of(function), function)
    derived = _without_check(config, always=None)

    def search(searched: Setup, allowance: float) -> Findings:
        found = searched.settled_with_needed_records(lambda: _search_liveness(searched, predicate, limits(), allowance))
        return confirm(config, found)

    def search_level(level: Setup, allowance: float) -> Findings:
        # Drifting timers shift against each other for many periods before a zone repeats. Perfect clocks are one of
        # the cases, and show most cycles at once.
        findings = search(_without_check(level, clock_drift=0), allowance) if level.spec.clock_drift else Findings()
        return findings if findings.violation is not None or findings.stopped else search(level, allowance)

    derived, findings = with_more_timers(derived, search_level(derived, math.inf), search_level)
    if findings.violation is None and not findings.approximations:
        findings = confirm(config, with_second_opinion(derived, findings, limits(), predicate))
    if findings.violation is None or findings.violation.kind is not FailureKind.LIVENESS:
        return findings
    return replace(findings, violation=findings.violation._replace(hint=predicate.hint(derived)))


def _search_liveness(config: Setup, predicate: WatchedPredicate, limits: SearchLimits, allowance: float) -> Findings:
    spec = config.spec
    predicate.watch_ids(config)
    rules = config.search_rules(Budget(spec.timer_budget, spec.crash_budget))
    if spec.is_timed and not isinstance(rules.timing, ContinuousTime):
        return Findings().with_approximation(Cause.CLOCK, describe_undecided(predicate, SANDBOXED_CLOCK))
    model = (TimedFairModel if spec.is_timed else FairModel)(rules, predicate)
    search = LivenessSearch(model, predicate.subject, limits, fair_draws=spec.fair_draws)
    found = None
    with limits.applied():
        found = search.run(allowance)
        if not (found or search.covered or search.undecided):
            limits.stopped = ALLOWANCE_USED
    if found is not None and isinstance(model, TimedFairModel):
        found = _with_exact_times(config, model, predicate, found)
        search.cycles.undecided = "" if found else UNCONFIRMED_STALL
    findings = Findings(
        (predicate.__name__, NO_EXCEPTION),
        limits.states,
        seen={"completed_requests": len(config.observed.completed)},
        uses_timers=rules.nodes.has_timers,
        approximations=tuple(config.observed.approximations),
        remedies=tuple(config.observed.approximations.remedies),
        remarks=(f"{NO_PAUSES} {rules.timing}",) if spec.is_timed else (),
    )
    if found is not None:  # a reply that is missing because of an exception says nothing about the predicate
        is_void = found[1].kind == "eventually" and config.observed.peek_error
        return findings if is_void else replace(findings, counterexample=found)
    if limits.stopped and allowance < math.inf and not search.undecided:
        return findings.cut_off(limits.stopped)  # The previous level stands.
    if config.spec.symmetric_groups:
        findings = findings.with_remark("Symmetry reduction was not used for the liveness check (eventually=).")
    reached = search.searches[0]
    if search.covered and not search.undecided and spec.has_default_timers and rules.nodes.has_timers:
        findings = replace(findings, size=search.size)
    if search.covered and isinstance(reached, TimedSearch) and (spec.has_default_timers or not search.is_tested):
        findings = findings.with_approximation(Cause.CLOCK, reached.describe_stopped_time(compares=True))
    if undecided := _why_undecided(search, limits.stopped):
        text = describe_undecided(predicate, undecided)
        is_unfinished = limits.stopped and not search.undecided
        findings = findings.with_approximation(Cause.UNDECIDED, UnfinishedStart(text) if is_unfinished else text)
    if undecided and search.covered == Network.ONCE:  # The reason speaks of the states within this bound.
        findings = replace(findings, bounds={**findings.bounds, "duplicates": DOUBLES})
    if undecided or limits.stopped:
        level = max((one.level for one in search.searches), default=0)
        findings = replace(findings, seen={**findings.seen, "complete_fault_levels": level})
        is_cut_off = limits.stopped == INTERRUPTED or not undecided
        return findings.cut_off(limits.stopped) if is_cut_off else findings
    findings = findings.with_approximation(Cause.VACUOUS, describe_idle_twins(config, rules))
    if isinstance(reached, TimedSearch):
        findings = with_covered_time(findings, reached)
    claim = "becomes true and stays true" if model.must_last else "becomes true"
    remark = f"Once faults stop, {predicate.subject} {claim} in every fair execution."
    return replace(findings, covered=Network(search.covered)).with_remark("" if findings.approximations else remark)


def _with_exact_times(
    config: Setup, model: TimedFairModel, predicate: WatchedPredicate, found: Counterexample
) -> Counterexample | None:
    """Return a counterexample over zones with exact times, if a simulation that continues it avoids the goal too."""
    rules, failure = found
    if failure.kind != "eventually":
        return next(exact_counterexamples(config, rules, failure), None)
    last = state_after(rules, failure.steps)
    endings = [()] if model.pending(model.state_of(last)) else model.false_endings(last)
    for exact_rules, exact in exact_counterexamples(config, rules, failure, endings):
        if exact.kind != "eventually":
            return exact_rules, exact
        if stall := timed_stall(
            FairModel(exact_rules, predicate), state_after(exact_rules, exact.steps), len(exact.steps)
        ):
            return exact_rules, Failure(stall.describe(predicate.subject), exact.kind, exact.steps)
    return None


def describe_undecided(goal: Predicate, cause: str) -> str:
    """Return the approximation for a predicate of ``eventually`` that was neither proved nor refuted."""
    name = "" if name_of(goal) == "<lambda>" else f" {name_of(goal)}"
    return f"the liveness property{name} could not be decided: {cause}"


def _why_undecided(search: LivenessSearch, stopped: str) -> str:
    if search.undecided:
        return search.undecided
    if stopped:
        return "" if search.has_passed_start else f"{UNFINISHED_START} when {stopped}"
    if search.is_tested:
        return ""
    return "the predicate is true in every state within the bounds (a vacuous check); allow more timers, or use always="
