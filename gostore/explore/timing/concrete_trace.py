"""Turns a counterexample over zones into one with exact times, which a simulation can replay.

Zones may contain times that are impossible, so the constraints of all steps are solved together as a linear program.
Its unknowns are the real time before each step, what each clock gains on its slowest rate meanwhile, and the random
durations. The steps are then taken again with plain numbers, and count only if they end in the same violation.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from fractions import Fraction
from itertools import count
from typing import Final, NamedTuple

from gostore.core.errors import BadRequest
from gostore.explore.findings import Counterexample, Findings
from gostore.explore.model.approximations import Cause
from gostore.explore.model.fixed_random import EXACT, Draws
from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound, opening_of
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.state_checker import invariant_test, violation_in
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.timing.constraints import (
    CONSTANT,
    NANOSECONDS,
    ORIGIN,
    Constraint,
    Rational,
    TimeVariable,
    VariableKind,
    add_scaled,
    present_of,
    solve,
)
from gostore.explore.timing.continuous_time import ContinuousTime, Guards
from gostore.explore.timing.exact_time import TOLERANCE_S, ExactTime
from gostore.explore.timing.readings import JitteredTime, exact
from gostore.explore.timing.symbolic_nodes import NO_USE, SymbolicTransitions
from gostore.explore.timing.zones import ZoneUpdate
from gostore.explore.walk import TokenStep, Walk

Row = dict[int, Rational]
"""A linear function of the unknowns."""


class _Margins(NamedTuple):
    """The seconds by which strict constraints and the other comparisons must hold, and by which timers may be late."""

    strict_s: Fraction
    comparison_s: Fraction = Fraction(0)
    timer_s: Fraction = Fraction(0)


_EXACT: Final = _Margins(Fraction(1, 2**32))

_ATTEMPTS: Final = (
    _Margins(Fraction(1, 1_000), Fraction(1, 1_000)),
    _Margins(Fraction(1, 1_024)),
    _Margins(Fraction(1, 2**21), Fraction(1, 2**21), Fraction(TOLERANCE_S) / 2),
    _EXACT,
)
"""Rounding can tip a comparison that holds exactly. Margins and powers of two avoid that where they are possible."""

_LATE: Final = _Margins(Fraction(1, 2**21), timer_s=Fraction(TOLERANCE_S) / 2)
"""The margins for an execution in which a timer fires just after its deadline."""


class _Moment(NamedTuple):
    """A step, or the end of the execution if that is None, with the value of each variable at that time."""

    step: TokenStep | None
    outcome: Outcome | None
    now: Row
    values: dict[TimeVariable, Row]


def with_exact_times(config: Setup, findings: Findings) -> Findings:
    """Return ``findings`` with exact times in their counterexample, or with an approximation in its place."""
    if findings.counterexample is None:
        return findings
    rules, failure = findings.counterexample
    timing = rules.timing
    if not isinstance(timing, ContinuousTime) or not timing.follows_messages:
        return findings
    is_guess = failure.kind == "waits" and isinstance(rules.nodes, SymbolicTransitions) and rules.nodes.has_guessed
    found = None if is_guess else next(exact_counterexamples(config, rules, failure), None)
    if found is not None:
        return replace(findings, counterexample=found)
    findings = replace(findings, counterexample=None, covered=None)
    if any(cause is Cause.CLOCK for cause, _ in findings.approximations):
        return findings
    claim = " ".join(failure.what.split())
    cause = timing.inexact and f", because the use of clock readings{timing.inexact} is modelled only roughly"
    return findings.with_approximation(Cause.CLOCK, f"no exact times reproduce a suspected violation ({claim}){cause}")


def exact_counterexamples(
    config: Setup, rules: Rules, failure: Failure, endings: Iterable[Guards] = ((),)
) -> Iterator[Counterexample]:
    """Yield executions with exact times that take the steps of ``failure``, and end under one of the ``endings``."""
    exact_rules = config.rules(rules.network, rules.budget, EXACT)
    if not failure.steps or failure.steps[-1].kind == StepKind.START:
        try:
            exact_rules.started(failure.steps)
        except ViolationFound as error:
            yield exact_rules, Failure(str(error), error.kind, failure.steps)
        if failure.kind in ("failed", "check"):
            return
    program = _LinearProgram(rules, failure.steps)
    if failure.kind == "always":
        cases = program.timing.cases(program.last.time, *invariant_test(rules, config.invariants, program.last))
        endings = [guards for guards, violation in cases if violation]
    for ending in endings:
        attempts = _ATTEMPTS if program.solution(ending, _EXACT) is not None else ()
        for margins in (*attempts, _LATE) if program.has_late_timer else attempts:
            solution = program.solution(ending, margins)
            if solution is not None and (found := _execute(config, exact_rules, failure, program, solution)):
                yield exact_rules, found


class _LinearProgram:
    """The constraints on the times of ``steps``. ``last`` is the last global state that they reach."""

    def __init__(self, rules: Rules, steps: Sequence[Step]) -> None:
        assert isinstance(rules.timing, ContinuousTime)
        self.timing = timing = rules.timing
        self.rules = rules
        self.opening = [step for step in steps if step.kind == StepKind.START]
        self.first_starts = rules.first_starts()
        self.moments: list[_Moment] = []
        self.has_late_timer = False
        self._drift = exact(timing.zones.drift)
        self._presents = list(map(present_of, range(rules.count)))
        self._unknowns = count(len(steps) + 1)  # the first ones are the real durations
        self._real: dict[TimeVariable, Row] = {variable: {} for variable in (ORIGIN, *self._presents)}
        self._values = dict(self._real)
        self._rates: list[Row] = []
        self._rows: list[tuple[Row, Constraint]] = []
        walk = Walk(rules)
        for step in self.opening:
            self.first_starts[step.node] = rules.outcome(walk.state, step)
            walk.take(step)
        self.first_values = self._apply(timing.first_update(rules, *rules.started(self.opening)))
        for step in steps[len(self.opening) :]:
            self._take(walk, step)
        self.last: GlobalState = walk.state
        self._pass_time()
        self.moments.append(_Moment(None, None, self._real[self._presents[0]], self._values))

    def _take(self, walk: Walk, step: Step) -> None:
        rules = walk.rules
        before = walk.state
        encoded = walk.encode(step)
        self._pass_time()
        exact_step = step
        if step.clock is not None and step.clock.is_late:  # Its comparisons must hold for the real reading.
            self.has_late_timer = True
            exact_step = step._replace(clock=step.clock._replace(is_late=False))
        try:
            walk.take(step)
            update = self.timing.update(rules, before, exact_step, walk.state)
        except ViolationFound:
            update = ZoneUpdate(tuple(self.timing.conditions(rules, before, exact_step)), ())
        values = self._apply(update)
        self.moments.append(_Moment(encoded, rules.outcome(before, step), self._real[self._presents[0]], values))

    def _pass_time(self) -> None:
        duration = len(self.moments)
        for present in self._presents:
            self._real[present] = {**self._real[present], duration: 1}
            self._values[present] = {**self._values[present], duration: 1 - self._drift}
            if self._drift:
                gain = next(self._unknowns)
                self._values[present][gain] = 1
                self._rates.append({duration: 2 * self._drift, gain: -1})

    def _apply(self, update: ZoneUpdate) -> dict[TimeVariable, Row]:
        """Add the constraints of a step, and return the values of the variables during it."""
        sources = {variable: variable for variable in (ORIGIN, *self._presents)} | dict(update.sources)
        ended = [variable for variable in self._values if variable not in sources.values()]
        self._rows += map(self._row_of, (*update.constraints, *self.timing.zones.time_limits(ended)))
        during = self._values
        self._values = {variable: during[source] for variable, source in sources.items()}
        self._real = {variable: self._real[source] for variable, source in sources.items() if source in self._real}
        return during

    def _row_of(self, constraint: Constraint) -> tuple[Row, Constraint]:
        values = self._real if constraint.is_real else self._values
        row: Row = {CONSTANT: Fraction(constraint.bound_ns, NANOSECONDS)}
        for variable, factor in constraint.terms:
            if variable not in values:  # Unknowns are not negative, so a free variable is a difference of two.
                values[variable] = {next(self._unknowns): 1, next(self._unknowns): -1}
            add_scaled(row, values[variable].items(), -factor)
        return row, constraint

    def solution(self, ending: Guards, margins: _Margins) -> list[Rational] | None:
        """Return values of the unknowns with which the constraints ``ending`` hold after the last step, or None."""
        rows = list(self._rates)
        final = map(self._row_of, (*ending, *self.timing.zones.time_limits(self._values)))
        for row, constraint in (*self._rows, *final):
            rows.append({**row, CONSTANT: row.get(CONSTANT, 0) - _margin_of(constraint, margins)})
        return solve(rows, next(self._unknowns))


def _margin_of(constraint: Constraint, margins: _Margins) -> Rational:
    kinds = {variable.kind for variable, _ in constraint.terms}
    if constraint.is_strict:
        return margins.strict_s
    if VariableKind.DEADLINE in kinds:
        is_overdue_bound = any(one.kind is VariableKind.DEADLINE and factor < 0 for one, factor in constraint.terms)
        return -margins.timer_s if is_overdue_bound else 0  # a timer is never early
    return 0 if VariableKind.NEW_DEADLINE in kinds or constraint.is_real else margins.comparison_s


def _value_of(row: Row, solution: Sequence[Rational]) -> float:
    return float(sum(factor * solution[unknown] for unknown, factor in row.items()))


def _random_times(rules: Rules, outcome: Outcome) -> Iterator[JitteredTime]:
    """Yield the deadlines and the readings that the draws of a callback decide."""
    use = outcome.clock or NO_USE
    state = rules.nodes.states[outcome.state]
    for index, (name, _) in enumerate(state.timers):
        if (jitter := dict(use.random_timers).get(name)) is not None:
            deadline = TimeVariable(VariableKind.NEW_DEADLINE, state.node, index)
            yield JitteredTime(deadline, present_of(state.node), 1, jitter)
    yield from use.jittered


def _draws_of(rules: Rules, outcome: Outcome, values: dict[TimeVariable, Row], solution: Sequence[Rational]) -> Draws:
    """Return the draws of ``outcome``, with those that give its random times their solved values."""
    draws = list(outcome.draws)
    for one in _random_times(rules, outcome):
        if one.variable in values:
            offset_s = _value_of(values[one.variable], solution) - _value_of(values[one.base], solution)
            draws[one.jitter.position] = one.draw_for(offset_s)
    return tuple(draws)


def _exact_steps(walk: Walk, program: _LinearProgram, solution: Sequence[Rational]) -> Iterator[Step]:
    """Yield the steps and waits of a solution. The caller takes each with ``walk`` before it asks for the next."""
    rules = walk.rules
    starts = {step.node: step for step in program.opening}
    for node, outcome in enumerate(program.first_starts):
        if (draws := _draws_of(program.rules, outcome, program.first_values, solution)) != rules.nodes.start(
            node
        ).draws:
            starts[node] = starts.get(node, Step(StepKind.START, node))._replace(draws=draws)
    yield from opening_of(starts.values())
    first_clocks_s = walk.state.time.clocks_s
    for encoded, ran, now, values in program.moments:
        if (now_s := _value_of(now, solution)) > walk.state.time.now_s:
            clocks_s = [at + _value_of(values[present_of(node)], solution) for node, at in enumerate(first_clocks_s)]
            yield Step(StepKind.WAIT, 0, (now_s, *clocks_s))
        if encoded is not None and ran is not None:
            step = walk.step_of(encoded)._replace(draws=())
            draws = _draws_of(program.rules, ran, values, solution)
            yield step if draws == rules.outcome(walk.state, step).draws else step._replace(draws=draws)


def _execute(
    config: Setup, rules: Rules, failure: Failure, program: _LinearProgram, solution: Sequence[Rational]
) -> Failure | None:
    """Take the steps of a solution with plain numbers, and return the violation in which they end, if any."""
    assert isinstance(rules.timing, ExactTime)
    walk = Walk(rules)
    steps = list[Step]()
    try:
        for step in _exact_steps(walk, program, solution):
            if not _is_possible(rules, walk.state, step) or not rules.timing.is_punctual(walk.state, step):
                return None
            steps.append(step)
            walk.take(step)
    except ViolationFound as error:
        return Failure(str(error), error.kind, steps)
    except BadRequest:  # a message or a timer does not exist
        return None
    what = ""
    if failure.kind == "always":
        what = violation_in(rules, config.invariants, walk.state)
    elif failure.kind in ("waits", "eventually") and _have_same_shape(rules, walk.state, program):
        what = failure.what
    return Failure(what, failure.kind, steps) if what else None


def _is_possible(rules: Rules, state: GlobalState, step: Step) -> bool:
    if step.kind == StepKind.REQUEST and step.what not in rules.clients.can_ask(state.clients):
        return False
    arriving = [number for number in rules.in_flight(state) if rules.nodes.messages[number].to == step.node]
    if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE, StepKind.LOSE) and step.what not in arriving:
        return False
    return abs(step.cut) <= len(rules.outcome(state, step).cuts)


def _have_same_shape(rules: Rules, state: GlobalState, program: _LinearProgram) -> bool:
    """Return whether the exact execution ends with as many timers and messages as the one over zones."""
    timers = sum(variable.kind is VariableKind.DEADLINE for variable in program.last.time.variables)
    return len(state.time.deadlines) == timers and len(rules.in_flight(state)) == len(
        program.rules.in_flight(program.last)
    )
