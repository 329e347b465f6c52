"""Continuous time for exhaustive searches: the ``time`` of a global state is a zone.

The zone has a variable for each pending timer, for each clock reading that a node, a disk or a message holds and, with
``max_delay_s``, for each message in flight. It includes all that the passing of time makes of it, so time needs no step
of its own. A step is enabled if some time in the zone satisfies its constraints.

A timer expires exactly at its deadline, but a real one is a little late. So if its callback makes a comparison that the
least delay would change, such as ``now - heard > PATIENCE``, the step has a second branch in which the reading is later
by an infinitesimal amount. That changes only which comparisons are strict, so no delay accumulates in the zones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple, TypeVar

from gostore.check.specification import Specification
from gostore.explore.model.approximations import Cause
from gostore.explore.model.durations import longest, shortest
from gostore.explore.model.global_state import GlobalState, Rules, Step, Timing
from gostore.explore.model.object_states import CLOCK, HiddenStateFound
from gostore.explore.model.observations import TimeScales
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event, NodeTransitions, Outcome
from gostore.explore.timing.constraints import (
    NANOSECONDS,
    ORIGIN,
    Constraint,
    Rational,
    TimeVariable,
    VariableKind,
    add_scaled,
    at_most,
    between,
    present_of,
)
from gostore.explore.timing.readings import ClockRun, variables_in
from gostore.explore.timing.symbolic_nodes import NO_USE, ClockInput, ClockUse, SymbolicTransitions, creator_of
from gostore.explore.timing.timed_continuations import TimedContinuations
from gostore.explore.timing.zones import Zone, Zones, ZoneUpdate

MODELLED_USES: Final = (
    "which is not modelled; only store, send, add, subtract, round and compare the results of me.now()"
)

T = TypeVar("T")

Guards = tuple[Constraint, ...]


class Evaluation(NamedTuple):
    """One run of a user's property, which has given ``result`` or raised ``error``."""

    result: Any
    error: Exception | None
    clock: ClockUse


def deadline_of(node: int, index: int) -> TimeVariable:
    """Return the variable for the pending timer ``index`` of ``node``."""
    return TimeVariable(VariableKind.DEADLINE, node, index)


def _depends_on_lateness(outcome: Outcome, node: int) -> bool:
    """Return whether a comparison in a callback of ``node`` may have another result a moment later."""
    return any(guard.just_after(present_of(node)) != guard for guard, _ in (outcome.clock or NO_USE).guards)


def _reply_to(client: int) -> TimeVariable:
    return TimeVariable(VariableKind.REPLIED, -1, client)


