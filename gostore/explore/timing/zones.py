"""Timers in continuous time, as state classes (Berthomieu and Menasche: "An enumerative approach for analyzing time
Petri nets", 1983).

A *zone* is the set of the times that the pending timers may have left, stored as a difference bound matrix. Variable 0
is the present, and variable ``i`` the deadline of the ``i``-th timer. The entry in row ``i`` and column ``j`` is the
most nanoseconds by which ``i`` may be later than ``j``. Every bound is tight, so zones are compared entry by entry. A
zone includes all that the passing of time makes of it, so time needs no step of its own.

One zone holds the timers of all nodes in real time, where each may run fast or slow. The timers of one node share a
clock, so each node has a further zone in its own time.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from math import isqrt
from operator import le
from typing import Final, NamedTuple

from gostore.explore.model.durations import longest, shortest
from gostore.explore.model.global_state import GlobalState, Rules, Step
from gostore.explore.model.object_states import CLOCK, HiddenStateFound
from gostore.explore.model.transitions import Outcome

NANOSECONDS: Final = 1_000_000_000

Zone = tuple[int, ...]
"""The rows of a difference bound matrix, one after the other."""

NO_TIMERS: Final[Zone] = (0,)

Timer = tuple[int, Hashable]
"""The index of a node and the name of one of its timers."""


class Deadline(NamedTuple):
    """A variable of a new zone, which is ``least`` to ``most`` nanoseconds after the variable ``source`` of the old."""

    source: int
    least: int = 0
    most: int = 0


def can_expire(zone: Zone, timer: int) -> bool:
    """Return whether the deadline in the variable ``timer`` may be the present, and so the earliest."""
    return zone[timer] == 0


def next_zone(zone: Zone, expired: int, deadlines: Iterable[Deadline]) -> Zone:
    """Return the zone of ``deadlines`` after a step in which the variable ``expired`` was the present."""
    size = isqrt(len(zone))
    rows: Sequence[Sequence[int]] = [zone[start : start + size] for start in range(0, len(zone), size)]
    if expired and can_expire(zone, expired):
        rows = [[min(bound, row[expired] + rest) for bound, rest in zip(row, rows[0], strict=True)] for row in rows]
    variables = [Deadline(0), *deadlines]
    timers = [
        [0 if one is other else rows[one.source][other.source] + one.most - other.least for other in variables]
        for one in variables[1:]
    ]
    present = [min(column) for column in zip([0] * len(variables), *timers, strict=True)]  # time passes
    return tuple(bound for row in (present, *timers) for bound in row)


class Zones:
    """The timing of a class that does not read its clock. A ``time`` is each node's zone, then the common one."""

    def __init__(self, drift: float) -> None:
        self._drift = drift

    def __str__(self) -> str:
        return "Time is continuous."

    def begin(self, rules: Rules, world: GlobalState, starts: Sequence[Outcome]) -> GlobalState:
        zones = (NO_TIMERS,) * (rules.count + 1)
        return world._replace(time=self._next(zones, [], None, _started(rules, starts), _pending(rules, world)))

    def after(self, rules: Rules, before: GlobalState, step: Step, after: GlobalState) -> GlobalState:
        if step.kind == "wait":  # it comes from the token of a search in which the clock was read
            raise HiddenStateFound(CLOCK)
        expired = (step.node, step.what) if step.kind == "timer" else None
        started = _started(rules, rules.effects(before, step))
        old, new = _pending(rules, before), _pending(rules, after)
        if old == new and not started:
            return after._replace(time=before.time)
        return after._replace(time=self._next(before.time, old, expired, started, new))

    def is_due(self, rules: Rules, world: GlobalState, node: int, index: int) -> bool:
        earlier = sum(len(rules.nodes.states[number].timers) for number in world.nodes[:node])
        return can_expire(world.time[node], index + 1) and can_expire(world.time[-1], earlier + index + 1)

    def waits(self, rules: Rules, world: GlobalState) -> Iterator[Step]:
        return iter(())

    def includes(self, time: tuple[Zone, ...], other: tuple[Zone, ...]) -> bool:
        return all(all(map(le, inner, outer)) for inner, outer in zip(other, time, strict=True))

    def _next(
        self, zones: Sequence[Zone], old: list[Timer], expired: Timer | None, started: Mapping[Timer, float],
        new: list[Timer],
    ) -> tuple[Zone, ...]:  # fmt: skip
        """Return the zones of the timers ``new``, given those of the timers ``old``."""

        def follow(zone: Zone, old: list[Timer], new: list[Timer], drift: float) -> Zone:
            if old == new and started.keys().isdisjoint(new):
                return zone
            deadlines = [
                _deadline(started[timer], drift) if timer in started else Deadline(old.index(timer) + 1)
                for timer in new
            ]
            return next_zone(zone, old.index(expired) + 1 if expired in old else 0, deadlines)

        own = [
            follow(zone, [one for one in old if one[0] == node], [one for one in new if one[0] == node], 0.0)
            for node, zone in enumerate(zones[:-1])
        ]
        return *own, follow(zones[-1], old, new, self._drift)


def _deadline(seconds: float, drift: float) -> Deadline:
    """Return the deadline of a timer that is set now, on a clock whose rate is off by up to ``drift``."""
    least, most = shortest(seconds) / (1 + drift), longest(seconds) / (1 - drift)
    return Deadline(0, round(least * NANOSECONDS), round(most * NANOSECONDS))


def _pending(rules: Rules, world: GlobalState) -> list[Timer]:
    states = rules.nodes.states
    return [(node, name) for node, number in enumerate(world.nodes) for name, _ in states[number].timers]


def _started(rules: Rules, outcomes: Iterable[Outcome]) -> dict[Timer, float]:
    states = rules.nodes.states
    return {(states[one.state].node, name): seconds for one in outcomes for name, seconds in one.timers_set}
