"""The executions that follow once faults stop, in continuous time; compare :mod:`gostore.explore.model.continuation`.

Requests and restarts come before timers. So do messages, unless ``max_delay_s`` says how long they may take.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from itertools import takewhile
from typing import TYPE_CHECKING, Final

from gostore.explore.model.continuation import RESCUE_STEPS
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.rescue import RescueSearch
from gostore.explore.model.step import StepKind
from gostore.explore.timing.zones import Zone

if TYPE_CHECKING:
    from gostore.explore.timing.continuous_time import ContinuousTime

_ANOTHER_TIMER: Final = Budget(timers=1)


class TimedContinuations:
    """The steps of ``rules`` without faults and budgets. Zones forget the distant past here, so that states repeat."""

    def __init__(self, rules: Rules, timing: ContinuousTime) -> None:
        self.rules = rules.again(rules.network, _ANOTHER_TIMER)
        self.rules.steering = rules.steering.without_bounds()
        self._timing = timing
        self._rescued: set[GlobalState] = set()

    def state(self, state: GlobalState, zone: Zone) -> GlobalState:
        """Return the state of a continuation that is entered at some time in ``zone``."""
        return state._replace(left=_ANOTHER_TIMER, node_timers=(), time=self._timing.zones.elapsed(zone, True))

    def steps(self, state: GlobalState, *, timers_overtake: bool = False) -> list[Step]:
        rules = self.rules
        steps = [step for step in rules.steps(state) if step.kind != StepKind.LOSE or rules.is_fair_loss(state, step)]
        urgent = [StepKind.REQUEST, StepKind.RESTART]
        if self._timing.max_delay_s is None and not timers_overtake:
            urgent += [StepKind.MESSAGE, StepKind.LOSE]
        if any(step.kind in urgent for step in steps):
            return [step for step in steps if step.kind != StepKind.TIMER]
        return steps

    def after(self, state: GlobalState, step: Step) -> tuple[GlobalState, Zone]:
        """Return the state after ``step``, and its zone on entry. Raises :class:`ViolationFound`."""
        after = self.rules.after(state, step)
        entry = self._timing.zone_on_entry(self.rules, state, step, after)
        return self.state(after, entry), entry

    def is_hopeless(self, state: GlobalState, rescue: RescueSearch) -> bool:
        """Return whether it is proven that no continuation ends a wait. ``rescue`` records an undecided case."""
        first = self.state(state, state.time)
        if first in self._rescued or rescue.undecided:
            return False
        parents: dict[GlobalState, GlobalState | None] = {first: None}
        waiting = [first]
        has_quiet_end = True
        while waiting and len(parents) < RESCUE_STEPS and time.monotonic() < rescue.end_s:
            current = waiting.pop()
            for step in self.steps(current, timers_overtake=not has_quiet_end):
                if (after := self._unless_rescued(current, step)) is None:
                    self._rescued.update(_path_to(current, parents))
                    return False
                if after not in parents:
                    parents[after] = current
                    waiting.append(after)
                elif has_quiet_end and self._circulates(current, after, parents):
                    waiting = list(parents)
                    has_quiet_end = False
        if waiting:
            rescue.undecided = self.rules.clients.at_end(state.clients)
        return not waiting

    def _unless_rescued(self, state: GlobalState, step: Step) -> GlobalState | None:
        try:
            after, _ = self.after(state, step)
        except ViolationFound:  # It is a violation of another kind, if it is within the bounds.
            return None
        has_ended = self.rules.outcome(state, step).visible.replies or not self.rules.clients.at_end(after.clients)
        return None if has_ended or after in self._rescued else after

    def _circulates(
        self, last: GlobalState, first: GlobalState, parents: dict[GlobalState, GlobalState | None]
    ) -> bool:
        """Return whether messages are in flight on the whole path from ``first`` to ``last``, so that timers starve."""
        return first in takewhile(self.rules.in_flight, _path_to(last, parents))


def _path_to(state: GlobalState | None, parents: dict[GlobalState, GlobalState | None]) -> Iterator[GlobalState]:
    while state is not None:
        yield state
        state = parents[state]
