"""Continuous time for exhaustive searches: the ``time`` of a global state is a zone.

The zone has a variable for each pending timer, for each clock reading that a node, a disk or a message holds and, with
``max_delay_s``, for each message in flight. It includes all that the passing of time makes of it, so time needs no step
of its own. A step is enabled if some time in the zone satisfies its constraints.

Clock readings are symbolic, so the zone may leave the result of a comparison open. A callback or a property therefore
runs with a set of *assumed* comparisons, and reports the *guards* that it has passed: one constraint for the result of
each comparison. :meth:`ContinuousTime._possible_runs` repeats it until every time in the zone is covered by a run.

A timer expires exactly at its deadline, but a real one is a little late. So if its callback makes a comparison that the
least delay would change, such as ``now - heard > PATIENCE``, the step has a second branch in which the reading is later
by an infinitesimal amount. That changes only which comparisons are strict, so no delay accumulates in the zones.

An outcome's ``clock`` is a :class:`ClockUse`, which records what the callback has done with time. Where it is None,
``NO_USE`` stands in for it. A *place* is a position in the user's source, as a phrase that is inserted into a message.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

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
"""The end of the message about a use of the clock that is not modelled."""


Guards = tuple[Constraint, ...]
"""Constraints on time that hold together."""

_Sources = dict[TimeVariable, TimeVariable]
"""Maps each variable after a step to the variable whose value it takes."""


class Evaluation(NamedTuple):
    """One run of a user's property, which has given ``result`` or raised ``error``, and has used time as ``clock``."""

    result: Any
    error: Exception | None
    clock: ClockUse


def deadline_of(node: int, index: int) -> TimeVariable:
    """Return the variable for the pending timer ``index`` of ``node``."""
    return TimeVariable(VariableKind.DEADLINE, node, index)


def _depends_on_lateness(outcome: Outcome, node: int) -> bool:
    """Return whether a comparison in a callback of ``node`` may have another result a moment later."""
    use = outcome.clock or NO_USE
    return any(guard.just_after(present_of(node)) != guard for guard, _ in use.guards)


def _reply_to(client: int) -> TimeVariable:
    """Return the variable for the time of the latest reply of which ``client`` knows."""
    return TimeVariable(VariableKind.REPLIED, -1, client)  # The node -1 means that this time is on no node's clock.


