"""Confirms a long stall by following one fair execution in the model until a state repeats.

The result is a *lasso*: some steps, and then a cycle. The search for cycles tries every order of steps, and so ends
after a few dozen steps. Retransmissions and heartbeats need far more before they repeat, so here the order is fixed:
messages arrive at once, and timers expire when they are due. A state counts as repeated only if each timer also has the
same time left. Every timer has then expired or been set again, so the cycle is fair. A cycle must not read a clock or
draw a random number, because its next round could then differ.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.trace_verdict import _is_fair_cycle
from gostore.explore.model.continuation import FairState
from gostore.explore.model.durations import longest
from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind

DECIMAL_PLACES: Final = 6
"""The decimal places to which the seconds that timers have left are compared."""


def lasso_from(model: FairModel, root: FairState, steps_max: int) -> list[Step] | None:
    """Return at most ``steps_max`` steps from ``root`` that end with a confirmed cycle without the goal, or None."""
    steps: list[Step] = []
    seen: dict[Hashable, int] = {}
    with suppress(ViolationFound):  # The random executions report a violation of safety themselves.
        for state, timers, step in _punctual_run(model, root):
            if model.has_goal(state) or len(steps) == steps_max:
                return None
            if step.kind == StepKind.TIMER and model.lacks_goal(state):
                first = seen.setdefault((state, timers), len(steps))
                if first < len(steps):
                    return steps if _is_fair_cycle(model, state, steps[first:]) else None
            if model.outcome(state, step).drawn:
                seen.clear()
            steps.append(step)
    return None


def _punctual_run(model: FairModel, state: FairState) -> Iterator[tuple[FairState, Hashable, Step]]:
    """Yield each state of a fair execution, the times that its timers have left, and its next step."""
    left_s = model.time_left(state)
    while True:
        urgent = model.urgent_steps(state)
        if not (steps := urgent or sorted(model.expiries(state), key=lambda one: left_s[one.node, one.what])):
            return
        step = steps[0]
        yield state, frozenset(left_s.items()), step
        elapsed_s = 0.0 if urgent else left_s[step.node, step.what]
        outcome = model.outcome(state, step)
        state = model.after(state, step, outcome)
        started_s = {(step.node, name): longest(seconds) for name, seconds in outcome.timers_set}
        times_s = {timer: max(seconds - elapsed_s, 0.0) for timer, seconds in left_s.items()} | started_s
        left_s = {timer: round(times_s[timer], DECIMAL_PLACES) for timer in model.time_left(state)}


def steps_before_cycle(model: FairModel, steps: Sequence[Step], steady: int) -> list[Step] | None:
    """Return those of ``steps``, which have exact times, that precede their first cycle without the goal; or None.

    Only the last ``steady`` steps are known to read no clock and draw no number, so the cycle must lie among these.
    """
    rules = model.rules
    state = rules.first()
    seen: dict[Hashable, int] = {}
    for length, step in enumerate(steps, 1):
        state = rules.after(state, step)
        is_candidate = length >= len(steps) - steady and step.kind == StepKind.WAIT and not rules.in_flight(state)
        if is_candidate and model.lacks_goal(model.state_of(state)):
            first = seen.setdefault(_without_clocks(rules, state), length)
            if first < length:
                return list(steps[:first])
    return None


def _without_clocks(rules: Rules, state: GlobalState) -> Hashable:
    """Return what decides the future of a ``state`` with an exact time, if no callback reads its clock."""
    time = state.time
    nodes = []
    for node, number in enumerate(state.nodes):
        deadlines_s = [deadline.latest_s for deadline in time.deadlines if deadline.node == node]
        left_s = tuple(round(deadline_s - time.clocks_s[node], DECIMAL_PLACES) for deadline_s in deadlines_s)
        nodes.append((rules.nodes.at_clock(number, 0.0, left_s), left_s))
    return tuple(nodes), state.clients
