"""Decides whether a fair cycle of the model is a cycle of the protocol, or may be due to an abstraction.

Two abstractions can close a cycle that a real run would leave. A cycle repeats its random draws, so a
node that gossips to a random peer may always choose the same one. And the model knows the order of timers but not their
exact times, so a watchdog of a minute can expire after a single tick of a second.

A cycle is confirmed if it draws no random number and fits the exact durations of its timers. Any other cycle is
confirmed only if a run from it, with exact durations and new random numbers, does not reach the goal either. A
protocol that reads its clock has no confirmed cycle: only timers advance the model's clocks, but messages take time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from random import Random
from typing import Final

from gostore.explore.liveness.fair_model import FairModel, Timer
from gostore.explore.liveness.timed_model import TimedFairModel
from gostore.explore.model.continuation import REDRAWING_STEPS, FairState
from gostore.explore.model.global_state import Step, ViolationFound
from gostore.explore.model.step import StepKind

URGENT_STEPS_MAX: Final = 100
"""The number of successive urgent steps after which a run lets a timer expire: messages may be circulating."""

ROUNDS: Final = 3
"""The number of rounds of a cycle that must fit the durations of its timers."""

EXPIRIES_MAX: Final = 40
"""The number of timer expiries in a cycle up to which its timing is solved. The time for that grows as the cube."""

TOLERANCE_S: Final = 1e-7

RANDOM_NUMBERS: Final = "callbacks drew the same random numbers each time"
ADVERSE_ORDER: Final = "the order of messages and timers worked against each random draw"
LATE_TIMERS: Final = "some timers were much later than others"
STOPPED_CLOCK: Final = "no time passed while messages were in flight"


def doubt_about(model: FairModel, first: FairState, cycle: Sequence[Step], *, fair_draws: bool = False) -> str:
    """Return the abstraction on which the steps ``cycle`` from ``first`` rely, or "" if the cycle is confirmed."""
    transitions = model.rules.nodes
    rng = Random(1)
    states = [first]
    for step in cycle:
        states.append(model.after(states[-1], step))
    if isinstance(model, TimedFairModel):
        has_draws = any(model.outcome(state, step).drawn for state, step in zip(states, cycle, strict=False))
        return RANDOM_NUMBERS if has_draws and not fair_draws else model.doubt_about_time(states, cycle)
    if transitions.reads_clock:
        return STOPPED_CLOCK
    is_punctual = _fits_durations(model, states, cycle)
    with transitions.drawing_from(rng):
        before = transitions.redraws
        for state, step in zip(states, cycle, strict=False):
            model.outcome(state, step)
        draws = transitions.redraws > before
        if (is_punctual and not draws) or not _escapes(model, model.state(*first[:3]), rng):
            return ""
    if draws and fair_draws:
        return ADVERSE_ORDER
    return RANDOM_NUMBERS if draws else LATE_TIMERS


def _fits_durations(model: FairModel, states: Sequence[FairState], cycle: Sequence[Step]) -> bool:
    """Return whether times exist at which each timer of the cycle expires exactly when it is due.

    The unknowns are the times of the expiries. The constraints bound their differences, so they have a solution unless
    their graph has a negative cycle (Bellman-Ford).
    """
    if sum(step.kind == StepKind.TIMER for step in cycle) > EXPIRIES_MAX:
        return False
    bounds: list[tuple[int, int, float]] = []
    """Each (a, b, seconds) requires that expiry ``b`` is at most so much later than expiry ``a``."""
    started: dict[Timer, tuple[int, float]] = {}
    now = 0
    for state, step in [*zip(states, cycle, strict=False)] * ROUNDS:
        if step.kind == StepKind.TIMER:
            now += 1
            bounds.append((now, now - 1, 0.0))
            started = {timer: started[timer] for timer in model.time_left(state) if timer in started}
            bounds += [(since, now, seconds) for since, seconds in started.values()]
            if (start := started.get((step.node, step.what))) is not None:
                bounds.append((now, start[0], -start[1]))
        started |= {(step.node, name): (now, seconds) for name, seconds in model.outcome(state, step).timers_set}
    times_s = [0.0] * (now + 1)
    # Without a negative cycle, the times stop changing after at most as many passes as there are unknowns.
    for _ in range(now + 2):
        is_solved = True
        for one, other, seconds in bounds:
            if times_s[other] > times_s[one] + seconds + TOLERANCE_S:
                times_s[other] = times_s[one] + seconds
                is_solved = False
        if is_solved:
            return True
    return False


def _escapes(model: FairModel, state: FairState, rng: Random) -> bool:
    """Return whether one run in which the timers expire when they are due reaches the goal."""
    deadlines_s = model.time_left(state)
    now_s = 0.0
    urgent_in_a_row = 0

    def choose(state: FairState) -> Step | None:
        urgent = model.urgent_steps(state)
        expiries = model.expiries(state)
        if expiries and (not urgent or urgent_in_a_row >= URGENT_STEPS_MAX):
            return min(expiries, key=lambda one: deadlines_s[one.node, one.what])
        return rng.choice(urgent) if urgent else None

    def truths() -> Iterator[bool]:
        nonlocal deadlines_s, now_s, urgent_in_a_row
        is_true = False
        for step, outcome, after in model.random_run(state, choose, REDRAWING_STEPS):
            if model.are_up(after.nodes):
                is_true = model.is_goal(after.nodes, after.in_flight)
            yield is_true
            urgent_in_a_row += 1
            if step.kind == StepKind.TIMER:
                now_s = max(now_s, deadlines_s[step.node, step.what])
                urgent_in_a_row = 0
            deadlines_s |= {(step.node, name): now_s + seconds for name, seconds in outcome.timers_set}

    with suppress(ViolationFound):
        return model.is_satisfied_by(truths(), REDRAWING_STEPS)
    return False