def _known_replies(rules: Rules, before: GlobalState, after: GlobalState) -> dict[TimeVariable, TimeVariable]:
    """Return the source of the latest reply of which each client knows, if that client can send a request."""
    clients = rules.clients
    progress = zip(clients.states[before.clients].at, clients.states[after.clients].at, strict=True)
    answered = {client for client, (old, new) in enumerate(progress) if old // 2 != new // 2}
    is_known_to_all = answered and clients.monitor.checks_requests  # A history orders the requests of all clients.
    sources = {}
    for client in clients.can_ask(after.clients):
        is_new = not isinstance(before.time, Zone) or is_known_to_all or client in answered
        variable = _reply_to(client)
        sources[variable] = present_of(0) if is_new or variable not in before.time.variables else variable
    return sources


class ContinuousTime(Timing):
    """The model of time in which one state stands for a zone. ``scales`` outlives a restart of the search.

    ``longest_comparison`` is the longest duration with which a reading was compared, and its place. ``inexact`` is the
    place of a comparison that zones follow only roughly, or "".
    """

    def __init__(self, spec: Specification, nodes: NodeTransitions, scales: TimeScales) -> None:
        self._symbolic = nodes if isinstance(nodes, SymbolicTransitions) else None
        self.is_symbolic = self._symbolic is not None
        self.max_delay_s = spec.max_delay_s
        self.zones = Zones(
            len(nodes.names), spec.clock_drift or 0, spec.max_delay_s, scales if self.is_symbolic else None
        )
        self.longest_comparison = 0.0, ""
        self.inexact = ""
        self._nodes = nodes
        self._scales = scales
        self._has_check = spec.check is not None
        self._evaluations: dict[Hashable, Evaluation] = {}
        self._noted: set[ClockUse] = set()
        self._continuations: TimedContinuations | None = None

    def __str__(self) -> str:
        return "Time is continuous."

    def includes(self, time: Zone, other: Zone) -> bool:
        return time.includes(other)

    # enabled steps

    def is_due(self, rules: Rules, state: GlobalState, node: int, index: int) -> bool:
        return self.zones.allows(state.time, (at_most(deadline_of(node, index), present_of(node), 0),))

    def branches(self, rules: Rules, state: GlobalState, step: Step) -> Iterator[tuple[Step, Outcome]]:
        if not self.is_symbolic:
            yield from super().branches(rules, state, step)
            return
        others = [number for node, number in enumerate(state.nodes) if node != step.node]
        held = self._held_by(others, rules.in_flight(state))
        reserved = frozenset(variable for variable in held if creator_of(variable) == step.node)

        def run(assumed: frozenset[Constraint]) -> Iterator[tuple[Guards, ClockUse, tuple[Step, Outcome]]]:
            timed = step._replace(clock=ClockInput(assumed, reserved))
            for draws, outcome in rules.outcome(state, timed).branches():
                use = outcome.clock or NO_USE
                yield self._preconditions(rules, state, step, use), use, (timed._replace(draws=draws), outcome)

        runs = [(guards, *result) for guards, result in self._possible_runs(state.time, run)]
        if step.kind == StepKind.TIMER and any(_depends_on_lateness(outcome, step.node) for *_, outcome in runs):
            for guards, (branch, outcome) in self._possible_runs(state.time, run, present_of(step.node)):
                runs.append((guards, branch._replace(clock=branch.clock._replace(is_late=True)), outcome))
        seen = set()
        for guards, branch, outcome in runs:
            if (guards, outcome.draws) not in seen:
                seen.add((guards, outcome.draws))
                self._note_visible_readings(outcome)
                yield branch, outcome

    def _possible_runs(
        self,
        zone: Zone,
        run: Callable[[frozenset[Constraint]], Iterable[tuple[Guards, ClockUse, T]]],
        late: TimeVariable | None = None,
    ) -> Iterator[tuple[Guards, T]]:
        """Yield each result that ``run`` can have at some time in ``zone``, with the constraints on that time.

        None is missed. Take any time, and a run that agrees with it on the first comparisons and assumes nothing else.
        If it disagrees on the next one, it has taken that as false, and the loop queues the run in which it is true.
        The comparisons are made just after the variable ``late``, if there is one.
        """
        queue: list[frozenset[Constraint]] = [frozenset()]
        for assumed in queue:
            for given, use, result in run(assumed):
                known = times = *given, *use.definitions
                for guard, _ in use.guards:
                    condition = guard if late is None else guard.just_after(late)
                    if guard not in assumed and self.zones.allows(zone, (*times, condition.negated())):
                        other = assumed.intersection(known) | {guard.negated()}
                        if other not in queue:
                            queue.append(other)
                    known = *known, guard
                    times = *times, condition
                if not use.is_impossible and (not times or self.zones.allows(zone, times)):
                    self._note(use)
                    yield times, result

    def _preconditions(self, rules: Rules, state: GlobalState, step: Step, use: ClockUse) -> Guards:
        """Return when ``step`` can happen: a timer at its deadline, and a reading after those that precede it."""
        present = present_of(step.node)
        if step.kind == StepKind.TIMER:
            names = [name for name, _ in self._nodes.states[state.nodes[step.node]].timers]
            return (at_most(deadline_of(step.node, names.index(step.what)), present, 0),)
        if not self.is_symbolic or not (use.has_read or step.kind == StepKind.REQUEST):
            return ()
        arriving = [step.what] if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE) else []
        known = self._held_by([state.nodes[step.node]], arriving)
        readings = [variable for variable in state.time.variables if variable.kind is VariableKind.READING]
        if step.kind == StepKind.REQUEST:  # Concurrent requests may get equal readings.
            known.update(one for one in readings if state.time.precedes(one, _reply_to(step.what)))
        earlier = [variable for variable in readings if variable.node == step.node or variable in known]
        return tuple(at_most(present, variable, 0, is_real=True).negated() for variable in (ORIGIN, *earlier))

    def _held_by(self, states: Iterable[int], messages: Iterable[int]) -> set[TimeVariable]:
        held: set[TimeVariable] = set()
        if (nodes := self._symbolic) is not None:
            held.update(*map(nodes.variables_of_state, states), *map(nodes.variables_of_message, messages))
        return held

    # what the protocol does with time

    def _note(self, use: ClockUse) -> None:
        """Record a use that is possible. The search restarts if its zones have forgotten something that it needs."""
        if use is NO_USE or use in self._noted:
            return
        for constraint, place in (*use.guards, *((one, "") for one in use.definitions)):
            pair = constraint.difference()
            seconds = constraint.bound_ns / NANOSECONDS
            if pair is None:
                self._scales.require(relative_s=abs(seconds))
                self.inexact = self.inexact or place
                continue
            if ORIGIN in pair:
                seconds = seconds if pair[1] == ORIGIN else -seconds
                self._scales.require(absolute_s=seconds)
            else:
                seconds = abs(seconds)
                mixes_clocks = bool(self.zones.drift) and pair[0].node != pair[1].node
                self._scales.require(relative_s=seconds, mixes_clocks=mixes_clocks)
                if mixes_clocks:
                    self.inexact = self.inexact or place
            self.longest_comparison = max(self.longest_comparison, (seconds, place))
        self.inexact = self.inexact or use.rounding
        if use.unmodelled:
            self._nodes.approximations.add(Cause.CLOCK, f"{use.unmodelled}, {MODELLED_USES}")
        self._noted.add(use)

    def _note_visible_readings(self, outcome: Outcome) -> None:
        replies, delivered = outcome.visible
        if self._has_check and variables_in([*delivered, *(data for _, _, data in replies)]):
            text = "a clock reading is replied or delivered, and check= cannot compare it; leave it out of that value"
            self._nodes.approximations.add(Cause.CLOCK, text)

    # successors

    def begin(self, rules: Rules, state: GlobalState, starts: Sequence[Outcome]) -> GlobalState:
        for outcome in starts:
            self._note(outcome.clock or NO_USE)
            self._note_visible_readings(outcome)
        zone = self.zones.updated(self.zones.first, self.first_update(rules, state, starts))
        return state._replace(time=self.zones.elapsed(zone, False))

    def after(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> GlobalState:
        if step.kind == StepKind.WAIT:  # it comes from the token of a search in which the clock was read
            raise HiddenStateFound(CLOCK)
        return after._replace(time=self.zones.elapsed(self.zone_on_entry(rules, before, step, after), False))

    def zone_on_entry(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> Zone:
        """Return the zone at the instant of ``step``, before any further time has passed."""
        return self.zones.updated(before.time, self.update(rules, before, step, after))

    def first_update(self, rules: Rules, state: GlobalState, starts: Sequence[Outcome]) -> ZoneUpdate:
        """Return what the first starts of all nodes mean for time."""
        constraints = [one for outcome in starts for one in (outcome.clock or NO_USE).definitions]
        return self._update(rules, state, state, starts, constraints, [])

    def conditions(self, rules: Rules, state: GlobalState, step: Step) -> list[Constraint]:
        """Return the constraints on the time of ``step``."""
        use = rules.outcome(state, step).clock or NO_USE
        guards = [guard for guard, _ in use.guards]
        if step.clock is not None and step.clock.is_late:
            guards = [guard.just_after(present_of(step.node)) for guard in guards]
        return [*self._preconditions(rules, state, step, use), *use.definitions, *guards]

    def update(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> ZoneUpdate:
        """Return what ``step``, which leads from ``before`` to ``after``, means for time."""
        sent = [variable for variable in before.time.variables if variable.kind is VariableKind.SENT]
        # Of equal messages the oldest arrives, which leaves the most time for the others.
        if step.kind in (StepKind.MESSAGE, StepKind.LOSE) and (
            copies := [one for one in sent if one.number == step.what]
        ):
            sent.remove(copies[rules.copy_taken(before, step)])
        conditions = self.conditions(rules, before, step)
        return self._update(rules, before, after, rules.effects(before, step), conditions, sent)

    def _update(
        self,
        rules: Rules,
        before: GlobalState,
        after: GlobalState,
        outcomes: Sequence[Outcome],
        constraints: list[Constraint],
        sent: list[TimeVariable],
    ) -> ZoneUpdate:
        states = self._nodes.states
        sources = dict[TimeVariable, TimeVariable]()
        started = {
            (states[one.state].node, name): (seconds, one) for one in outcomes for name, seconds in one.timers_set
        }
        for node, number in enumerate(after.nodes):
            old_names = [name for name, _ in states[before.nodes[node]].timers]
            for index, (name, _) in enumerate(states[number].timers):
                if (node, name) in started:
                    source = TimeVariable(VariableKind.NEW_DEADLINE, node, index)
                    constraints += self._deadline_constraints(source, *started[node, name])
                else:
                    source = deadline_of(node, old_names.index(name))
                sources[deadline_of(node, index)] = source
        in_flight = rules.in_flight(after) if self.follows_messages else []
        named = {name: variable for one in outcomes for variable, name in (one.clock or NO_USE).names}
        for variable in sorted(self._held_by(after.nodes, in_flight)):
            sources[variable] = named.get(variable, variable)
        for message, copies in sorted(Counter(in_flight).items()) if self.max_delay_s is not None else ():
            earlier = iter([variable for variable in sent if variable.number == message])
            for copy in range(copies):
                sources[TimeVariable(VariableKind.SENT, -1, message, copy)] = next(earlier, present_of(0))
        if self.is_symbolic:
            sources |= _known_replies(rules, before, after)
        return ZoneUpdate(tuple(constraints), tuple(sources.items()))

    def _deadline_constraints(self, deadline: TimeVariable, seconds: float, outcome: Outcome) -> list[Constraint]:
        present = present_of(deadline.node)
        duration = dict((outcome.clock or NO_USE).durations).get(seconds)
        if duration is None:
            if self.is_symbolic:
                self._scales.require(timer_s=longest(seconds))
            return between(deadline, present, shortest(seconds), longest(seconds))
        terms: dict[TimeVariable, Rational] = {deadline: 1, present: -1}
        add_scaled(terms, duration[0], -1)
        upper = Constraint(tuple(terms.items()), round(duration[1] * NANOSECONDS))
        if upper.difference() is None:
            self.inexact = self.inexact or " in the duration of a timer"
        return [at_most(present, deadline, 0), upper, upper.negated()._replace(is_strict=False)]

    # properties

    def results(self, state: GlobalState, key: Hashable, function: Callable[[], T]) -> Iterable[T]:
        return (result for _, result in self.cases(state.time, key, function))

    def cases(self, zone: Zone, key: Hashable, function: Callable[[], T]) -> Iterator[tuple[Guards, T]]:
        """Yield each result of a property in ``zone``, with the constraints under which it has that result."""

        def run(assumed: frozenset[Constraint]) -> Iterator[tuple[Guards, ClockUse, Evaluation]]:
            evaluation = self._evaluations.get((key, assumed))
            if evaluation is None:
                evaluation = self._evaluations[key, assumed] = self._evaluate(assumed, function)
            yield (), evaluation.clock, evaluation

        for guards, (result, error, use) in self._possible_runs(zone, run):
            if error is None:
                yield guards, result
            elif not use.unmodelled:
                raise error

    def _evaluate(self, assumed: frozenset[Constraint], function: Callable[[], Any]) -> Evaluation:
        if self._symbolic is None:
            return Evaluation(function(), None, NO_USE)
        run = ClockRun(assumed, self._symbolic.symbolic.find_line)
        result = None
        error = None
        try:
            with run.applied():
                result = function()
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError, StopIteration) as raised:
            error = raised  # It counts only if some time gives these results of the comparisons.
            run.note_refusal(raised)
        return Evaluation(result, error, ClockUse.of(run))

    def peek(self, rules: Rules, state: int, event: Event) -> Outcome:
        """Make the comparisons of the request's callback a part of the property that is being evaluated."""
        run = ClockRun.active
        if run is None:
            return super().peek(rules, state, event)
        outcome = self._nodes.after(state, event._replace(clock=ClockInput(run.assumed)))
        for _, branch in outcome.branches():
            use = branch.clock or NO_USE
            run.guards.update(use.guards)
            run.is_impossible |= use.is_impossible
            run.unmodelled = run.unmodelled or use.unmodelled
            replied = variables_in(data for _, _, data in branch.visible.replies)
            if use.definitions or any(name in replied for _, name in use.names):
                run.unmodelled = "the reply to peek= contains the present time"
        return outcome

    def is_hopeless(self, rules: Rules, state: GlobalState) -> bool:
        self._continuations = self._continuations or TimedContinuations(rules, self)
        return self._continuations.is_hopeless(state, rules.rescue)
