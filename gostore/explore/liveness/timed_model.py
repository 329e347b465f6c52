"""The fairness assumption of ``eventually`` in continuous time.

A state counts as a goal only if the predicate is true at every time at which it can be entered, or if nothing is left
to happen and the predicate is true from some time on. Zones contain all possible times, so a graph without a stuck
state or a fair cycle is a proof. A cycle of zones need not be an execution, so a simulation must confirm it.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import islice
from random import Random
from typing import Final

from gostore.check.predicates import Predicate
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.continuation import FairState
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.sampling.conditions import Conditions
from gostore.explore.sampling.simulation import SimulatedRun
from gostore.explore.timing.constraints import VariableKind, at_most, present_of
from gostore.explore.timing.continuous_time import ContinuousTime, Guards
from gostore.explore.timing.timed_continuations import TimedContinuations
from gostore.explore.timing.zones import Zone

CONFIRMING_STEPS: Final = 1_000
"""The length of the simulations of which one must avoid the goal."""

_GOAL: Final = -1


class TimedFairModel(FairModel):
    """A :class:`FairModel` whose field ``FairState.timers`` numbers a global state with its zone."""

    def __init__(self, rules: Rules, goal: Predicate) -> None:
        super().__init__(rules, goal)
        assert isinstance(rules.timing, ContinuousTime)
        self.timing = rules.timing
        self._continuations = TimedContinuations(rules, rules.timing)
        self._states: list[GlobalState] = []
        self._numbers: dict[GlobalState, int] = {}

    def state_of(self, state: GlobalState) -> FairState:
        return self._entered(self._continuations.state(state, state.time), state.time)

    def after(self, state: FairState, step: Step, outcome: Outcome | None = None) -> FairState:
        return self._entered(*self._continuations.after(self._states[state.timers], step))

    def _entered(self, state: GlobalState, entry: Zone) -> FairState:
        fair = FairState(state.nodes, state.clients, self._ordered(self.rules.in_flight(state)), _GOAL)
        if not self.must_last and all(is_true for _, is_true in self._cases(state, entry)):
            return fair
        if not self.pending(fair) and not self.false_endings(state):
            return fair
        number = self._numbers.setdefault(state, len(self._states))
        if number == len(self._states):
            self._states.append(state)
        return fair._replace(timers=number)

    def _cases(self, state: GlobalState, zone: Zone) -> Iterator[tuple[Guards, bool]]:
        seen = state.nodes, self._visible(self.rules.in_flight(state))
        for guards, is_true in self.timing.cases(zone, (self, seen), lambda: self._satisfies_goal(*seen)):
            self.has_seen_false |= not is_true and self.are_up(state.nodes)
            yield guards, is_true

    def false_endings(self, state: GlobalState) -> list[Guards]:
        """Return the constraints under which the goal is still false when every compared duration has passed."""
        zones = self.timing.zones
        late = tuple(
            at_most(present_of(node), variable, zones.memory_s(variable)).negated()
            for variable in state.time.variables
            for node in range(self.rules.count)
            if variable.kind not in (VariableKind.PRESENT, VariableKind.REPLIED) and self.timing.is_symbolic
        )
        false = [guards for guards, is_true in self._cases(state, state.time) if not is_true]
        return [guards and (*guards, *late) for guards in false if zones.allows(state.time, (*guards, *late))]

    def has_goal(self, state: FairState) -> bool:
        return state.timers == _GOAL

    def lacks_goal(self, state: FairState) -> bool:
        timed = self._states[state.timers]
        return self.are_up(state.nodes) and not all(is_true for _, is_true in self._cases(timed, timed.time))

    def steps(self, state: FairState, *, circulating: bool = True) -> list[Step]:
        return self._continuations.steps(self._states[state.timers], timers_overtake=circulating)

    def pending(self, state: FairState) -> set[Step]:
        states = [self._transitions.states[number] for number in state.nodes]
        return {
            *self.urgent_steps(state),
            *(Step(StepKind.TIMER, one.node, name) for one in states for name, _ in one.timers),
        }

    def choice(self, state: FairState, step: Step) -> Hashable:
        use = self.outcome(state, step).clock
        return step[:3], use and use.guards

    def doubt_about_time(self, states: Sequence[FairState], cycle: Sequence[Step]) -> str:
        """Return the abstraction of time on which a cycle through ``states`` may rely, or ""."""
        if self.timing.inexact:
            return f"the use of clock readings{self.timing.inexact} had the same result each time"
        if self.timing.is_symbolic and all(step.kind != StepKind.TIMER for step in cycle):
            return "no time passed while messages were in flight"
        timed = (self._states[state.timers] for state in states)
        if not self.must_last and any(is_true for one in timed for _, is_true in self._cases(one, one.time)):
            return "each step came at a time at which the predicate is false"
        return ""


def stalls_in_simulation(model: FairModel, state: GlobalState) -> bool:
    """Return whether the goal is missed in a long run without faults from ``state``, which has an exact time."""
    rules = model.rules.again(model.rules.network, Budget(CONFIRMING_STEPS))
    rules.steering = rules.steering.without_bounds()
    assert rules.timing is not None
    state = state._replace(left=rules.budget, node_timers=())
    networks = [Conditions()]
    if (delay_s := rules.timing.max_delay_s) is not None:
        networks += [Conditions(scale_s, slow=1.0) for scale_s in (delay_s, delay_s * 1e6)]
    drifting = [replace(network, has_drift=True) for network in networks]
    for seed, conditions in enumerate(networks + 3 * drifting):
        run = SimulatedRun(rules, Random(seed), conditions, state)
        truths = (model.is_goal(one.nodes, rules.in_flight(one)) for one in islice(run.states(), CONFIRMING_STEPS + 1))
        try:
            if model.is_satisfied_by(truths, CONFIRMING_STEPS):
                continue
        except ViolationFound:
            continue
        if len(run.steps) == CONFIRMING_STEPS or (run.is_idle and model.stays_false(run.state.nodes)):
            return True
    return False
