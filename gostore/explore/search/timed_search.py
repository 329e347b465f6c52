"""The search for ``clock_drift=``, in which a state also has a time; see :mod:`gostore.explore.timing`.

Time is common to all nodes, so their steps do not commute, and there is no partial-order reduction.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from operator import ge
from typing import Any

from gostore.core.plural import plural
from gostore.explore.model.approximations import Cause
from gostore.explore.model.durations import longest
from gostore.explore.model.global_state import GlobalState, Step
from gostore.explore.search.reference import ReferenceSearch


class TimedSearch(ReferenceSearch):
    """A breadth-first search that skips a state if a known one has all its times, and at least its budget."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._maximal: dict[Hashable, list[GlobalState]] = defaultdict(list)
        """The states that no other one subsumes, by what they must have in common with one that does."""
        self._distinct: set[tuple[tuple[int, ...], int]] = set()
        self._expired: set[tuple[int, Hashable]] = set()
        self._cut_off: dict[tuple[int, Hashable], None] = {}
        """The timers, as (node, name), that were pending when an execution had used up its expiries."""
        super().__init__(*args, **options)

    @property
    def states(self) -> int:
        return len(self._distinct)

    def advance(self, worlds: int) -> None:
        super().advance(worlds)
        if self.complete and self._below is None:
            self._record_unexpired_timer()

    def _enqueue(self, world: GlobalState, came_from: tuple[GlobalState, Step] | None) -> None:
        if came_from is not None and came_from[1].kind == "timer":
            self._expired.add((came_from[1].node, came_from[1].what))
        rivals = self._rivals(world)
        if not any(self._subsumes(rival, world) for rival in rivals):
            rivals[:] = [*(rival for rival in rivals if not self._subsumes(world, rival)), world]
            self._distinct.add(world[:2])
            super()._enqueue(world, came_from)

    def _rivals(self, world: GlobalState) -> list[GlobalState]:
        # A further message can only add executions, unless it must arrive or an invariant can see it.
        may_have_more = self.rules.network.is_lossy and not self.rules.judges_end and not self.checker.of_messages
        return self._maximal[world.nodes, world.clients, None if may_have_more else world.under_way]

    def _subsumes(self, one: GlobalState, other: GlobalState) -> bool:
        assert self.rules.timing is not None
        return (
            (one.under_way == other.under_way or not other.under_way & ~one.under_way)
            and all(map(ge, one.left + one.node_timers, other.left + other.node_timers))
            and self.rules.timing.includes(one.time, other.time)
        )

    def _search(self, world: GlobalState) -> None:
        if self._below is None and world not in self._rivals(world):
            return  # subsumed by a state that was found later
        states = [self.rules.nodes.states[number] for number in world.nodes]
        if any(state.timers and not self.rules.has_timer_budget(world, state.node) for state in states):
            self._cut_off |= {(state.node, name): None for state in states for name, _ in state.timers}
        super()._search(world)

    def _record_unexpired_timer(self) -> None:
        """Record a timer that the budget never lets expire. Time stops at a deadline, so short timers can hide it.

        The timers of calls have a new name each time, so one of the same node and duration stands for the others.
        """
        nodes = self.rules.nodes
        durations: dict[tuple[int, Hashable], set[float]] = defaultdict(set)
        for _, _, outcome in nodes.callbacks_run():
            for name, seconds in outcome.timers_set:
                durations[nodes.states[outcome.state].node, name].add(longest(seconds))
        elapsed = {(timer[0], seconds) for timer in self._expired for seconds in durations[timer]}
        for node, name in self._cut_off:
            if (node, name) not in self._expired and not any((node, one) in elapsed for one in durations[node, name]):
                nodes.approximations.add(
                    Cause.CLOCK,
                    f"the timer {name!r} of {nodes.names[node]} never expires, because time stops when the budget of "
                    f"{plural(self.rules.budget.timers, 'timeout')} is used up; raise timers=",
                )
                return