def _known_replies(rules: Rules, before: GlobalState, after: GlobalState) -> _Sources:
    """Return the sources of the variables :func:`_reply_to`, for the clients that can send a request after a step.

    A variable moves to the present if its client learns of a reply in this step, or if the zone does not have it yet.
    Otherwise it keeps its value. These variables order a client's next request after the readings that precede a reply.
    """
    clients = rules.clients
    # A client's progress is twice the number of its replies, plus 1 while it waits.
    progress = zip(clients.states[before.clients].at, clients.states[after.clients].at, strict=True)
    answered = {client for client, (old, new) in enumerate(progress) if old // 2 != new // 2}
    # A check of the history orders the requests of all clients in real time, as if each knew of every reply.
    is_known_to_all = answered and clients.monitor.checks_requests
    sources = {}
    for client in clients.can_ask(after.clients):
        variable = _reply_to(client)
        learns_of_reply = is_known_to_all or client in answered
        # At the first starts, ``before`` has no zone yet.
        if not learns_of_reply and isinstance(before.time, Zone) and variable in before.time.variables:
            sources[variable] = variable
        else:
            sources[variable] = present_of(0)  # In real time, all nodes have the same present.
    return sources


def _departures(in_flight: Iterable[int], sent: Sequence[TimeVariable]) -> _Sources:
    """Return the sources of the departure times of the messages that are ``in_flight`` after a step.

    Each copy of a message has a variable, and the copies are numbered from the oldest. ``sent`` has the variables of
    the copies that were in flight before the step too. These keep their times, and all further copies depart now.
    """
    sources = {}
    for message, copies in sorted(Counter(in_flight).items()):
        older_copies = iter([variable for variable in sent if variable.number == message])
        for copy in range(copies):
            departure = TimeVariable(VariableKind.SENT, -1, message, copy)  # -1: it is on no node's clock
            sources[departure] = next(older_copies, present_of(0))
    return sources


class ContinuousTime(Timing):
    """The model of time in which one state stands for a zone. ``scales`` outlives a restart of the search.

    ``longest_comparison`` is the longest duration with which a reading was compared, and its place. ``inexact`` is the
    place of a comparison that zones follow only roughly, or "".
    """

    def __init__(self, spec: Specification, nodes: NodeTransitions, scales: TimeScales) -> None:
        self._symbolic = nodes if isinstance(nodes, SymbolicTransitions) else None
        """The transitions if clock readings are symbolic. If None, zones track only timers and messages."""
        self.is_symbolic = self._symbolic is not None
        self.max_delay_s = spec.max_delay_s
        self.zones = Zones(
            len(nodes.names), spec.clock_drift or 0, spec.max_delay_s, scales if self.is_symbolic else None, nodes.work
        )
        self.longest_comparison = 0.0, ""
        self.inexact = ""
        self._nodes = nodes
        self._scales = scales
        """The longest durations that the protocol has used so far. Zones forget what none of them can tell apart."""
        self._has_check = spec.check is not None
        self._evaluations: dict[Hashable, Evaluation] = {}
        """Caches the runs of properties, by their key and the assumed comparisons."""
        self._noted: set[ClockUse] = set()
        """The uses that :meth:`_note` has recorded."""
        self._continuations: TimedContinuations | None = None
        """The search of :meth:`is_hopeless`, which is created at its first use."""

    def __str__(self) -> str:
        return "Time is continuous."

    def includes(self, time: Zone, other: Zone) -> bool:
        """Return whether the zone ``time`` contains all times of the zone ``other``."""
        return time.includes(other)

    # enabled steps

    def is_due(self, rules: Rules, state: GlobalState, node: int, index: int) -> bool:
        """Return whether the pending timer ``index`` of ``node`` has reached its deadline at some time in the zone."""
        deadline_reached = at_most(deadline_of(node, index), present_of(node), 0)
        return self.zones.allows(state.time, (deadline_reached,))

    def branches(self, rules: Rules, state: GlobalState, step: Step) -> Iterator[tuple[Step, Outcome]]:
        """Yield ``step`` with its outcome, once for each possible result of its comparisons and its random draws."""
        if not self.is_symbolic:
            yield from super().branches(rules, state, step)
            return
        # A new reading must not take the name of an older one that another node or a message still holds.
        other_nodes = [number for node, number in enumerate(state.nodes) if node != step.node]
        held = self._held_by(other_nodes, rules.in_flight(state))
        reserved = frozenset(variable for variable in held if creator_of(variable) == step.node)

        def run(assumed: frozenset[Constraint]) -> Iterator[tuple[Guards, ClockUse, tuple[Step, Outcome]]]:
            """Run the callback with the ``assumed`` comparisons, and yield a result for each of its random draws."""
            step_with_clock = step._replace(clock=ClockInput(assumed, reserved))
            for draws, outcome in rules.outcome(state, step_with_clock).branches():
                use = outcome.clock or NO_USE
                preconditions = self._preconditions(state, step, use)
                branch = step_with_clock._replace(draws=draws)
                yield preconditions, use, (branch, outcome)

        runs = [(guards, branch, outcome) for guards, (branch, outcome) in self._possible_runs(state.time, run)]
        # A timer also fires just after its deadline, if that can change the result of a comparison.
        if step.kind == StepKind.TIMER and any(_depends_on_lateness(outcome, step.node) for _, _, outcome in runs):
            for guards, (branch, outcome) in self._possible_runs(state.time, run, late=present_of(step.node)):
                late_branch = branch._replace(clock=branch.clock._replace(is_late=True))
                runs.append((guards, late_branch, outcome))

        # Runs with equal guards and draws are the same branch, even if their assumptions differ. Yield each once.
        seen = set()
        for guards, branch, outcome in runs:
            if (guards, outcome.draws) not in seen:
                seen.add((guards, outcome.draws))
                self._note_visible_readings(outcome)
                yield branch, outcome

    def _possible_runs[T](
        self,
        zone: Zone,
        run: Callable[[frozenset[Constraint]], Iterable[tuple[Guards, ClockUse, T]]],
        late: TimeVariable | None = None,
    ) -> Iterator[tuple[Guards, T]]:
        """Yield each result that ``run`` can have at some time in ``zone``, with the constraints on that time.

        ``run`` receives the comparisons that it must assume to be true. It yields triples of the preconditions, the use
        of the clock and a result. The comparisons are made just after the variable ``late``, if there is one.

        A run takes each comparison that is not assumed as false. The first run assumes nothing. For each comparison
        that could also be true in the zone, a further run is queued that agrees up to there, and assumes that one too.

        No result is missed, by induction. Take any time, and a run that agrees with it on the first comparisons and
        assumes nothing else. If it disagrees on the next one, it has taken that as false, and the loop queues the run
        in which it is true.
        """
        queue: list[frozenset[Constraint]] = [frozenset()]
        for assumed in queue:  # The queue grows meanwhile. It keeps its old entries, so that no run is repeated.
            for preconditions, use, result in run(assumed):
                # Both tuples have the constraints of the run up to the next guard. ``passed`` has the guards as the run
                # has reported them, and ``conditions`` has what they demand of the zone, which differs with ``late``.
                passed = (*preconditions, *use.definitions)
                conditions = passed
                for guard, _ in use.guards:
                    condition = guard if late is None else guard.just_after(late)
                    if guard not in assumed and self.zones.allows(zone, (*conditions, condition.negated())):
                        # The comparison can go the other way: queue the run that differs first at this guard.
                        alternative = assumed.intersection(passed) | {guard.negated()}
                        if alternative not in queue:
                            queue.append(alternative)
                    passed = (*passed, guard)
                    conditions = (*conditions, condition)
                if use.is_impossible:  # The results of its comparisons contradict each other.
                    continue
                if not conditions or self.zones.allows(zone, conditions):
                    self._note(use)
                    yield conditions, result

    def _preconditions(self, state: GlobalState, step: Step, use: ClockUse) -> Guards:
        """Return the constraints on the time of ``step`` that do not come from the comparisons of its callback.

        A timer must have reached its deadline. A request, or a callback that reads the clock, must come strictly after
        the earlier readings that it can know of.
        """
        present = present_of(step.node)
        if step.kind == StepKind.TIMER:
            timer_names = [name for name, _ in self._nodes.states[state.nodes[step.node]].timers]
            deadline = deadline_of(step.node, timer_names.index(step.what))
            return (at_most(deadline, present, 0),)
        if not self.is_symbolic:  # There are no readings to order.
            return ()
        if not use.has_read and step.kind != StepKind.REQUEST:
            return ()

        # The step knows of the readings that its node has made or holds, and of those in the message that arrives.
        arriving = [step.what] if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE) else []
        known = self._held_by([state.nodes[step.node]], arriving)
        readings = [variable for variable in state.time.variables if variable.kind is VariableKind.READING]
        if step.kind == StepKind.REQUEST:
            # A request also follows its client's latest reply. Concurrent requests may get equal readings.
            latest_reply = _reply_to(client=step.what)
            known.update(reading for reading in readings if state.time.precedes(reading, latest_reply))
        earlier = [reading for reading in readings if reading.node == step.node or reading in known]
        # The step also follows the beginning of the execution, ``ORIGIN``. The negation of ``present <= variable`` is
        # the strict ``present > variable``.
        return tuple(at_most(present, variable, 0, is_real=True).negated() for variable in (ORIGIN, *earlier))

    def _held_by(self, states: Iterable[int], messages: Iterable[int]) -> set[TimeVariable]:
        """Return the time variables that are stored in the node states and the messages with these numbers."""
        held: set[TimeVariable] = set()
        nodes = self._symbolic
        if nodes is not None:  # Only symbolic readings are variables.
            for state in states:
                held.update(nodes.variables_of_state(state))
            for message in messages:
                held.update(nodes.variables_of_message(message))
        return held

    # what the protocol does with time

    def _note(self, use: ClockUse) -> None:
        """Record the durations that a possible run has compared, and its uses of the clock that zones cannot follow.

        If the zones may have forgotten a time that this run needs, :meth:`TimeScales.require` raises an exception that
        restarts the search.
        """
        if use is NO_USE or use in self._noted:
            return
        for guard, place in use.guards:
            self._note_constraint(guard, place)
        for definition in use.definitions:
            self._note_constraint(definition, place="")  # Only comparisons have a place.
        self._note_inexact(place=use.rounding)
        if use.unmodelled:
            self._nodes.approximations.add(Cause.CLOCK, f"{use.unmodelled}, {MODELLED_USES}")
        self._noted.add(use)

    def _note_constraint(self, constraint: Constraint, place: str) -> None:
        """Make the zones remember times for as long as ``constraint``, from ``place`` in the source, needs them.

        This also updates ``longest_comparison`` and, if zones cannot follow the constraint exactly, ``inexact``.
        """
        pair = constraint.difference()
        seconds = constraint.bound_ns / NANOSECONDS
        if pair is None:  # The constraint is not on a difference of two variables, which is all that a zone expresses.
            self._scales.require(relative_s=abs(seconds))
            self._note_inexact(place)
            return
        later, earlier = pair  # The constraint is ``later - earlier <= seconds``.
        if ORIGIN in pair:  # A reading is compared with a constant.
            if earlier != ORIGIN:  # ``0 - reading <= seconds`` compares the reading with ``-seconds``.
                seconds = -seconds
            self._scales.require(absolute_s=seconds)
        else:  # The difference of two times is compared with a duration.
            seconds = abs(seconds)
            mixes_clocks = bool(self.zones.drift) and later.node != earlier.node
            self._scales.require(relative_s=seconds, mixes_clocks=mixes_clocks)
            if mixes_clocks:
                self._note_inexact(place)
        self.longest_comparison = max(self.longest_comparison, (seconds, place))

    def _note_inexact(self, place: str) -> None:
        """Record the place of a use that zones follow only roughly, unless one is known. "" records nothing."""
        if not self.inexact:
            self.inexact = place

    def _note_visible_readings(self, outcome: Outcome) -> None:
        """Record an approximation if a reply or a delivery contains a symbolic reading that ``check`` would see."""
        if not self._has_check:
            return
        replies, delivered = outcome.visible
        replied = [data for _, _, data in replies]
        if variables_in([*delivered, *replied]):
            text = "a clock reading is replied or delivered, and check= cannot compare it; leave it out of that value"
            self._nodes.approximations.add(Cause.CLOCK, text)

    # successors

    def begin(self, rules: Rules, state: GlobalState, starts: Sequence[Outcome]) -> GlobalState:
        """Return the initial ``state`` with its zone: the instant of the first ``starts``, and the time after it."""
        for outcome in starts:
            self._note(outcome.clock or NO_USE)
            self._note_visible_readings(outcome)
        zone = self.zones.updated(self.zones.first, self.first_update(rules, state, starts))
        forgets_past = False  # Only the continuations, whose steps have no budget, need finitely many zones.
        return state._replace(time=self.zones.elapsed(zone, forgets_past))

    def after(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> GlobalState:
        """Return the state ``after`` with its zone: the instant of ``step``, and the time that may pass after it."""
        if step.kind == StepKind.WAIT:
            # A model with zones has no waits. This one is from the token of a search in which the clock was read. The
            # exception makes the caller start again, with a model in which the clock belongs to the state.
            raise HiddenStateFound(CLOCK)
        entry = self.zone_on_entry(rules, before, step, after)
        forgets_past = False  # Only the continuations, whose steps have no budget, need finitely many zones.
        return after._replace(time=self.zones.elapsed(entry, forgets_past))

    def zone_on_entry(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> Zone:
        """Return the zone at the instant of ``step``, before any further time has passed."""
        return self.zones.updated(before.time, self.update(rules, before, step, after))

    def first_update(self, rules: Rules, state: GlobalState, starts: Sequence[Outcome]) -> ZoneUpdate:
        """Return the constraints and the variables that the first starts of all nodes add to the empty zone."""
        definitions: list[Constraint] = []
        for outcome in starts:
            use = outcome.clock or NO_USE
            definitions += use.definitions
        # No state precedes the first starts, so ``state`` serves as both the old and the new one.
        return self._update(rules, state, state, starts, definitions, sent=[])

    def conditions(self, rules: Rules, state: GlobalState, step: Step) -> list[Constraint]:
        """Return the constraints on the time of ``step``: its preconditions, and those of its callback's branch."""
        use = rules.outcome(state, step).clock or NO_USE
        guards = [guard for guard, _ in use.guards]
        if step.clock is not None and step.clock.is_late:  # The callback has read the clock just after the deadline.
            guards = [guard.just_after(present_of(step.node)) for guard in guards]
        return [*self._preconditions(state, step, use), *use.definitions, *guards]

    def update(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> ZoneUpdate:
        """Return how ``step``, which leads from ``before`` to ``after``, constrains the zone and renames variables."""
        # Collect the departure times of the messages that stay in flight. Without ``max_delay_s``, there are none.
        sent = [variable for variable in before.time.variables if variable.kind is VariableKind.SENT]
        if step.kind in (StepKind.MESSAGE, StepKind.LOSE):
            copies = [variable for variable in sent if variable.number == step.what]
            if copies:
                # Of equal messages the oldest arrives, which leaves the most time for the others.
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
        """Return the update for callbacks with these ``outcomes``, which names a source for each variable of ``after``.

        ``constraints`` has the conditions of the callbacks; those of new timers are appended to it. ``sent`` has the
        departure times of the older messages that are still in flight.
        """
        states = self._nodes.states
        sources: _Sources = {}

        # A timer that has just been set gets a new deadline. Any other keeps its deadline, but may need another
        # variable: that is named by the timer's index, which changes when other timers of its node end.
        new_timers = {
            (states[outcome.state].node, name): (seconds, outcome)
            for outcome in outcomes
            for name, seconds in outcome.timers_set
        }
        for node, number in enumerate(after.nodes):
            old_names = [name for name, _ in states[before.nodes[node]].timers]
            for index, (name, _) in enumerate(states[number].timers):
                if (node, name) in new_timers:
                    seconds, outcome = new_timers[node, name]
                    source = TimeVariable(VariableKind.NEW_DEADLINE, node, index)
                    constraints += self._deadline_constraints(source, seconds, outcome)
                else:
                    source = deadline_of(node, old_names.index(name))
                sources[deadline_of(node, index)] = source

        # A stored reading keeps its value, unless one of the callbacks has given its name to a new one. A reading that
        # nothing holds any more gets no source, and so leaves the zone.
        in_flight = rules.in_flight(after) if self.follows_messages else []
        newly_named = {name: variable for outcome in outcomes for variable, name in (outcome.clock or NO_USE).names}
        for variable in sorted(self._held_by(after.nodes, in_flight)):
            sources[variable] = newly_named.get(variable, variable)

        if self.max_delay_s is not None:
            sources |= _departures(in_flight, sent)
        if self.is_symbolic:
            sources |= _known_replies(rules, before, after)
        return ZoneUpdate(tuple(constraints), tuple(sources.items()))

    def _deadline_constraints(self, deadline: TimeVariable, seconds: float, outcome: Outcome) -> list[Constraint]:
        """Return the constraints that define the ``deadline`` of a timer that ``outcome`` has set for ``seconds``."""
        present = present_of(deadline.node)
        use = outcome.clock or NO_USE
        # If the duration depends on time variables, ``seconds`` is only the key under which its formula is recorded.
        symbolic_duration = dict(use.durations).get(seconds)
        if symbolic_duration is None:  # The duration is a number, or a random one from a range.
            if self.is_symbolic:
                self._scales.require(timer_s=longest(seconds))  # Zones must remember readings while a timer runs.
            return between(deadline, present, shortest(seconds), longest(seconds))

        # The duration is computed from readings: deadline - present - duration_terms == constant_s. A constraint is an
        # inequality, so this equation takes two.
        duration_terms, constant_s = symbolic_duration
        terms: dict[TimeVariable, Rational] = {deadline: 1, present: -1}
        add_scaled(terms, duration_terms, -1)
        upper_bound = Constraint(tuple(terms.items()), round(constant_s * NANOSECONDS))
        lower_bound = upper_bound.negated()._replace(is_strict=False)
        if upper_bound.difference() is None:  # A zone can express only the difference of two variables.
            self._note_inexact(" in the duration of a timer")
        not_in_the_past = at_most(present, deadline, 0)
        return [not_in_the_past, upper_bound, lower_bound]

    # properties

    def results[T](self, state: GlobalState, key: Hashable, function: Callable[[], T]) -> Iterable[T]:
        """Return each result that the property ``function`` has at some time in the zone of ``state``."""
        return (result for _, result in self.cases(state.time, key, function))

    def cases[T](self, zone: Zone, key: Hashable, function: Callable[[], T]) -> Iterator[tuple[Guards, T]]:
        """Yield each result of a property in ``zone``, with the constraints under which it has that result.

        ``function`` evaluates the property. Its runs are cached by ``key``, which must identify all that it reads.
        An exception of ``function`` is raised only if it happens at some time in the zone.
        """

        def run(assumed: frozenset[Constraint]) -> Iterator[tuple[Guards, ClockUse, Evaluation]]:
            """Yield the only run of the property with the ``assumed`` comparisons. It has no preconditions."""
            evaluation = self._evaluations.get((key, assumed))
            if evaluation is None:
                evaluation = self._evaluate(assumed, function)
                self._evaluations[key, assumed] = evaluation
            yield (), evaluation.clock, evaluation

        for guards, (result, error, use) in self._possible_runs(zone, run):
            if error is None:
                yield guards, result
            # After a use that is not modelled, the symbolic reading itself may have caused the error. It is then
            # dropped, and the approximation that :meth:`_note` has recorded reports the gap.
            elif not use.unmodelled:
                raise error

    def _evaluate(self, assumed: frozenset[Constraint], function: Callable[[], Any]) -> Evaluation:
        """Run the property ``function`` once, with the ``assumed`` comparisons as true and all others as false.

        With symbolic readings, the usual exceptions of a faulty expression are returned instead of raised.
        """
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
        """Return the outcome of the request ``event``, by which a property looks at the node state ``state``.

        The comparisons of the request's callback become a part of the property that is being evaluated, so that
        :meth:`cases` tries their other results too.
        """
        property_run = ClockRun.active
        if property_run is None:  # No property is being evaluated with symbolic readings.
            return super().peek(rules, state, event)
        outcome = self._nodes.after(state, event._replace(clock=ClockInput(property_run.assumed)))
        for _, branch in outcome.branches():  # one for each result of the callback's random draws
            use = branch.clock or NO_USE
            property_run.guards.update(use.guards)
            property_run.is_impossible |= use.is_impossible
            property_run.unmodelled = property_run.unmodelled or use.unmodelled
            # The request is not a step, so the zone has no variable for a time that its callback creates. Such times
            # are the random or rounded ones (``definitions``), and the new readings (``names``).
            replied_variables = variables_in(data for _, _, data in branch.visible.replies)
            if use.definitions or any(name in replied_variables for _, name in use.names):
                property_run.unmodelled = "the reply to peek= contains the present time"
        return outcome

    def is_hopeless(self, rules: Rules, state: GlobalState) -> bool:
        """Return whether it is proven that no waiting request gets a reply, even if faults stop and time goes on."""
        if self._continuations is None:
            self._continuations = TimedContinuations(rules, self)
        return self._continuations.is_hopeless(state, rules.rescue)
