"""Decides whether a given execution violates ``eventually``, because it ends in a stuck state or closes a fair cycle.

The search, the replay of a token and the game all describe a counterexample through this module, so they agree.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from gostore.check.predicates import Predicate
from gostore.explore.counterexample_token import Token
from gostore.explore.diagnosis.failure_trace import FailureTrace
from gostore.explore.liveness.confirmation import doubt_about
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.timed_model import stalls_in_simulation
from gostore.explore.model.call_numbers import can_renumber
from gostore.explore.model.continuation import FairState
from gostore.explore.model.global_state import GlobalState, Rules, Step
from gostore.explore.model.step import StepKind
from gostore.explore.timing.exact_time import ExactTime

REPEATS_MAX: Final = 1_000
"""The number of times that a cycle is repeated to see whether the order of the timers allows it for ever."""

CYCLE_LANDMARK: Final = "the steps from here on repeat for ever"
"""The label of the line that marks the beginning of a cycle in a diagram."""
REACHED_LANDMARK: Final = "the target state is reached"
"""The label of the line that marks the end of a witness of ``sometimes``."""


class Stall(NamedTuple):
    """The end of an execution of ``length`` steps in which the goal stays false for ever.

    The last ``cycle`` steps repeat. If that is 0, the execution is stuck, unless it ``goes_on``: with exact times,
    no state repeats. If the goal ``must_last``, it may be true in between.
    """

    length: int
    cycle: int
    goes_on: bool = False
    must_last: bool = False

    def describe(self, name: str) -> str:
        """Return the sentence that reports the violation of the predicate ``name``."""
        claim = f"{name} is false again and again" if self.must_last else f"{name} stays false for ever"
        if not self.cycle:
            when = f"after step {self.length}" if self.length else "from the start"
            if self.goes_on:
                return f"{claim}: {when}, the same timers and messages can repeat without end"
            return f"{name} stays false for ever: {when}, no message is in flight and no timer is set"
        first = self.length - self.cycle + 1
        steps = f"step {first} forms" if self.cycle == 1 else f"steps {first} to {self.length} form"
        return f"{claim}: {steps} a fair cycle"


def stall_of(rules: Rules, goal: Predicate, token: Token) -> Stall | None:
    """Return how the steps of a replay token violate ``eventually=goal`` at their end, or None if they do not."""
    if can_renumber(rules):
        rules = rules.with_steering(renumbers_calls=True)
    trace = FailureTrace.of(rules, token.steps)
    is_complete = len(trace.states) > len(trace.steps)
    if is_complete and isinstance(rules.timing, ExactTime):
        return timed_stall(FairModel(rules, goal), trace.states[-1], len(trace.steps))
    return stall_at_end(FairModel(rules, goal), trace.states, trace.steps) if is_complete else None


def timed_stall(model: FairModel, last: GlobalState, length: int) -> Stall | None:
    """Confirm the counterexample of a search over zones, whose ``length`` steps with exact times lead to ``last``."""
    if not stalls_in_simulation(model, last):
        return None
    return Stall(length, 0, goes_on=bool(model.pending(model.state_of(last))), must_last=model.must_last)


def stall_at_end(model: FairModel, states: Sequence[GlobalState], steps: Sequence[Step]) -> Stall | None:
    """Return how the execution violates ``eventually`` at its end, or None if it does not.

    ``states`` holds the state before each of the ``steps`` and the final one, in the network model ``once`` or
    ``fifo``.
    """
    last = states[-1]
    end = model.state_of(last)
    if not model.lacks_goal(end):
        return None
    if model.rules.timing is not None and (model.pending(end) or not model.stays_false(last.nodes)):
        return None  # Only a search over zones can tell that timed steps repeat.
    if not model.pending(end):
        return Stall(len(steps), 0)
    if not any(state[:3] == last[:3] for state in states[:-1]):  # This is much faster than the walk below.
        return None
    for index in reversed(range(len(steps))):
        state = states[index]
        step = steps[index]
        is_fair = step.kind in (StepKind.MESSAGE, StepKind.TIMER, StepKind.ROUND) or model.rules.is_fair_loss(
            state, step
        )
        if not is_fair or step.cut or model.has_goal(model.state_of(state)):
            break
        if state[:3] == last[:3] and _is_fair_cycle(model, end, steps[index:]):
            return Stall(len(steps), len(steps) - index, must_last=model.must_last)
    return None


def _is_fair_cycle(model: FairModel, state: FairState, cycle: Sequence[Step]) -> bool:
    """Return whether the steps ``cycle``, which lead from ``state`` back to it, can repeat for ever and are fair."""
    beginnings: set[FairState] = set()
    while state not in beginnings and len(beginnings) < REPEATS_MAX:
        beginnings.add(state)
        waiting = model.pending(state)
        for step in cycle:
            if step not in model.steps(state, circulating=step.kind == StepKind.TIMER):
                return False
            waiting -= model.served(state, step)
            state = model.after(state, step)
            waiting &= model.pending(state)
        if waiting:
            return False
    return state in beginnings and not doubt_about(model, state, cycle)
