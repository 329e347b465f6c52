"""Converts a counterexample into a schedule of timed requests and faults, for simulations and lab exercises.

A schedule cannot choose which message arrives next, but it can set the latency of a link. Before each step, every link
on which the step sends gets a delay that makes the message arrive when the counterexample needs it. The search has no
durations, whereas a simulation has real timers, so a schedule is accepted only if simulating it reproduces the
violation.
"""

from __future__ import annotations

import copy
from typing import Any, Final

from gostore.check.specification import PREDICATES, Specification
from gostore.core.errors import GoStoreError
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.model.global_state import Step
from gostore.explore.model.step import StepKind
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk
from gostore.faults.scripted_scenario import STEPS_MAX, request_step
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.topology import topology_in
from gostore.sim import simulate
from gostore.sim.watched_run import REPLAYED_FIELDS, WatchedRun
from gostore.usercode.runtime.error_reports import collecting

STEP_S: Final = 0.1
"""The time between two steps of a schedule. A message without an injected delay takes a hundredth of this."""

SEED: Final = 1

Steps = list[tuple[Any, ...]]


class _ScheduledRun(WatchedRun):
    """The run of a schedule, which repeats the delays and crashes of a counterexample."""

    respected_fields = REPLAYED_FIELDS


def schedule_of(token: Token, found: Setup) -> Steps | None:
    """Return a schedule that reproduces the counterexample, or None if requests, delays and crashes cannot."""
    is_numbered = found.names == Specification(nodes=len(found.names)).names
    # A simulation starts with the nodes n1, n2, ... or on the same graph. Delays do not change its rounds.
    if not (is_numbered or topology_in(found.names)) or found.channels == SYNCHRONOUS:
        return None
    if (
        found.peek is not None
        or token.kind == "eventually"
        or any(kind in (StepKind.TIMER, StepKind.WAIT) or cut for kind, _, _, cut, *_ in token.steps)
    ):
        return None
    steps = _build_schedule(token, found)
    return steps if len(steps) <= STEPS_MAX and _reproduces(steps, found) else None


def _build_schedule(token: Token, config: Setup) -> Steps:
    names = config.names
    walk = Walk(config.rules(token.network, budget_of(token.steps), token.answers))
    last = len(token.steps)
    arrives: dict[tuple[int, int], list[int]] = {}
    """Maps a message, as (sender, index among its messages), to the numbers of the steps in which it arrives."""
    for number, (kind, _, what, *_) in enumerate(token.steps, 1):
        if kind in (StepKind.MESSAGE, StepKind.DOUBLE):
            arrives.setdefault((what[0], what[1]), []).append(number)
    schedule: Steps = []
    active: dict[tuple[int, str], tuple[int, bool]] = {}
    """Maps each link to its current delay, counted in steps, and whether it duplicates messages."""
    for number, step in enumerate(walk.along(map(walk.step_of, token.steps)), 1):
        node = step.node
        outcome = walk.rules.outcome(walk.state, step)
        wanted: dict[tuple[int, str], tuple[int, bool]] = {}
        for index, message in enumerate(outcome.sent, len(walk.sent[node])):
            when = arrives.get((node, index), [])
            to = names[walk.rules.nodes.messages[message].to]
            until = when[0] if when else last + 2  # a message that is never delivered arrives after the end
            wanted.setdefault((node, to), (until - number, len(when) > 1))
        at_s = round(number * STEP_S, 3)
        before_s = round(at_s - STEP_S / 2, 3)
        if any(active.get(link, want) != want for link, want in wanted.items()):
            schedule.append((before_s, "heal"))
            active = {}
        for (_, to), (steps, twice) in wanted.items():
            if (node, to) not in active:
                link = {"source": names[node], "target": to}
                schedule.append((before_s, "delay", round(steps * STEP_S, 3), link))
                if twice:
                    schedule.append((before_s, "duplicate", 1.0, link))
        active |= wanted
        schedule += [(at_s, *happens) for happens in _entries_for(walk, step)]
    return schedule


def _entries_for(walk: Walk, step: Step) -> Steps:
    """Return the schedule entries, without times, for a step's client request, crash or restart."""
    kind, node, what = step[:3]
    rules = walk.rules
    state = walk.state
    name = walk.rules.nodes.names[node]
    if kind == StepKind.REQUEST:
        ask = rules.clients.next_request(state.clients, what)
        return [request_step(name, ask.kind, ask.args)]
    cut: Steps = [("power_cut", name)] if rules.nodes.states[state.nodes[node]].is_up else []
    return cut if kind == StepKind.CRASH else [*cut, ("restart", name)] if kind == StepKind.RESTART else []


def _reproduces(schedule: Steps, config: Setup) -> bool:
    """Return whether simulating ``schedule`` violates the same check or invariant as the counterexample."""
    programs: Any = dict(zip(config.names, config.programs, strict=True))
    first: Any = copy.copy(config.programs[0])
    first.names = config.names
    with (
        collecting(),  # do not report node failures here; the search has already reported them
        simulate(config.names, protocol=first, others=programs, channels=config.channels, seed=SEED) as cluster,
    ):
        cluster.classes = config.classes
        run = _ScheduledRun(config.spec.without("prune", *PREDICATES), cluster)
        run.watch_callbacks()
        try:
            cluster.run(cluster.perform(schedule))
        except GoStoreError:
            return run.violation is not None
        run.check_failures()
        run.apply_check()
        return run.violation is not None
